package move

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

// This file has the waits for a guest's failover or switchover, and for its libvirt job.

// Failovers is the part of the leader that describes the failovers and switchovers of guests.
type Failovers interface {
	FailoverStatus(ctx context.Context, pair string) (wire.FailoverView, error)
}

const (
	// failoverTimeout limits the wait for a failover that has begun. The leader repeats a promotion that gets no response, and ends
	// the failover automatically if the new host is lost.
	failoverTimeout = 2 * time.Minute
	// progressInterval is how often the progress of a switchover is shown.
	progressInterval = 5 * time.Second
	// jobTimeout limits the wait for a backup or another libvirt job. A blockcopy that is never pivoted never ends.
	jobTimeout = 12 * time.Hour
)

// Begun is a failover or a switchover whose request the leader has accepted.
type Begun struct {
	Name string            // Name is the guest's name.
	View wire.FailoverView // View is the response to the request.
	// End gets the last view, and an error if the failover has failed or has not ended in time.
	End func(wire.FailoverView, error)
}

// AwaitFailovers waits until some failovers that run side by side have ended, and ends them in their order. After an error, some have
// not been ended. The wait is limited to failoverTimeout, with two exceptions in which the hosts enforce their own time limits: a
// switchover, and the promotion of a replicated pair.
func AwaitFailovers(ctx context.Context, l Failovers, r *operation.Run, all []Begun) error {
	began, progressShownAt := time.Now(), time.Now()
	shownTrouble := map[string]string{}
	_, err := r.AwaitWork(ctx, operation.NoLimit, func() bool {
		for len(all) > 0 && all[0].hasEnded(ctx, l, time.Since(began)) {
			all = all[1:]
		}
		if len(all) == 0 {
			return true
		}
		if v := all[0].View; v.Trouble != "" && v.Trouble != shownTrouble[v.Pair] {
			r.Note(all[0].Name, "it has not started yet, and the leader keeps trying; "+v.Trouble)
			shownTrouble[v.Pair] = v.Trouble
		}
		if p := all[0].View.Protection; p != nil && p.Switchover != nil && time.Since(progressShownAt) >= progressInterval {
			r.Note(all[0].Name, fmt.Sprint(p.Switchover))
			progressShownAt = time.Now()
		}
		return false
	})
	return err
}

// AwaitFailover is AwaitFailovers for one guest. It returns what End would get.
func AwaitFailover(ctx context.Context, l Failovers, r *operation.Run, name string, v wire.FailoverView) (_ wire.FailoverView, failure error) {
	end := func(last wire.FailoverView, err error) { v, failure = last, err }
	err := AwaitFailovers(ctx, l, r, []Begun{{name, v, end}})
	return v, cmp.Or(err, failure)
}

// hasEnded reads the state of the failover again, and calls End if there is nothing left to wait for.
func (f *Begun) hasEnded(ctx context.Context, l Failovers, waited time.Duration) bool {
	var err error
	if !isOver(f.View) {
		f.View, err = nextView(ctx, l, f.Name, f.View)
	}
	failover := f.View.Record.Failover
	isLimitedByHosts := failover != nil && (failover.Replicated || failover.Switch)
	switch {
	case err != nil || isOver(f.View):
		f.End(f.View, cmp.Or(err, errorOf(f.Name, failedIn(f.View))))
	case waited >= failoverTimeout && !isLimitedByHosts:
		f.End(f.View, notOverInTime(f.Name, f.View))
	default:
		return false
	}
	return true
}

// notOverInTime returns the error for a failover that is still in progress at the end of the wait.
func notOverInTime(name string, v wire.FailoverView) error {
	if v.Trouble != "" {
		return exit.New(exit.Unavailable, fmt.Sprintf("%s failed to start on %s: %s", name, v.Record.Failover.To, v.Trouble), "fix the cause on that host; the leader keeps trying").WithReasons(v.TroubleCodes...)
	}
	return exit.New(exit.Unavailable, fmt.Sprintf("the failover of %s has started, but its result is not known", name), "ftctl events --kind failover")
}

// isOver reports whether the failover is in the cluster state, and has left FailoverIntent, which means "in progress".
func isOver(v wire.FailoverView) bool {
	return v.Record.Failover != nil && v.Record.Failover.Phase != ft.FailoverIntent
}

// nextView reads the state of a failover again. After a temporary error, it returns the old state.
func nextView(ctx context.Context, l Failovers, name string, v wire.FailoverView) (wire.FailoverView, error) {
	switch next, err := l.FailoverStatus(ctx, v.Pair); {
	case err != nil && operation.IsTransient(err):
		return v, nil
	case err != nil:
		return v, err
	case v.Record.Failover != nil && next.Record.Failover == nil: // The record was deleted when the guest's protection ended.
		why := fmt.Sprintf("%s was unprotected in the meantime, so it is not known whether it has moved to %s", name, v.Record.Failover.To)
		return next, exit.New(exit.Unavailable, why, text.Command("ftctl status", name))
	default:
		return next, nil
	}
}

