// Package restore has the goals that take restore points of guests, and that bring guests back from them.
package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/replicas"
)

// Leader is the part of the leader that the goals of this package need.
type Leader interface {
	replicas.Leader
	operation.Archives
	operation.Snapshots
	Power(ctx context.Context, r wire.PowerRequest) (wire.PowerResponse, error)
	Operations(ctx context.Context) (wire.OperationList, error)
}

// Restore is the goal of restoring guests from an archive. Unless they are members of a joint restore, it handles them one at a time,
// so that the most important guest has the link's full bandwidth.
type Restore struct {
	operation.Scope
	operation.Outcome[Result]
	Restorations []Restoration `json:"restorations"` // one for each guest
	// Several continues after a failure.
	Several bool `json:"several,omitempty"`
	// Original is the guest of the cluster that the operator has named, if any. It is not in the scope if it is only copied.
	Original operation.Guest `json:"original,omitzero"`
	// Forecasts is set by a preview, and has one element for each guest.
	Forecasts []Forecast `json:"-"`

	batches []*batch
}

// Result is the result of a Restore.
type Result struct {
	// Restores has the guests that were handled. With Several, it includes those that have failed.
	Restores []ft.RestoreProgress `json:"restores"`
	Failed   int                  `json:"failed"`
}

// Of returns the goal of making some restores.
func Of(s overview.Status, all []Restoration) *Restore {
	goal := &Restore{}
	for _, one := range all {
		one.Archived.Points = nil
		goal.Restorations = append(goal.Restorations, one)
		goal.Guests = append(goal.Guests, operation.Guest{UUID: one.Request.UUID, Name: one.Request.Guest, Pair: one.guestIn(s).Pair})
	}
	return goal
}

// Join makes the guests of a goal the members of a joint restore, if there are several.
func (g *Restore) Join() {
	for i := range g.Restorations {
		if len(g.Restorations) > 1 {
			g.Restorations[i].Request.Joint.Members = g.sortedUUIDs()
		}
	}
}

func (g *Restore) sortedUUIDs() (uuids []string) {
	for _, one := range g.Restorations {
		uuids = append(uuids, one.Request.UUID)
	}
	slices.Sort(uuids)
	return uuids
}

func (g *Restore) String() string {
	if len(g.Restorations) == 1 {
		return "restore " + g.Names() + " from " + phrase.RestoreSource(g.Restorations[0].Request.Source)
	}
	return "restore " + g.Names()
}

// Action implements operation.Goal.
func (g *Restore) Action() string {
	if slices.ContainsFunc(g.Restorations, func(one Restoration) bool { return one.Request.Rehearsal != nil }) {
		return operation.ActionRehearse
	}
	return operation.ActionRestore
}

// NeedsAllGuests implements operation.Surveyor. The members of a joint restore may start after other guests, and the choice
// of a host and the removal of old replicas need the deleted guests.
func (g *Restore) NeedsAllGuests() bool {
	return slices.ContainsFunc(g.Restorations, func(one Restoration) bool { return one.isJoint() || one.Request.Host == "" || one.Deleted != nil })
}

// NamedGuest returns the guest whose name the operator has typed, so that the leader checks that name.
func (g *Restore) NamedGuest() operation.Guest { return g.Original }

// Plan is the goal's operation.Planner. The effect has the next step of each batch.
func (g *Restore) Plan(ctx context.Context, l Leader, s *operation.State) (e operation.Effect, err error) {
	if s.Phase != operation.Running {
		if err := g.check(ctx, l, s); err != nil {
			return e, err
		}
	}
	if s.Phase == operation.Previewing {
		if err := g.preview(ctx, l, s, &e); err != nil {
			return e, err
		}
	}
	if g.batches == nil {
		g.batches = g.divide()
	}
	for _, b := range g.batches {
		if b.phase == ended && b.err != nil && !g.Several {
			break
		}
		if b.isCutShort {
			err = operation.ErrStopped
		}
		b.plan(l, s, &e)
	}
	e.Finish = g.finish
	return e, err
}

// check returns the error with which the leader or a host would refuse the goal right away.
func (g *Restore) check(ctx context.Context, l Leader, s *operation.State) error {
	if len(g.Restorations) != len(g.Guests) {
		return &ft.Fault{Code: ft.FaultInput, Text: "a restore needs a source for each guest"}
	}
	if err := g.checkJoint(); err != nil || g.Several {
		return err
	}
	for _, one := range g.Restorations {
		if _, err := one.Check(ctx, l, s); err != nil {
			return err
		}
		open := one.reportedIn(s.Status)
		if isCommitted(open) && !one.isReportedAs(open) {
			return beingCompleted(open)
		}
	}
	return nil
}

// checkJoint returns an error unless the restorations of a goal are either all separate, or all members of the same joint restore.
func (g *Restore) checkJoint() error {
	if !slices.ContainsFunc(g.Restorations, Restoration.isJoint) {
		return nil
	}
	members := g.sortedUUIDs()
	for _, one := range g.Restorations {
		if !slices.Equal(one.Request.Joint.Members, members) {
			return &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("the restore of %s does not list the other guests", one.Request.Guest)}
		}
	}
	return nil
}

// divide returns the guests that are restored together: all of them in a joint restore, and otherwise each one alone.
func (g *Restore) divide() (batches []*batch) {
	for i, one := range g.Restorations {
		if i == 0 || !one.isJoint() {
			batches = append(batches, &batch{isOneOfSeveral: g.Several, plannedAt: time.Now(), taken: map[phase]int{}})
		}
		last := batches[len(batches)-1]
		last.members = append(last.members, &member{Restoration: one, guest: g.Guests[i]})
	}
	return batches
}

// finish sets the goal's result, and returns its error.
func (g *Restore) finish(context.Context, *operation.Run) error {
	for _, b := range g.batches {
		if b.phase != ended || b.isCutShort {
			continue
		}
		if b.err != nil && !g.Several {
			return b.err
		}
		for _, m := range b.members {
			if b.err != nil {
				m.progress.Guest, m.progress.UUID = m.guest.Name, m.guest.UUID
				m.progress.Error = b.err.Error()
				g.Result.Failed++
			}
			g.Result.Restores = append(g.Result.Restores, m.progress)
		}
	}
	if g.Result.Failed > 0 {
		return SomeFailed(g.Result.Failed, len(g.Guests))
	}
	return nil
}

// SomeFailed returns the error of a command in which some of its restores have failed.
func SomeFailed(failed, of int) error {
	what := fmt.Sprintf("%s failed, out of %d", phrase.CountOf(failed, "restore has", "restores have"), of)
	return exit.New(exit.Failed, what, "run the same command again to restore the remaining guests")
}

// operationsOn returns the recent operations with an action that concern a guest. It returns none if the leader does not answer.
func operationsOn(ctx context.Context, l Leader, guest operation.Guest, action string) []wire.OperationStatus {
	list, _ := l.Operations(ctx) // Only a deposed leader fails, and it can send no further request.
	all := summary.OperationsOn(list.Operations, &overview.GuestStatus{Name: guest.Name, UUID: guest.UUID})
	return slices.DeleteFunc(all, func(o wire.OperationStatus) bool { return o.Action != action })
}
