package mirror

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
)

// What a guest's worker does by itself about a resize: it completes one that was interrupted, and evens out a gain that is not zeroes.

// resizes is what this agent knows about the resizes of a guest.
type resizes struct {
	settled bool        // none is under way, so QEMU need not be asked
	unlike  ft.Replicas // those that may differ from a disk in what that has gained
}

// ResizeWithin limits one attempt at a resize.
const ResizeWithin = 2 * time.Minute

func (e *Driver) settled(uuid string) bool { return worker.Recall[resizes](e.Workers, uuid).settled }

// growing returns the resize that a guest is in. It needs the guest's turn.
func (e *Driver) growing(ctx context.Context, q protect.QEMU, uuid string) (is datapath.Growth, err error) {
	if !e.settled(uuid) {
		is, err = datapath.Growing(ctx, q)
		worker.Change(e.Workers, uuid, func(s *resizes) { s.settled = err == nil && is.Disk == "" })
	}
	return is, err
}

func (t *Job) growing(ctx context.Context) (datapath.Growth, error) {
	return t.d.growing(ctx, t.p.QEMU, t.Order.GuestUUID())
}

// checkNotGrowing refuses a guest whose replicas may be larger than its disks.
func (t *Job) checkNotGrowing(ctx context.Context) error {
	is, err := t.growing(ctx)
	if is.Disk != "" {
		return ft.BusyWith(t.Metadata.Name, "a resize")
	}
	return err
}

// checkNoGap fails for a paused guest that would write without its replicas.
func (e *Driver) checkNoGap(ctx context.Context, q protect.QEMU, uuid string) error {
	if e.settled(uuid) {
		return nil
	}
	is, err := datapath.Growing(ctx, q)
	if is.Gap != "" {
		return errors.New("its disk " + is.Disk + " is being resized")
	}
	return err
}

func (e *Driver) mayBeGrowing(g ft.Guest) bool {
	return g.State.Active() && isLatchedPrimary(g.Pair) && !e.settled(g.UUID)
}

// resumeResize is the routine that completes a resize. Under a new agent it runs once for each guest.
func (e *Driver) resumeResize(ctx context.Context, g ft.Guest) time.Duration {
	err := e.Workers.Try(ctx, g.UUID, worker.Upkeep, func(ctx context.Context) error {
		if is, err := e.isGrowing(ctx, g.UUID); err != nil || !is {
			return err
		}
		ctx, cancel := clock.WithTimeout(ctx, ResizeWithin)
		defer cancel()
		t, err := e.Open(ctx, e.Lease(g.UUID), e.RefOf(g))
		if err != nil {
			return err
		}
		defer func() { t.Session.Close() }()
		return t.finishResize(ctx)
	})
	if err != nil && ctx.Err() == nil {
		e.Log.Debug().Err(err).Str("guest", g.Name).Msg("a resize may be unfinished: trying again")
		return unreadyEvery
	}
	return protect.WatchEvery
}

func (e *Driver) isGrowing(ctx context.Context, uuid string) (bool, error) {
	ctx, cancel := clock.WithTimeout(ctx, protect.AskWithin)
	defer cancel()
	if err := protect.CheckMonitor(ctx, e.Hypervisor, uuid); err != nil {
		return false, err
	}
	s, err := e.Hypervisor.OpenSession(ctx, uuid)
	if err != nil {
		return false, err
	}
	defer s.Close()
	is, err := e.growing(ctx, protect.On(s), uuid)
	return is.Disk != "", err
}

func (e *Driver) hasUnlikeGain(g ft.Guest) bool {
	s := worker.Recall[resizes](e.Workers, g.UUID)
	return runsProtected(g) && !runsUncompared(g) && s.settled && len(s.unlike) > 0
}

// compareGain is the routine that makes a replica equal to a disk that has grown. They differ only where the guest has never written, so it
// is protected meanwhile. But the next verification would raise an alarm.
func (e *Driver) compareGain(ctx context.Context, g ft.Guest) time.Duration {
	next, began := worker.Recall[resizes](e.Workers, g.UUID).unlike.First(), clock.Now(ctx)
	if r := e.refTo(g, next); g.Pair.Replication.Replicas().Current().Has(next.Generation) {
		r.By = e.Host
		if err := e.Compare(ctx, r, func(ft.Verification) {}); err != nil {
			e.Log.Warn().Err(err).Str("guest", g.Name).Msg("a disk that has grown is not compared with its replica yet: trying again")
			return clock.Now(ctx).Sub(began) + time.Minute
		}
	}
	worker.Change(e.Workers, g.UUID, func(s *resizes) { s.unlike = s.unlike.NotOn(next.Host) })
	return 0
}