// errorOf returns the error for a failover or switchover that has failed. It returns nil if f is nil.
func errorOf(name string, f *ft.Failover) error {
	const hint = "ftctl status shows the state of the guest"
	switch {
	case f == nil:
		return nil
	case !f.Switch:
		return exit.New(exit.Failed, fmt.Sprintf("the failover of %s to %s failed: %s", name, f.To, f.Detail), hint)
	}
	failed := exit.New(exit.Failed, fmt.Sprintf("%s stays on %s: %s", name, f.From, f.Detail), hint)
	// A switchover that was refused before any data was sent has changed nothing, so it gets the exit code of a refusal.
	if slices.Contains(earlyRefusals, f.Refused) {
		failed.Code, failed.CoversRequest = exit.Refused, true
	}
	return failed
}

// AwaitJob waits until libvirt has no job for a guest, and reports whether there was one.
func AwaitJob(ctx context.Context, l Failovers, r *operation.Run, p overview.PairStatus) (waited bool, _ error) {
	until := ft.ZonedDate(time.Now().Add(jobTimeout).Local())
	shown := ""
	isFree, err := r.Await(ctx, jobTimeout, func() bool {
		job := viewOf(ctx, l, p).Job
		if job != "" && job != shown {
			shown = job
			r.Note(p.Called(), "waiting for "+job+" to finish, at most until "+until)
		}
		return job == ""
	})
	if !isFree && err == nil {
		return true, ft.BusyWith(p.Called(), shown)
	}
	return shown != "", err
}

// settle waits until both hosts of each running mirrored guest that was switched over have reported their new roles, and the guest's
// other replicas have caught up. The switchovers have already succeeded, so a timeout is not an error.
func (m *Mover) settle(ctx context.Context, r *operation.Run) {
	pairs := slices.DeleteFunc(m.unsettled, func(p overview.PairStatus) bool { return p.Off != nil || !p.Mechanism.Has(ft.Switchover) })
	m.unsettled = nil
	if len(pairs) == 0 {
		return
	}
	_, _ = r.Await(ctx, operation.SettleTimeout, func() bool {
		pairs = slices.DeleteFunc(pairs, func(p overview.PairStatus) bool { return !isSettling(r.Status, p) })
		return len(pairs) == 0
	})
	for _, p := range pairs {
		r.Note(p.Called(), fmt.Sprintf("not all of its replicas are known to be in sync yet; see %s", text.Command("ftctl status", p.Called())))
	}
}

// earlyRefusals are the codes with which hosts refuse a switchover before any data is sent.
var earlyRefusals = []string{
	ft.RefusedBlocked, ft.RefusedMechanism, ft.RefusedVersion, ft.RefusedCPU, ft.RefusedMachine, ft.RefusedPages, ft.RefusedNUMA, ft.RefusedNetwork,
	ft.RefusedHostDevice, ft.RefusedCapacity,
}

// failedIn returns the failover in v if it has failed, and nil otherwise.
func failedIn(v wire.FailoverView) *ft.Failover {
	if f := v.Record.Failover; f != nil && f.Phase == ft.FailoverFailed {
		return f
	}
	return nil
}

// isSettling reports whether the status of a guest is still going to change as a result of its switchover. before is the pair's
// state before the switchover.
func isSettling(s overview.Status, before overview.PairStatus) bool {
	g := new(operation.GuestOf(s, before.Name))
	if g.SwitchingTo != "" {
		return g.SwitchingTo == g.Host // A different destination means that another switchover has begun.
	}
	if g.Pair == "" || !summary.Short(g) || s.Paused() {
		return false
	}
	// Wait for each replica that was in sync before, is not in sync now, and is on a host that accepts guests.
	hosts := s.HostsByName()
	inSync := summary.SetOfGuest(g).InSync()
	return slices.ContainsFunc(summary.SetOf(&before).InSync(g.Host), func(h ft.HostID) bool {
		return !slices.Contains(inSync, h) && hosts[h] != nil && hosts[h].Open()
	})
}

// viewOf returns the leader's view of a mirrored guest, which includes its libvirt job, snapshots and checkpoints. It
// returns the zero value for other guests, and if the request fails. That is safe, because the guest's host refuses anything
// that would break a job.
func viewOf(ctx context.Context, l Failovers, p overview.PairStatus) wire.FailoverView {
	if p.Mechanism.Has(ft.DiskReplica) {
		if v, err := l.FailoverStatus(ctx, p.Name); err == nil {
			return v
		}
	}
	return wire.FailoverView{}
}
