package mirror

import (
	"context"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/resync"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/relay"
)

// A guest can have several replicas (a replica set). When one of them takes over, the others, its siblings, become outdated:
// they miss the guest's next writes. Until then, all of them received the same writes from the former primary. So a sibling
// differs from the new primary only in the recent writes of either, which each replica records in bitmaps (recent.go), and in
// what the guest has written since. It gets exactly those blocks, and needs no comparison.

// isInherited reports whether a replica dates from before the guest's takeover. The metadata have no address for such a
// replica, and its host still regards it as the replica of the former primary.
func isInherited(r ft.Replica) bool { return r.Address == "" }

// hosts returns the hosts on which a guest with a replica set has images that can catch up: those of the siblings, and the
// former primary if its images can be checked.
func (f formerPrimaryImages) hosts() (all []ft.HostID) {
	for _, r := range f.siblings {
		all = append(all, r.Host)
	}
	if f.images.Disks != nil || f.attestation.Log != "" {
		all = append(all, f.host)
	}
	return all
}

// adoptInheritedImages merges the blocks that the inherited images are missing into the guest's bitmaps of changes. It acts
// only once, in the first order after the failover of a guest with a replica set.
func (r *replacement) adoptInheritedImages(ctx context.Context) {
	former := memoryOf(r.Workers, r.Order.GuestUUID()).formerPrimaryImages.Get()
	if former.missing == nil || !r.Metadata.Replication.HasSet() {
		return
	}
	if err := r.adoptFormerImages(ctx); err != nil {
		r.Log.Info().AnErr("why", err).Msg("the guest's changes since its failover are not known: its disks will be compared")
	}
	former.missing = nil
	memoryOf(r.Workers, r.Order.GuestUUID()).formerPrimaryImages.Set(former)
}

// sibling describes the sibling on the new replica's host. It returns nil if there is none, or if the guest's changes since the
// takeover are not known.
func (r *replacement) sibling() *wire.Sibling {
	former := memoryOf(r.Workers, r.Order.GuestUUID()).formerPrimaryImages.Get()
	if replica := former.siblings.On(r.host); replica.Host != "" && r.catchUpFrom == former.generation { // The host has a sibling, and its changes are tracked from the takeover.
		return &wire.Sibling{Generation: replica.Generation, Primary: former.host, Flushed: former.flushed}
	}
	return nil
}

// examineSibling returns the blocks in which a sibling may have writes that the new primary does not have. It fails if the
// sibling's images may have been modified. The caller has exclusive access to the sibling.
func (r *Replicas) examineSibling(ctx context.Context, sibling wire.Sibling, g ft.Guest, dial DialMap) (resync.Extents, error) {
	if err := r.checkUntouched(ctx, g, false); err != nil || sibling.Flushed { // false: the guest was not restarted.
		return nil, err
	}
	return r.endAndReadRecent(ctx, g, dial)
}

// endAndReadRecent closes a replica's exports, so that its old primary can write no more, and then returns its recent writes.
func (r *Replicas) endAndReadRecent(ctx context.Context, g ft.Guest, dial DialMap) (recent map[string][]relay.Span, err error) {
	ctx, cancel := clock.WithTimeout(ctx, RestartWithin)
	defer cancel()
	err = r.withDisks(ctx, g.UUID, func(q protect.QEMU, _ []ft.DiskSpec, disks []datapath.Disk) (err error) {
		if err = NewSecondary(q.Monitor).endExports(ctx); err == nil {
			recent, err = r.readRecent(ctx, q, disks, g.Pair.Replication.Ports.NBD, dial)
		}
		return err
	})
	return recent, err
}
