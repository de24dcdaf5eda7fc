package points

import (
	"context"
	"errors"
	"fmt"

	"ftagent/internal/archive/instant"
	"ftagent/internal/archive/stream"
	"ftagent/internal/base/extent"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/machine/qmp"
)

// partsMax is the maximum number of extents in an offer. It keeps the offer within the size limit of a protocol frame.
const partsMax = 1 << 19

// holeSearchMinBytes is how many bytes of a disk must have changed before we search the disk for holes. A smaller amount can be
// read faster than the disk can be mapped.
const holeSearchMinBytes = 256 << 20

// pass is one transfer of a replica's changes to an archive (a backup server). It sends an offer, which lists the blocks that
// may have changed, and then the blocks that the archive requests. The changes are known from a mark: a dirty bitmap on each
// image that the previous pass has created.
//
// A pass reads either from a capture, which is a consistent copy of the changed blocks, or directly from the images while the
// relay continues to write to them.
type pass struct {
	*Source
	request stream.Pass
	uuid    string
	// the mark of the previous pass, and the mark that this pass sets
	since, next datapath.PointMark

	session  qmp.Session
	q        protect.QEMU
	replica  Replica
	capture  *datapath.Capture // nil without a capture; set before any part of the capture is created in QEMU
	outcome  stream.End        // the result of freezing the guest's file systems
	attendee instant.Attendee  // takes no part unless the archive has requested an instant of several guests
}

// run executes the pass, and returns the message that ends it. The pass is exact, which means that its data is from one
// instant, if it used a capture or if nothing was written while it ran.
func (p *pass) run(ctx context.Context, conn *stream.Conn) (end stream.End, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := conn.WithKeepalives(func() error { return p.replicas.CheckCurrent(ctx, p.request.Guest) }); err != nil {
		return end, err
	}
	if err := conn.WithKeepalives(func() error { return p.askGuestHost(ctx, conn) }); err != nil {
		return end, err
	}
	idleReplica, err := p.replicas.Resting(ctx, p.request.Guest)
	if err != nil {
		return end, err
	}
	if idleReplica != nil {
		p.attendee.StayOff(ctx)
		return p.runResting(ctx, conn, idleReplica)
	}
	if p.session, err = p.replicas.OpenSession(ctx, p.uuid); err != nil {
		return end, err
	}
	defer p.session.Close()
	p.q = protect.On(p.session)
	if err := conn.WithKeepalives(func() error { return p.begin(ctx) }); err != nil {
		return end, err
	}
	p.attendee.StayOff(ctx)
	if err := conn.WithKeepalives(func() error { return p.sendFromReplica(ctx, conn) }); err != nil {
		return end, err
	}
	changed, err := p.next.Changed(ctx, p.q, p.replica.Images)
	if err != nil {
		return end, err
	}
	if changed == nil {
		return end, errors.New("the replica's process was replaced during the backup")
	}
	end = p.outcome
	end.Exact = p.capture != nil || sum(changed) == 0
	return end, p.replicas.InSync(ctx, p.request.Guest)
}

// askGuestHost adapts the request to the state of the guest, if it asks for an instant or leaves the freeze to this host.
func (p *pass) askGuestHost(ctx context.Context, conn *stream.Conn) error {
	if !p.request.FreezeIfHarmless && !p.request.Instant {
		return nil
	}
	ask, err := p.replicas.GuestHost(ctx, p.request.Guest)
	if err != nil {
		return err
	}
	if p.request.FreezeIfHarmless {
		answer, err := ask(ctx, wire.CaptureRequest{Do: wire.CaptureMayFreeze})
		p.request.Freeze = answer.MayFreeze
		if err != nil {
			p.outcome.Unfrozen = err.Error()
		}
	}
	if p.request.Instant {
		p.attendee = instant.Attend(ctx, conn, ask)
	}
	if p.attendee.IsOff() { // A capture needs heartbeats, which only a running guest sends.
		p.request.Freeze = false
		p.request.CaptureUpTo = 0
	}
	return nil
}

// begin sets the next mark, and fills in the blocks that the offer lists. If the previous mark is missing, the offer lists all
// data.
func (p *pass) begin(ctx context.Context) error {
	var changed []uint64
	err := p.replicas.Locked(ctx, p.uuid, func(ctx context.Context) (err error) {
		if p.replica, err = p.replicas.Describe(ctx, p.q, p.request.Guest); err != nil {
			return err
		}
		if err := p.since.DropOthers(ctx, p.q); err != nil {
			return err
		}
		if changed, err = p.since.Changed(ctx, p.q, p.replica.Images); err != nil {
			return err
		}
		p.replica.Offer.Mark, p.replica.Offer.Tracked = p.next.ID, changed != nil
		if p.wantsCapture(changed) {
			return nil
		}
		return p.markWhileWritten(ctx)
	})
	switch {
	case err != nil:
		return err
	case p.wantsCapture(changed):
		return p.captureChanges(ctx, changed)
	case changed == nil:
		// the section covers the whole disk
		err = p.addData(ctx, stream.Section{To: 1})
	default:
		err = errors.Join(p.separateHoles(ctx), p.addData(ctx, p.request.Compare))
	}
	shortenLists(p.replica.Offer.Disks)
	return err
}

// wantsCapture reports whether the pass should use a capture. That requires tracked changes that are small enough, and either
// at least one change or a request for a freeze or an instant.
func (p *pass) wantsCapture(changed []uint64) bool {
	isWanted := sum(changed) > 0 || p.request.Freeze || p.attendee.NeedsCapture()
	return changed != nil && isWanted && sum(changed) <= min(p.request.CaptureUpTo, partsMax*stream.BlockBytes)
}

