package mirror

import (
	"cmp"
	"context"
	"math"
	"slices"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/extent"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
)

// This file finds out which blocks a replica is missing, by comparing maps of holes and block digests with the replica's host.
// It has the requests to that host and decides what happens if they fail. compare.go has the comparison itself.

// comparePart is how many bytes are compared between two checks for a cancellation. It is small enough for a slow disk to read
// before the request for its digests times out.
const comparePart = 16 << 20

// remoteImages reads the maps and digests of a replica's images from the replica's host.
type remoteImages struct {
	*Job
	host       ft.HostID
	generation int      // generation is the number that identifies the replica.
	order      []string // order lists the replica's disks.
	numbers    ft.ExportNumbers
	idle       bool // idle means that the replica does not receive the guest's writes yet.
}

func (r remoteImages) askForMap(ctx context.Context, disk string, from uint64) (wire.DataMap, error) {
	export := protect.OwnName(r.Order.GuestUUID(), protect.ExportOf(r.numbers.Of(slices.Index(r.order, disk))))
	return r.Peers.ReplicaMap(ctx, r.host, wire.MapRequest{SecondaryRef: r.Ref(r.generation), Export: export, Offset: from, Idle: r.idle})
}

// dataMap implements Comparison.Map. If the host cannot provide a map, the whole disk counts as data.
func (r remoteImages) dataMap(ctx context.Context, d datapath.Disk, from uint64) (m wire.DataMap, err error) {
	answered, err := r.tryTwice(ctx, func() (err error) { m, err = r.askForMap(ctx, d.Name, from); return err })
	if !answered {
		m = AllData(from, d.Bytes)
	}
	return m, err
}

// sums implements Comparison.Sums. It returns no digests if the host cannot read the blocks.
func (r remoteImages) sums(ctx context.Context, disk string, blocks extent.Set) (sums []byte, err error) {
	_, err = r.tryTwice(ctx, func() (err error) {
		req := wire.DigestRequest{SecondaryRef: r.Ref(r.generation), Disk: slices.Index(r.order, disk), Blocks: wire.BlocksOf(blocks)}
		sums, err = r.Peers.ImageSums(ctx, r.host, req)
		return err
	})
	return sums, err
}

// tryTwice tries a request to the replica's host twice, and reports whether it was answered. It returns an error only if that
// host is unreachable or ctx has ended. So a part that is slow or unreadable is merely copied, and does not fail the resync.
func (r remoteImages) tryTwice(ctx context.Context, request func() error) (answered bool, err error) {
	for range 2 {
		if err = request(); err == nil {
			return true, nil
		}
		if unreachable := r.checkAnswers(ctx, r.host); unreachable != nil {
			return false, unreachable
		}
	}
	r.Log.Debug().Err(err).Msg("a part of the replica cannot be read, and counts as different")
	return false, ctx.Err()
}

// skipHoles plans the resync of new images so that it omits the ranges that read as zeroes on both hosts. If the holes cannot
// be determined, the resync sends everything.
func (r remoteImages) skipHoles(ctx context.Context, disks []ft.DiskSpec) error {
	if len(disks) == 0 {
		return nil
	}
	_, err := r.askForMap(ctx, disks[0].Target, math.MaxInt64)
	if err != nil { // This request only tests the host. If it cannot provide maps, QEMU is left untouched.
		r.Log.Info().Err(err).Msg("the replica's unallocated areas are not known, so the unallocated areas of the disks are also sent")
		return nil
	}
	if err := datapath.BeginComparison(ctx, r.primary.QEMU, disks, r.generation); err != nil {
		return err
	}
	return r.compare(ctx, disks, Comparison{Report: func(ft.Progress, uint64) error { return r.checkCancelled() }})
}

// compare continues the comparison of those disks that have one in progress. If this host cannot read them, they are sent in
// full instead.
func (r remoteImages) compare(ctx context.Context, disks []ft.DiskSpec, c Comparison) error {
	unfinished, err := datapath.Uncompared(ctx, r.primary.QEMU, disks, r.generation)
	if err != nil || len(unfinished) == 0 {
		return err
	}
	var different, read uint64
	var reportErr error
	began := clock.Now(ctx)
	report := c.Report
	c.Part = comparePart
	c.Map = r.dataMap
	c.Report = func(p ft.Progress, more uint64) error {
		read += more
		reportErr = report(p, read)
		return reportErr
	}
	if c.Here, err = r.driver.Replicas.OwnExports(ctx, r.primary); err == nil {
		different, err = r.primary.Compare(ctx, unfinished, c)
	}
	switch {
	case reportErr != nil || ctx.Err() != nil || isTransient(err):
		return cmp.Or(reportErr, err)
	case err != nil:
		r.Log.Warn().Err(err).Msg("the disks cannot be compared with their images, and are copied in full")
		return datapath.ForgetResync(ctx, r.primary.QEMU, disks, r.generation)
	case c.Sums != nil:
		r.Log.Info().Uint64("different_bytes", different).Uint64("read_bytes", read).Dur("took_ms", clock.Now(ctx).Sub(began)).
			Msg("the disks were compared with the old images")
	}
	return nil
}

// checkCancelled returns the reason if the order has been cancelled, and otherwise an untyped nil.
func (j *Job) checkCancelled() error {
	if why := j.Cancelled(); why != nil {
		return why
	}
	return nil
}
