package store

import (
	"context"
	"errors"
	"slices"
	"time"

	"ftagent/internal/archive/stream"
	"ftagent/internal/base/extent"
	"ftagent/internal/ft"
)

// Pass describes one round of copying changes from a guest's replica to the Draft, which is the next restore point. It holds
// the host's offer, which the caller has validated, and the archive's own settings.
//
// The offer lists either the blocks that have changed since the previous pass (it is then "tracked") or all data. It also has a
// mark, which identifies the moment from which the host tracks further changes. Prepare adds the offered blocks to the draft's
// backlog, and Write fetches them.
type Pass struct {
	Host    ft.HostID
	Offer   stream.Offer
	Compare stream.Section // the section that the archive requested for the periodic comparison
	Skip    []string       // the names of the disks whose data are not backed up
	Encrypt bool           // the images of unencrypted disks are encrypted too
	Now     time.Time
}

func (p Pass) disks() (all []Disk) {
	for _, offered := range p.Offer.Disks {
		all = append(all, Disk{
			Name: offered.Name, Bytes: offered.Bytes, Skipped: slices.Contains(p.Skip, offered.Name),
			Encrypted: p.Encrypt || offered.Encrypted, PlainInGuest: p.Encrypt && !offered.Encrypted,
		})
	}
	return all
}

// ErrOtherDisks means that an offer of changed blocks cannot be applied, because the guest's disks differ from the draft's. The
// caller should request another pass, which then covers all data.
var ErrOtherDisks = errors.New("its disks have changed")

// Prepare adapts the draft's images to the offered disks, and adopts the offer's mark. The offered blocks are added to the
// backlog and saved together with the new mark, so no change is lost if the pass is interrupted.
func (d *Draft) Prepare(ctx context.Context, p Pass) error {
	release, err := d.guest.Hold()
	if err != nil {
		return err
	}
	defer release()
	if err := d.makeUsable(ctx, p.disks()); err != nil {
		return err
	}
	if !p.Offer.Tracked || !d.canApplyChanges(p) {
		d.forgetMark()
		if err := d.save(); err != nil {
			return err
		}
		if p.Offer.Tracked {
			return ErrOtherDisks
		}
	}
	if err := d.matchDisks(ctx, p.disks()); err != nil {
		return err
	}
	pending, err := d.backlogAfter(ctx, p)
	if err != nil {
		return err
	}
	if !p.Offer.Tracked {
		d.Compared = p.Now
		d.Swept = 0
		d.Stalled = time.Time{}
	} else if p.Compare.To > 0 {
		d.Compared = p.Now
		d.Swept = p.Compare.Next()
	}
	d.Host = p.Host
	d.Mark = p.Offer.Mark
	d.Fingerprints = p.Offer.Fingerprints()
	d.Backlog = pending
	return d.save()
}

// canApplyChanges reports whether an offer of tracked changes can be applied to the draft. The draft must have a mark, the same
// mirrored disks as the offer, and every read-only disk that is offered as unchanged.
func (d *Draft) canApplyChanges(p Pass) bool {
	ours := d.Disks
	if len(ours) == 0 {
		ours = d.last.Disks
	}
	for n, theirs := range p.disks() {
		own := diskNamed(ours, theirs.Name)
		isSame := own.isCompatibleWith(theirs) && own.Bytes == theirs.Bytes
		if !isSame && !p.Offer.IsWhole(n, d.Fingerprints) {
			return false
		}
	}
	ourMirrored := len(ours) - len(d.Fingerprints)
	theirMirrored := len(p.Offer.Disks) - len(p.Offer.Fingerprints())
	return d.Mark != "" && ourMirrored == theirMirrored
}

// backlogAfter returns the draft's backlog with the offered blocks added. Where the replica may have holes, it also adds the
// blocks in which the archive has data, so that discarded data do not survive in new restore points.
func (d *Draft) backlogAfter(ctx context.Context, p Pass) (backlog, error) {
	pending := slices.DeleteFunc(slices.Clone(d.Backlog), func(old batch) bool {
		n := d.indexOf(old.Disk)
		return n < 0 || p.Offer.IsWhole(n, d.Fingerprints)
	})
	for n, disk := range d.Disks {
		if disk.Skipped {
			continue
		}
		offered := p.Offer.Disks[n]
		isWhole := p.Offer.IsWhole(n, d.Fingerprints)
		mayBeHoles := offered.Holes.Union(p.Compare.Of(disk.Bytes)) // on the replica
		if isWhole {
			mayBeHoles = extent.Between(0, disk.Bytes)
		}
		chain, err := d.chain(disk)
		if err != nil {
			return nil, err
		}
		data, _, err := chain.blocks(ctx, mayBeHoles)
		if err != nil {
			return nil, wrapUnreadable(err)
		}
		pending = pending.with(batch{Disk: disk.Name, Blocks: offered.Parts.Union(data), Full: isWhole})
	}
	return pending, nil
}

func (d *Draft) indexOf(name string) int {
	return slices.IndexFunc(d.Disks, func(disk Disk) bool { return disk.Name == name })
}

// Fetch transfers the wanted blocks in order, and calls stored with the length of each part once it is written.
type Fetch func(wanted []stream.Wanted, stored func(bytes uint64) error) error

// Write fetches the backlog of a draft after Prepare. At each checkpoint and at the end, even after an error, it makes the
// images durable and only then removes the fetched blocks from the stored backlog. A crash therefore never loses a block.
func (d *Draft) Write(ctx context.Context, fetch Fetch, onCheckpoint func()) error {
	images := openImages{}
	unsavedBytes := uint64(0)
	checkpointBytes := d.Backlog.checkpointBytes()
	var wanted []stream.Wanted
	for _, next := range d.Backlog {
		n := d.indexOf(next.Disk)
		if images[n] == nil {
			opened, err := d.open(ctx, d.Disks[n])
			if err != nil {
				return errors.Join(err, images.each((*image).close))
			}
			images[n] = opened
		}
		own, _, err := d.ownImage(d.Disks[n]).blocks(ctx, next.Blocks)
		if err != nil {
			return errors.Join(wrapUnreadable(err), images.each((*image).close))
		}
		target := backlogImage{image: images[n], own: own, hasBacking: d.Disks[n].Backing != 0}
		wanted = append(wanted, stream.Wanted{Disk: n, Image: target, Blocks: next.Blocks})
	}
	checkpoint := func(makeDurable func(*image) error) error {
		if err := images.each(makeDurable); err != nil || unsavedBytes == 0 {
			return err
		}
		d.Backlog = d.Backlog.withoutFirst(unsavedBytes)
		d.DoneBytes += unsavedBytes
		unsavedBytes = 0
		return d.save()
	}
	doneBefore := d.DoneBytes
	wasFull := d.Backlog.isFull()
	err := fetch(wanted, func(bytes uint64) error {
		unsavedBytes += bytes
		if unsavedBytes < checkpointBytes {
			return nil
		}
		if err := checkpoint((*image).flush); err != nil {
			return err
		}
		onCheckpoint()
		return nil
	})
	err = errors.Join(err, checkpoint((*image).close))
	// Only progress in a long pass shows that the host works. Short passes can succeed while the point-in-time copy that must
	// follow them always fails.
	isLong := wasFull || len(d.Backlog) > 0
	if isLong && d.DoneBytes > doneBefore {
		d.Stalled = time.Time{}
	}
	return err
}

// openImages holds the draft's open images, by the index of their disk.
type openImages map[int]*image

func (all openImages) each(do func(*image) error) (err error) {
	for _, opened := range all {
		err = errors.Join(err, do(opened))
	}
	return err
}