// markWhileWritten sets the next mark and lists the changes without holding the relay's writes. The mark is set first, so that
// every write is either in this pass's list or recorded for the next pass.
func (p *pass) markWhileWritten(ctx context.Context) error {
	if err := p.next.Set(ctx, p.q, p.replica.Images); err != nil || !p.replica.Offer.Tracked {
		return err
	}
	if err := p.since.List(ctx, p.q, p.replica.Images); err != nil {
		return err
	}
	return p.readLists(ctx)
}

// readLists reads the listed changes of each image from QEMU into the offer.
func (p *pass) readLists(ctx context.Context) error {
	for n, image := range p.replica.Images {
		err := datapath.ReadListed(ctx, p.q, p.uuid, image, func(export, bitmap string) (err error) {
			p.replica.Offer.Disks[n].Parts, err = p.replica.Exports.Marked(ctx, export, bitmap)
			return err
		})
		if err != nil {
			return fmt.Errorf("the changes of disk %s: %w", image.Disk, err)
		}
	}
	return nil
}

// addData adds to the offer all blocks that contain data within a section of each disk.
func (p *pass) addData(ctx context.Context, section stream.Section) error {
	for n, image := range p.replica.Images {
		for _, part := range section.Of(image.Bytes) {
			data, err := p.replica.Exports.Data(ctx, image.Export, part)
			if err != nil {
				return fmt.Errorf("the holes of disk %s: %w", image.Disk, err)
			}
			p.replica.Offer.Disks[n].Parts = p.replica.Offer.Disks[n].Parts.Union(data)
		}
	}
	return nil
}

// separateHoles moves the changed blocks that are holes from the offer's Parts to its Holes, so that neither side has to read
// them. A bitmap records a trimmed block like a written one, and a single fstrim covers all free space.
func (p *pass) separateHoles(ctx context.Context) error {
	for n, image := range p.replica.Images {
		disk := &p.replica.Offer.Disks[n]
		if disk.Parts.Bytes() < holeSearchMinBytes {
			continue
		}
		data, err := p.replica.Exports.Data(ctx, image.Export, extent.Extent{Length: image.Bytes})
		if err != nil {
			return fmt.Errorf("the holes of disk %s: %w", image.Disk, err)
		}
		disk.Holes = disk.Parts.Without(data)
		disk.Parts = disk.Parts.Without(disk.Holes)
	}
	return nil
}

// shortenLists merges nearby extents until the offer has at most partsMax of them. The only cost is that the blocks in between
// are compared as well.
func shortenLists(disks []stream.Disk) {
	for n := range disks {
		for gap := uint64(stream.BlockBytes); len(disks[n].Parts)+len(disks[n].Holes) > partsMax/len(disks); gap *= 2 {
			disks[n].Parts = disks[n].Parts.Bridged(gap)
			disks[n].Holes = disks[n].Holes.Bridged(gap)
		}
	}
}

// sendFromReplica sends the offer and the requested blocks to the archive. It reads from the capture if there is one, and from the
// replica's images otherwise.
func (p *pass) sendFromReplica(ctx context.Context, conn *stream.Conn) error {
	var readers []Reader
	for _, image := range p.replica.Images {
		export := image.Export
		if p.capture != nil {
			export = p.capture.Export(image)
		}
		reader, err := p.replica.Exports.Open(ctx, export)
		if err != nil {
			return err
		}
		readers = append(readers, reader)
	}
	err := p.send(ctx, conn, p.replica.Offer, func(disk int, data []byte, offset uint64) error {
		if _, err := readers[disk].ReadAt(data, int64(offset)); err != nil {
			return fmt.Errorf("disk %s of the replica cannot be read: %w", p.replica.Images[disk].Disk, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, reader := range readers {
		reader.Disconnect()
	}
	return nil
}

// send adds the read-only disks to an offer of the mirrored disks, sends the offer, and then sends the blocks that the archive
// requests.
func (p *pass) send(ctx context.Context, conn *stream.Conn, offer stream.Offer, readMirrored func(disk int, data []byte, offset uint64) error) error {
	mirroredCount := len(offer.Disks)
	readOnly, err := p.addReadOnly(ctx, &offer)
	if err != nil {
		return err
	}
	read := func(disk int, data []byte, offset uint64) error {
		if err := p.readLimit.Wait(ctx, len(data)); err != nil {
			return err
		}
		if disk < mirroredCount {
			return readMirrored(disk, data, offset)
		}
		return readOnly.read(ctx, offer.Disks[disk].Name, data, offset, readOnly.checkUnchanged)
	}
	return readOnly.whileDecoded(ctx, func() error {
		if err := conn.Send(offer); err != nil {
			return err
		}
		return conn.Supply(offer.Disks, read)
	})
}

// checkUnchanged returns an error if the replica is not in sync any more, has lost the previous mark, or has changed by more
// than the capture has space for. The replica must be locked. The check is needed because the lock is released between the
// steps of a pass.
func (p *pass) checkUnchanged(ctx context.Context) error {
	if err := p.replicas.InSync(ctx, p.request.Guest); err != nil {
		return err
	}
	// The marks are removed from a process that is about to receive its guest.
	changed, err := p.since.Changed(ctx, p.q, p.replica.Images)
	if err == nil && changed == nil {
		return errors.New("the backup was interrupted by other work on the replica")
	}
	if err != nil || p.capture == nil {
		return err
	}
	for n, image := range p.replica.Images {
		if min(changed[n]+captureMargin/2, image.Bytes) > p.capture.Space[n] {
			return errors.New("the guest has written more than its scratch files can hold")
		}
	}
	return nil
}

func sum(all []uint64) (total uint64) {
	for _, n := range all {
		total += n
	}
	return total
}
