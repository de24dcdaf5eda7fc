package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"ftagent/internal/archive/store"
	"ftagent/internal/archive/stream"
	"ftagent/internal/base/extent"
)

// selectedMax limits the number of ranges in a stream.Selection, so that it fits into one frame.
const selectedMax = 1 << 19

// Source is the archive's side of a restore into the cluster: it describes the state to restore, and sends its blocks to the
// host. That state is either a restore point, or a recovery instance, which is a guest that was booted on the archive and whose
// images lie on top of a restore point. The caller must have called store.Guest.Hold, so that no file is deleted meanwhile.
type Source struct {
	Request
	RecoveryInstance *RecoveryInstance // nil if the source is the restore point itself

	points               []store.Point
	recoveryInstanceRuns bool
}

// OpenSource opens the source that a host's request names. It fails if the restore point is missing or damaged.
func OpenSource(ctx context.Context, g store.Guest, request stream.HostRequest) (s Source, err error) {
	s.Guest = g
	number := request.Source.Point
	if request.Source.RecoveryInstance != "" {
		if number, err = s.openRecoveryInstance(ctx, request); err != nil {
			return s, err
		}
	}
	if s.points, err = g.Points(); err != nil {
		return s, err
	}
	s.Point = s.point(number)
	switch {
	case s.Point.Number == 0:
		return s, fmt.Errorf("the guest has no restore point %d", number)
	case s.Point.Damaged != "":
		return s, fmt.Errorf("restore point %d is damaged, because %s", number, s.Point.Damaged)
	}
	return s, nil
}

// openRecoveryInstance opens the recovery instance that a request names, and returns the number of the restore point that it
// was booted from.
func (s *Source) openRecoveryInstance(ctx context.Context, request stream.HostRequest) (point int, err error) {
	recoveryInstance, err := OpenRecoveryInstance(s.Guest, request.Source.RecoveryInstance)
	if err != nil {
		return 0, err
	}
	s.RecoveryInstance = &recoveryInstance
	if s.recoveryInstanceRuns, err = recoveryInstance.IsRunning(ctx); err != nil {
		return 0, err
	}
	if s.recoveryInstanceRuns && request.Final {
		return 0, fmt.Errorf("%s was started again", recoveryInstance.Name)
	}
	return s.Guest.Pinned(recoveryInstance.Name)
}

// point returns the restore point with the given number, or the zero value if there is none.
func (s Source) point(number int) store.Point {
	if i := slices.IndexFunc(s.points, func(p store.Point) bool { return p.Number == number }); i >= 0 {
		return s.points[i]
	}
	return store.Point{}
}

// Describe returns everything about the source except the content of its disks.
func (s Source) Describe(ctx context.Context) (d stream.Description, err error) {
	original, err := s.Original()
	if err := errors.Join(err, s.Guest.CheckPassphrase(ctx, s.Point)); err != nil {
		return d, err
	}
	doc, err := s.Guest.OriginalDefinition(s.Point)
	if err != nil {
		return d, err
	}
	d.Definition = string(doc)
	d.Shared = s.Point.Shared
	d.Unread = s.Point.Unread
	d.Newest = s.points[len(s.points)-1].Number
	for _, disk := range s.Point.Disks {
		_, bytes, err := s.chain(disk)
		if err != nil {
			return d, err
		}
		d.Disks = append(d.Disks, stream.Disk{Name: disk.Name, Bytes: bytes, Encrypted: disk.Encrypted && !disk.PlainInGuest})
	}
	if s.RecoveryInstance == nil {
		d.Skipped = s.Point.Skipped()
	} else {
		d.Mark = s.RecoveryInstance.fingerprint()
		if err := s.RecoveryInstance.checkImages(ctx); err != nil {
			return d, err
		}
	}
	d.TPM, err = s.tpmState(original.TPMVersion())
	if errors.Is(err, store.ErrTPMPassphrase) {
		d.TPMLeftOut = true
		return d, nil
	}
	return d, err
}

// tpmState returns the source's TPM state, or nil if it has none. A recovery instance that was booted without its state has a new
// TPM, which must not overwrite the original's. In that case, tpmState returns store.ErrTPMPassphrase.
func (s Source) tpmState(version string) ([]byte, error) {
	switch {
	case s.RecoveryInstance == nil:
		return s.Guest.TPMState(s.Point)
	case s.RecoveryInstance.gotTPMState():
		return os.ReadFile(tpmFile(tpmStateDir, s.RecoveryInstance.UUID, version))
	case s.Point.HasTPM() || s.Point.TPMLeftOut:
		return nil, store.ErrTPMPassphrase
	}
	return nil, nil
}

// chain returns the files and the size of a disk of the source.
func (s Source) chain(disk store.Disk) (c store.Chain, bytes uint64, err error) {
	if s.RecoveryInstance != nil && disk.Name == stream.Variables {
		return store.Chain{Files: []string{s.RecoveryInstance.file(variablesFile)}, InUse: s.recoveryInstanceRuns}, disk.Bytes, nil
	}
	if c, err = s.Guest.Chain(s.Point.Number, disk); err != nil {
		return c, 0, err
	}
	if s.RecoveryInstance != nil {
		c.Files = slices.Insert(c.Files, 0, s.RecoveryInstance.file(disk.Name+".qcow2"))
		c.InUse = s.recoveryInstanceRuns
	}
	bytes, err = c.Bytes()
	return c, bytes, err
}

