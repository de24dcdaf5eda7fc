package store

import (
	"bytes"
	"context"
	"io"
	"path/filepath"
	"slices"

	"github.com/klauspost/compress/zstd"

	"ftagent/internal/archive/stream"
	"ftagent/internal/base/extent"
)

// This file measures how a completed draft differs from the previous restore point, so that suspicion.go can judge it. It reads a
// sample of the blocks through QEMU, so the result is the same whether or not the images are encrypted or compressed.

const (
	// sampleBlocks is the number of blocks from which the share of incompressible data is estimated.
	sampleBlocks = 128
	// noiseRatio is the share of its size that an incompressible block keeps at least when it is compressed.
	noiseRatio = 0.9
)

// holdIfSuspicious updates the NoisePeaks of a new restore point's disks, and holds the previous restore point if the changes since
// look like the work of ransomware. It must be called before the new restore point is listed, or the previous one could expire first.
func (d *Draft) holdIfSuspicious(ctx context.Context, p *Point) error {
	release, err := d.guest.Hold()
	if err != nil {
		return err
	}
	defer release()
	var suspicious uint64
	for i := range p.Disks {
		disk := &p.Disks[i]
		disk.Noise = d.earlierPeaks(*disk, *p)
		if disk.Backing == 0 { // A full backup has nothing to be compared with.
			continue
		}
		change, err := d.measure(ctx, *disk, *p)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil { // The restore point is more important than the measurement.
			d.guest.store.Log.Warn().Err(err).Str("uuid", d.guest.UUID).Str("disk", disk.Name).Msg("cannot examine a backup for signs of ransomware")
		}
		if change.isSuspicious() {
			suspicious += change.noise
		}
		disk.Noise = disk.Noise.with(change.noise)
	}
	if suspicious == 0 {
		return nil
	}
	return d.guest.recordSuspicion(d.last.Number, suspicious)
}

// recordSuspicion holds the restore point before a suspicious backup. At the limit suspicionsMax, it only adds the backup's size to the
// last hold, because the earliest restore points are the most likely to be clean.
func (g Guest) recordSuspicion(before int, bytes uint64) error {
	points, err := g.Points()
	if err != nil {
		return err
	}
	held := slices.DeleteFunc(points, func(p Point) bool { return p.SuspiciousBytes == 0 })
	if len(held) < suspicionsMax {
		return g.setSuspiciousBytes(before, bytes)
	}
	last := held[len(held)-1]
	return g.setSuspiciousBytes(last.Number, last.SuspiciousBytes+bytes)
}

// earlierPeaks returns a disk's peaks before the restore point p. For the first backup after a restore, they are at most those of
// the restored state, so that an attack which was rolled back does not count as usual.
func (d *Draft) earlierPeaks(disk Disk, p Point) NoisePeaks {
	before := d.last.Disk(disk.Name)
	if before == nil {
		return NoisePeaks{}
	}
	peaks := before.Noise.after(p.Taken.Sub(d.last.Taken))
	var pin restorePin
	if readJSON(filepath.Join(d.guest.Dir, restorePinFile), &pin) != nil || pin.At.Before(d.last.Taken) {
		return peaks
	}
	restored, _ := d.guest.readManifest(pin.Point) // An unreadable manifest has no disks.
	if then := restored.Disk(disk.Name); then != nil && then.Noise.Usual < peaks.Usual {
		return then.Noise
	}
	return peaks
}

// measure returns the change of a disk whose image has a backing file. It measures no more than is needed to rule out a suspicion.
func (d *Draft) measure(ctx context.Context, disk Disk, p Point) (c diskChange, err error) {
	written, err := d.ownImage(disk).Data(ctx, disk.Bytes)
	if err != nil || written.Bytes()*unusualFactor < suspiciousMin {
		return c, err
	}
	noise, err := sampleNoise(ctx, d.ownImage(disk), written)
	c = diskChange{written: written.Bytes(), noise: noise.bytes(), usualNoise: disk.Noise.Usual}
	if err != nil || !c.isUnusual() {
		return c, err
	}
	if err := d.measureEarlier(ctx, &c, disk, written); err != nil {
		return c, err
	}
	points, err := d.guest.Points()
	c.isNewDisk = slices.ContainsFunc(points, func(earlier Point) bool {
		return earlier.Disk(disk.Name) == nil && p.Taken.Sub(earlier.Taken).Abs() < newDiskAge
	})
	// A rollback brings back blocks that an earlier restore point has. The host's word for a rollback could not be trusted.
	for _, earlier := range slices.Backward(points) {
		if then := earlier.Disk(disk.Name); then != nil && c.isSuspicious() {
			noise.removeKnown(ctx, d.guest, earlier.Number, *then)
			c.noise = noise.bytes()
		}
	}
	if err != nil || !c.isSuspicious() {
		return c, err
	}
	// Headers are easy to forge, so they do not excuse a backup that has overwritten most of the disk's data.
	if c.hasReplacedMost() {
		return c, nil
	}
	err = d.removeKnownFiles(ctx, &noise, disk, written)
	c.written -= c.noise - noise.bytes() // An attack must not be able to hide among more compressed files.
	c.noise = noise.bytes()
	return c, err
}

