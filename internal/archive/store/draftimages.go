package store

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"ftagent/internal/archive/stream"
)

// This file creates, checks and opens the qcow2 images of a Draft, which is a guest's next restore point while a backup writes it. A
// draft has one image for each disk, normally backed by the image of the previous restore point.

// draftPrefix replaces the restore point's number in the names of the draft's images. Only these images are written in place,
// and numbered files never are.
const draftPrefix = "draft"

func (d *Draft) file(disk Disk) string {
	return filepath.Join(d.guest.Dir, draftPrefix+imageSuffix(disk.Name))
}

// ownImage returns the draft's image of a disk without its backing files.
func (d *Draft) ownImage(disk Disk) Chain { return d.guest.chainOf(disk).withSingleFile(d.file(disk)) }

// chain returns the draft's image of a disk with its backing files. The caller must have called Hold.
func (d *Draft) chain(disk Disk) (Chain, error) {
	if disk.Backing == 0 {
		return d.ownImage(disk), nil
	}
	c, err := d.guest.Chain(disk.Backing, disk)
	c.Files = slices.Insert(c.Files, 0, d.file(disk))
	return c, err
}

// makeUsable checks the draft before a backup run first writes to it. It verifies the passphrase, so that a chain never mixes
// files with different passphrases. It discards any draft image that QEMU refuses to open.
func (d *Draft) makeUsable(ctx context.Context, wanted []Disk) error {
	if d.isChecked {
		return nil
	}
	g := d.guest
	if (Point{Disks: wanted}).encryptedDisk() != nil {
		if _, err := g.store.readPassphrase(); err != nil {
			return err
		}
		if err := g.CheckPassphrase(ctx, d.last); err != nil {
			return err
		}
	}
	for _, disk := range slices.Clone(d.Disks) {
		opened, err := g.store.openImage(ctx, d.ownImage(disk), forWriting)
		if err == nil {
			err = errors.Join(opened.close(), dropPageCache(d.file(disk)))
		}
		if err == nil {
			continue
		}
		if !errors.Is(err, errUnusable) { // The error may be temporary, and the draft may hold days of an initial backup.
			return err
		}
		g.store.Log.Warn().Err(err).Str("uuid", g.UUID).Str("disk", disk.Name).Msg("the partial backup of a disk cannot be opened, so the backup starts over")
		d.Disks = slices.DeleteFunc(d.Disks, func(other Disk) bool { return other == disk })
		d.forgetMark()
	}
	d.isChecked = true
	return nil
}

// dropPageCache syncs a file and drops it from the page cache, so that reads return what is on the disk. Otherwise a block that a
// killed process left only in the cache would compare equal and leave the backlog without being durable, because QEMU flushes
// only what it has written itself.
func dropPageCache(file string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
}

// CheckBacking verifies the checksums of the draft's backing files, at most once an hour. A corrupt compressed block fails
// every backup run that reads it. Once the damage is recorded, the next draft starts over without backing files.
func (d *Draft) CheckBacking(ctx context.Context, now time.Time) error {
	if now.Sub(d.BackingChecked).Abs() < time.Hour {
		return nil
	}
	for _, disk := range d.Disks {
		chain, err := d.chain(disk)
		if err != nil {
			return err
		}
		if err := d.guest.checkFiles(ctx, chain.Files[1:]); err != nil {
			return err
		}
	}
	d.BackingChecked = now
	return d.save()
}

// isCompatibleWith reports whether the image described by d can hold the wanted disk, or be its backing file. It returns false if d is
// nil. An image must never be smaller than its backing file.
func (d *Disk) isCompatibleWith(wanted Disk) bool {
	if d == nil || d.Bytes > wanted.Bytes {
		return false
	}
	return d.Encrypted == wanted.Encrypted && d.Skipped == wanted.Skipped
}

// matchDisks gives the draft exactly one image for each wanted disk, in the same order. It saves the draft before it deletes an image,
// so that a crash cannot leave a draft that names a missing file. The caller must save the draft to record the new images.
func (d *Draft) matchDisks(ctx context.Context, wanted []Disk) error {
	countBefore := len(d.Disks)
	d.Disks = slices.DeleteFunc(d.Disks, func(ours Disk) bool {
		theirs := diskNamed(wanted, ours.Name)
		return theirs == nil || !ours.isCompatibleWith(*theirs)
	})
	if len(d.Disks) < countBefore {
		if err := d.save(); err != nil {
			return err
		}
	}
	if err := d.guest.removeWhere(d.isStray); err != nil {
		return err
	}
	var disks []Disk
	for _, theirs := range wanted {
		disk, err := d.imageFor(ctx, theirs)
		if err != nil {
			return err
		}
		disks = append(disks, disk)
	}
	d.Disks = disks
	return nil
}

// isStray reports whether name is a draft image that belongs to none of the draft's disks.
func (d *Draft) isStray(name string) bool {
	isKnown := slices.ContainsFunc(d.Disks, func(disk Disk) bool { return filepath.Base(d.file(disk)) == name })
	return strings.HasPrefix(name, draftPrefix+"-") && !isKnown
}

// imageFor resizes the draft's image of a disk or creates it, and returns the disk with Backing set. A new image is based on
// the previous restore point if possible.
func (d *Draft) imageFor(ctx context.Context, disk Disk) (Disk, error) {
	if old := diskNamed(d.Disks, disk.Name); old != nil {
		disk.Backing = old.Backing
		chain, err := d.chain(disk)
		if err != nil || old.Bytes == disk.Bytes {
			return disk, err
		}
		return disk, chain.resize(ctx, disk.Bytes)
	}
	backing := ""
	if diskNamed(d.last.Disks, disk.Name).isCompatibleWith(disk) && !disk.Skipped {
		disk.Backing = d.last.Number
		backing = fileName(d.last.Number, imageSuffix(disk.Name))
	}
	if disk.isCompressedOnArrival() {
		return disk, d.ownImage(disk).Create(ctx, d.file(disk), backing, disk.Bytes, zstdOption)
	}
	return disk, d.guest.store.createImage(ctx, d.ownImage(disk), backing, disk.Bytes)
}

// isCompressedOnArrival reports whether a backup compresses the disk's blocks as it writes them. QEMU would store compressed
// blocks unencrypted. Its compress filter also rejects an image that ends within a block, so a merge compresses such an image.
func (d Disk) isCompressedOnArrival() bool { return !d.Encrypted && d.Bytes%stream.BlockBytes == 0 }

// open opens the draft's image of a disk for writing.
func (d *Draft) open(ctx context.Context, disk Disk) (*image, error) {
	release, err := d.guest.Hold()
	if err != nil {
		return nil, err
	}
	defer release()
	chain, err := d.chain(disk)
	if err != nil {
		return nil, err
	}
	head, err := readHeader(d.file(disk))
	if err != nil {
		return nil, wrapUnreadable(err)
	}
	mode := forWriting
	// The image may have been created by version 0.7, or before the disk was resized.
	if head.compressed && disk.isCompressedOnArrival() {
		mode = forCompressing
	}
	opened, err := d.guest.store.openImage(ctx, chain, mode)
	return opened, wrapUnreadable(err)
}
