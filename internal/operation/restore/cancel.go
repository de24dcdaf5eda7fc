package restore

import (
	"context"
	"fmt"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// Cancel is the goal of making hosts forget unfinished restores, and delete the data that they have fetched. It replaces the
// operations that work on these restores. Each of them first aborts its rollback, or follows it to the end if that is too late.
type Cancel struct {
	operation.Scope
	Restores []ft.RestoreProgress `json:"restores"` // the restores as they were shown
	// Force lets the members of a joint restore be started afterwards, although they may be from different times.
	Force bool `json:"force,omitempty"`
	// Remove also deletes the guests, which must be copies. They need not have an open restore.
	Remove bool `json:"remove,omitempty"`

	closed int // closed counts the restores that this run has dealt with.
}

// CancelOf returns the goal of cancelling some restores.
func CancelOf(restores []ft.RestoreProgress) *Cancel {
	goal := &Cancel{Restores: restores}
	for _, open := range restores {
		goal.Guests = append(goal.Guests, operation.Guest{UUID: open.UUID, Name: open.Guest})
	}
	return goal
}

// RemovalOf returns the goal of deleting copies or the guests of a rehearsal, however far their restores have got.
func RemovalOf(copies []ft.RestoreProgress) *Cancel {
	goal := CancelOf(copies)
	goal.Remove = true
	return goal
}

func (g *Cancel) String() string {
	if g.Remove {
		return "remove " + g.Names()
	}
	return "cancel the restore of " + g.Names()
}

// Action implements operation.Goal.
func (g *Cancel) Action() string { return operation.ActionEndRestore }

// Plan is the goal's operation.Planner. A new leader repeats the requests, which have no effect on a restore that is closed.
func (g *Cancel) Plan(ctx context.Context, l Leader, s *operation.State) (e operation.Effect, _ error) {
	for _, open := range g.Restores[g.closed:] {
		if s.Phase != operation.Running {
			if err := g.check(ctx, l, s, open); err != nil {
				return e, err
			}
		}
		if open.IsBarred() && s.Phase == operation.Previewing {
			e.Log().Warn("%s stays off with %s; check the other guests before you start it", open.Guest, dataOfBarred(open))
		}
		guest := operation.Guest{UUID: open.UUID, Name: open.Guest}
		step := operation.Step{Name: fmt.Sprintf("the cancellation of the restore of %s on %s", open.Guest, open.Host), Kind: operation.Final}
		if g.Remove {
			step.Name = fmt.Sprintf("the removal of %s from %s", open.Guest, open.Host)
			step.Harms = []string{"delete " + open.Guest}
		}
		if s.HasBegun(guest) && s.Failure == nil {
			step.Kind = operation.Closing
		}
		step.Do = func(ctx context.Context, r *operation.Run) error { return g.close(ctx, l, r, guest, open) }
		e.Add(step)
	}
	return e, nil
}

// check leaves the leader's refusal for one of several separate restores to the run, which first cancels those before it.
func (g *Cancel) check(ctx context.Context, l Leader, s *operation.State, open ft.RestoreProgress) error {
	if err := g.checkInTime(s.Status, open); err != nil {
		return err
	}
	if len(g.Restores) > 1 && !open.IsJoint() {
		return nil
	}
	_, err := l.Restore(api.DryRun(ctx), g.request(open, s.By))
	return err
}

// checkInTime refuses to cancel a restore that its host will complete, or has completed since it was shown.
func (g *Cancel) checkInTime(s overview.Status, shown ft.RestoreProgress) error {
	one := restorationOf(shown)
	switch now := one.reportedIn(s); {
	case g.Remove:
	case isCommitted(now):
		return beingCompleted(now)
	case now.IsStuck() && now.Mixed && one.guestIn(s).Host == now.Host:
		return exit.New(exit.Refused, now.Guest+" needs its restore to be completed, because its disks are only partly written", one.statusCommand())
	case now.Stage == ft.RestoreDone && shown.Stage != ft.RestoreDone:
		why := fmt.Sprintf("the cancellation came too late, and %s was restored from %s", now.Guest, phrase.RestoreSource(now.Source))
		return exit.New(exit.Failed, why+undoNote(now), one.statusCommand())
	}
	return nil
}

func (g *Cancel) request(open ft.RestoreProgress, by string) wire.RestoreRequest {
	request := closeRequest(open, by)
	request.Force = g.Force
	if g.Remove {
		request.Do = wire.RestoreRemove
	}
	return request
}

func (g *Cancel) close(ctx context.Context, l Leader, r *operation.Run, guest operation.Guest, open ft.RestoreProgress) error {
	if !r.HasBegun(guest) {
		if err := r.MarkBegun(ctx, guest); err != nil {
			return err
		}
	}
	if !g.Remove {
		sayResultsOfReplaced(ctx, l, r, guest)
		abortShutdown(ctx, l, r, guest, open)
	}
	if err := g.checkInTime(r.Status, open); err != nil {
		return err
	}
	if _, err := l.Restore(ctx, g.request(open, r.By)); err != nil {
		return err
	}
	g.closed++
	if g.Remove {
		r.Record(guest, open.Guest+" was removed")
	} else {
		r.Done(guest, fmt.Sprintf("The restore of %s on %s was cancelled.", open.Guest, open.Host))
	}
	return nil
}

// sayResultsOfReplaced shows what the operations that the goal has replaced have made of a guest.
func sayResultsOfReplaced(ctx context.Context, l Leader, r *operation.Run, guest operation.Guest) {
	for _, o := range operationsOn(ctx, l, guest, operation.ActionRestore) {
		if !o.Ended.Before(r.At) && len(o.Done) > 0 {
			r.Say("%s", o.Done[len(o.Done)-1])
		}
	}
}

// abortShutdown aborts a rollback that no operation has been watching, if its guest is shutting down. A request to close does not wait
// for the end of that shutdown, so the guest would stay off.
func abortShutdown(ctx context.Context, l Leader, r *operation.Run, guest operation.Guest, open ft.RestoreProgress) {
	m := &member{Restoration: restorationOf(open), guest: guest}
	m.before, m.progress = m.guestIn(r.Status), m.reportedIn(r.Status)
	m.Request.Joint.Members = m.progress.Members
	isShuttingDown := m.progress.Stage == ft.RestoreStopping && !m.progress.Waiting
	if isShuttingDown && m.canBeAborted() {
		w := worker{batch: &batch{members: []*member{m}}, Run: r, leader: l, kind: operation.Final}
		_ = w.abort(ctx, m) // The request to close decides the result.
	}
}

// restorationOf returns what a host's record shows of its restoration.
func restorationOf(open ft.RestoreProgress) Restoration {
	return Restoration{Request: wire.RestoreRequest{Guest: open.Guest, UUID: open.UUID, Host: open.Host, Source: open.Source, New: open.New, StayOff: open.StaysOff}}
}

// dataOfBarred says which data a member of an unfinished joint restore has.
func dataOfBarred(open ft.RestoreProgress) string {
	switch {
	case open.Stage == ft.RestoreWriting:
		return "the restored data"
	case open.Stage == ft.RestoreCommitting:
		return "the data that it had before this restore"
	}
	return "either its old data or the restored data"
}