// removeKnownFiles removes the blocks of compressed files, such as zip files, from the sample of a disk's changes.
func (d *Draft) removeKnownFiles(ctx context.Context, noise *noiseSample, disk Disk, written extent.Set) error {
	chain, err := d.guest.Chain(disk.Backing, disk)
	if err != nil {
		return err
	}
	size, err := chain.Bytes()
	if err != nil {
		return err
	}
	return d.ownImage(disk).Read(ctx, func(current io.ReaderAt) error {
		return chain.Read(ctx, func(earlier io.ReaderAt) error {
			return noise.removeKnownFiles(ctx, fileSearch{current: current, earlier: earlier, earlierBytes: size, written: written})
		})
	})
}

// measureEarlier sets the fields of c that describe the disk's data before the backup.
func (d *Draft) measureEarlier(ctx context.Context, c *diskChange, disk Disk, written extent.Set) error {
	chain, err := d.guest.Chain(disk.Backing, disk)
	if err != nil {
		return err
	}
	size, err := chain.Bytes()
	if err != nil {
		return err
	}
	earlier, err := chain.Data(ctx, size)
	if err != nil {
		return err
	}
	noise, err := sampleNoise(ctx, chain, earlier)
	c.earlier = earlier.Bytes()
	c.earlierNoise = noise.bytes()
	c.replaced = earlier.Intersect(written).Bytes()
	return err
}

// noiseSample holds the incompressible blocks of a sample.
type noiseSample struct {
	blocks    []sampledBlock
	eachBytes uint64 // the amount of data that each block stands for
}

type sampledBlock struct {
	offset  int64
	content []byte
}

func (s *noiseSample) bytes() uint64 { return uint64(len(s.blocks)) * s.eachBytes }

// sampleNoise reads up to sampleBlocks of the given blocks at even distances, and returns those that do not compress.
func sampleNoise(ctx context.Context, chain Chain, blocks extent.Set) (s noiseSample, err error) {
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return s, err
	}
	total := blocks.Bytes() / stream.BlockBytes
	count := min(total, sampleBlocks)
	s.eachBytes = blocks.Bytes() / max(count, 1)
	err = chain.Read(ctx, func(image io.ReaderAt) error {
		for i := range count {
			part := blocks.Slice(i*total/count*stream.BlockBytes, stream.BlockBytes)[0]
			block := sampledBlock{offset: int64(part.Offset), content: make([]byte, part.Length)}
			if _, err := image.ReadAt(block.content, block.offset); err != nil {
				return err
			}
			if float64(len(encoder.EncodeAll(block.content, nil))) >= noiseRatio*float64(part.Length) {
				s.blocks = append(s.blocks, block)
			}
		}
		return nil
	})
	return s, err
}

// removeKnown removes the blocks that a restore point has at the same place. Whatever cannot be read counts as different.
func (s *noiseSample) removeKnown(ctx context.Context, g Guest, point int, disk Disk) {
	chain, err := g.Chain(point, disk)
	if err != nil {
		return
	}
	buffer := make([]byte, stream.BlockBytes)
	_ = chain.Read(ctx, func(image io.ReaderAt) error { // An error leaves the sample as it is.
		s.blocks = slices.DeleteFunc(s.blocks, func(block sampledBlock) bool {
			theirs := buffer[:len(block.content)]
			_, err := image.ReadAt(theirs, block.offset)
			return err == nil && bytes.Equal(theirs, block.content)
		})
		return nil
	})
}