// Send answers a host's request for the blocks of a disk. It sends a stream.Selection, and then supplies the blocks that the
// host asks for.
func (s Source) Send(ctx context.Context, conn *stream.Conn, request stream.HostRequest) error {
	disk := s.Point.Disk(request.Disk)
	if disk == nil {
		return fmt.Errorf("restore point %d has no disk %.20q", s.Point.Number, request.Disk)
	}
	chain, bytes, err := s.chain(*disk)
	if err != nil {
		return err
	}
	send := func(content io.ReaderAt) error {
		selection, err := s.selection(ctx, request, sourceDisk{chain, content, bytes})
		if err != nil {
			return err
		}
		for gap := uint64(stream.BlockBytes); len(selection.Blocks) > selectedMax; gap *= 2 {
			selection.Blocks = selection.Blocks.Bridged(gap)
		}
		if err := conn.Send(selection); err != nil {
			return err
		}
		return conn.Supply([]stream.Disk{{Name: disk.Name, Bytes: bytes}}, func(_ int, data []byte, offset uint64) error {
			_, err := content.ReadAt(data, int64(offset))
			return err
		})
	}
	isRaw := s.RecoveryInstance != nil && disk.Name == stream.Variables && s.RecoveryInstance.initialDefinition.VariablesFormat() == "raw"
	if !isRaw {
		return chain.Read(ctx, send)
	}
	file, err := os.Open(chain.Files[0])
	if err != nil {
		return err
	}
	return errors.Join(send(file), file.Close())
}

// sourceDisk is one disk of a Source: its image files, their open content, and the disk's size.
type sourceDisk struct {
	store.Chain
	content io.ReaderAt
	bytes   uint64
}

// selection returns the blocks that the host should compare for a request. It falls back to all data if a restore point to
// compare with is unusable.
func (s Source) selection(ctx context.Context, request stream.HostRequest, disk sourceDisk) (selected stream.Selection, err error) {
	since, hasSince := s.comparableChain(request.Since, request.Disk, disk.bytes)
	until, hasUntil := s.comparableChain(request.Until, request.Disk, disk.bytes)
	namesNoPoint := request.Since == 0 && request.Until == 0
	// A corrupt restore point could hide a difference, and the guest would then keep a block that the restore should replace.
	isIntact := func(chain, other store.Chain) bool { return s.Guest.VerifyUnshared(ctx, chain, other) == nil }
	canCompareBoth := func() bool {
		if !hasSince || !hasUntil {
			return false
		}
		return isIntact(since, until) && isIntact(until, since)
	}
	switch {
	case request.Disk == stream.Variables:
		selected.Blocks = extent.Between(0, disk.bytes)
	case request.Task == stream.SendDiffering && hasSince && isIntact(since, disk.Chain):
		selected.Blocks, err = disk.differingFrom(ctx, since)
	case request.Task == stream.SendChanged && (namesNoPoint || canCompareBoth()):
		selected.Blocks, err = s.changedBlocks(ctx, since, until, disk)
	default:
		selected.Whole = true
		selected.Blocks, err = disk.Data(ctx, disk.bytes)
	}
	return selected, err
}

// comparableChain returns a disk's chain in the restore point with the given number. It reports false unless that restore point is
// intact and has the disk's data up to the offset end.
func (s Source) comparableChain(number int, name string, end uint64) (store.Chain, bool) {
	point := s.point(number)
	disk := point.Disk(name)
	if disk == nil || point.Damaged != "" {
		return store.Chain{}, false
	}
	if disk.Skipped || disk.Bytes < end {
		return store.Chain{}, false
	}
	chain, err := s.Guest.Chain(number, *disk)
	return chain, err == nil
}

// differingFrom returns the blocks in which the disk's content differs from that of other.
func (d sourceDisk) differingFrom(ctx context.Context, other store.Chain) (blocks extent.Set, err error) {
	if blocks, err = d.PossiblyDifferent(ctx, other, d.bytes); err != nil {
		return nil, err
	}
	err = other.Read(ctx, func(content io.ReaderAt) (err error) {
		blocks, err = store.Differing(ctx, d.content, content, blocks)
		return err
	})
	return blocks, err
}

// changedBlocks returns the blocks in which since and until may differ, and those that a recovery instance has written.
func (s Source) changedBlocks(ctx context.Context, since, until store.Chain, disk sourceDisk) (extent.Set, error) {
	blocks, err := since.PossiblyDifferent(ctx, until, disk.bytes)
	if err != nil || s.RecoveryInstance == nil {
		return blocks, err
	}
	written, err := disk.PossiblyDifferent(ctx, store.Chain{Files: disk.Files[1:]}, disk.bytes)
	return blocks.Union(written), err
}
