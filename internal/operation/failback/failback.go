// Package failback has the goal that returns guests to their preferred hosts.
//
// The leader's own steps execute the failbacks, so the operation only requests and watches them. It moves a guest whose disks are all on
// shared storage itself, as a switchover does.
package failback

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/forecast"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/notes"
	"ftagent/internal/planner"
)

// Leader is the part of the leader that returns guests.
type Leader interface {
	move.Leader
	Failback(ctx context.Context, r wire.FailbackRequest) (wire.FailbackPlan, error)
}

// Guests is the goal of returning guests to their preferred hosts.
type Guests struct {
	operation.Scope
	// The result has the guests that have returned as Moves, and all others as Staying.
	operation.Outcome[wire.FailbackPlan]
	Shown wire.FailbackPlan `json:"plan"`

	// Mover moves the guests on shared storage.
	Mover move.Mover `json:"-"`
	progress
}

// Draft returns what a request would do, and changes nothing. The error may be one of operation.Again.
func Draft(ctx context.Context, l Leader, request wire.FailbackRequest) (wire.FailbackPlan, error) {
	plan, err := l.Failback(api.DryRun(ctx), request)
	return plan, operation.AgainIf(operation.IsUnsettled, err, operation.SettleTimeout)
}

// Of returns the goal of making the moves of a draft.
func Of(s overview.Status, draft wire.FailbackPlan) *Guests {
	return &Guests{Scope: move.ScopeOfRoutes(s, routesOf(draft.Moves)), Shown: draft}
}

// StaysText says that a guest cannot return to its preferred host, and why.
func StaysText(stays wire.FailbackStays) string {
	return fmt.Sprintf("%s cannot return to %s; %s", stays.Guest, stays.To, stays.Reason)
}

func (g *Guests) String() string { return "fail " + g.Names() + " back" }

// Action implements operation.Goal.
func (g *Guests) Action() string { return operation.ActionFailback }

// Plan is the goal's operation.Planner.
func (g *Guests) Plan(ctx context.Context, l Leader, s *operation.State) (e operation.Effect, err error) {
	if slices.ContainsFunc(g.Shown.Moves, func(m wire.FailbackMove) bool { return g.guestOf(m).Pair == "" }) {
		return e, &ft.Fault{Code: ft.FaultInput, Text: "a failback must name each guest that it moves"}
	}
	g.Mover.LeaveSnapshots, g.Mover.SettlesEach = g.LeaveSnapshots, true
	if s.Phase == operation.Running && g.hasEnded == nil {
		g.begin(ctx, l, s)
	}
	e.Steps = g.steps(ctx, l, s)
	e.ShowResultsAsText()
	e.Stop = func(ctx context.Context, r *operation.Run) error { return r.StopGuests(ctx, g.Guests) }
	e.Finish = func(ctx context.Context, r *operation.Run) error { return g.finish(ctx, l, r) }
	switch {
	case s.Phase == operation.Previewing:
		e.Question = g.announce(ctx, l, s.Status, e.Log()).Ask("Move " + phrase.Count(len(g.Shown.Moves), "guest") + "?")
	case s.Phase == operation.Admitting && len(g.Shown.Moves) > 0:
		err = g.check(ctx, l, s)
	case s.Cancel != nil && g.incomplete() > 0:
		err = operation.ErrStopped
	}
	return e, err
}

func (g *Guests) guestOf(m wire.FailbackMove) operation.Guest {
	if i := slices.IndexFunc(g.Guests, func(guest operation.Guest) bool { return guest.Pair == m.Pair }); i >= 0 {
		return g.Guests[i]
	}
	return operation.Guest{}
}

// requestFor returns the request for exactly some failbacks.
func (g *Guests) requestFor(moves []wire.FailbackMove) wire.FailbackRequest {
	request := wire.FailbackRequest{LeaveSnapshots: g.LeaveSnapshots}
	for _, m := range moves {
		request.Pairs = append(request.Pairs, m.Pair)
		if m.Overwrites != "" {
			request.Overwrite = append(request.Overwrite, m.Pair)
		}
	}
	return request
}

func routesOf(moves []wire.FailbackMove) (routes []planner.Route) {
	for _, m := range moves {
		routes = append(routes, planner.Route{Pair: m.Pair, Guest: m.Guest, From: m.From, To: m.To, Via: m.Via, Leaves: m.Leaves})
	}
	return routes
}

// check refuses failbacks that cannot begin, or that would no longer end where it was shown.
func (g *Guests) check(ctx context.Context, l Leader, s *operation.State) error {
	now, err := l.Failback(api.DryRun(ctx), g.requestFor(g.Shown.Moves))
	if err != nil && !operation.IsWaitedFor(err) {
		return err
	}
	var pairs []overview.PairStatus
	for _, m := range now.Moves {
		if !slices.ContainsFunc(g.Shown.Moves, func(shown wire.FailbackMove) bool { return shown.Pair == m.Pair && shown.To == m.To }) {
			return operation.ChangedSince("%s now prefers %s", m.Guest, m.To)
		}
		// The leader's plan does not know a snapshot that was taken a moment ago. Its steps check an open failback again.
		if p := operation.PairOf(s.Status, m.Pair); p != nil && !operation.GuestOf(s.Status, m.Pair).Failback.Open() {
			pairs = append(pairs, *p)
		}
	}
	return g.Mover.CheckSnapshots(ctx, l, pairs...)
}

// announce says what the failbacks do to snapshots, to stale copies that may hold data of their own, to the reserve and to addresses.
func (g *Guests) announce(ctx context.Context, l Leader, s overview.Status, log operation.Log) notes.Unreachable {
	for _, m := range g.Shown.Moves {
		p := operation.PairOf(s, m.Pair)
		if p == nil {
			continue
		}
		notes.Leaving(log, *p)
		if m.Via != "" {
			notes.Emptying(log, *p, []ft.HostID{m.From})
		}
		if m.Leaves != "" {
			notes.Removal(log, *p, ft.Move{From: m.Leaves, To: m.To})
		}
		if m.Overwrites != "" {
			log.Warn("the failback overwrites the old copy of %s on %s; %s", m.Guest, m.To, m.Overwrites)
		}
		if !p.Mechanism.Has(ft.Switchover) {
			log.Note(m.Guest, "as a COLO pair, it is unprotected after each switchover until it has a new secondary")
		}
	}
	routes := routesOf(g.Shown.Moves)
	forecast.WarnIfRoutesDegrade(ctx, l, log, routes...)
	return notes.AddressesThatStay(log, s, routes...)
}

// incomplete returns the number of guests that were to return, and have not.
func (g *Guests) incomplete() int { return len(g.Result.Staying) - len(g.Shown.Staying) }

// finish records where the guests are that have no result yet, and returns an error if any guest stays away.
func (g *Guests) finish(ctx context.Context, l Leader, r *operation.Run) error {
	_ = g.Mover.Finish(ctx, l, r) // The result has the errors.
	for _, shared := range g.Mover.Moves {
		if shared.IsOver() && !g.hasEnded[shared.Pair] {
			g.addReturned(g.shownFor(shared))
		}
	}
	for _, m := range g.unended() {
		if guest := g.guestOf(m); r.Holds(guest) {
			move.RecordPlace(ctx, l, r, guest)
		} else {
			g.addFailed(r, m, "a newer request has changed it")
		}
	}
	for _, m := range g.Result.Moves {
		if guest := g.guestOf(m); r.Result(guest) == nil {
			r.Record(guest, backText(m))
		}
	}
	var parts []string
	if failed := g.incomplete(); failed > 0 {
		parts = append(parts, phrase.CountOf(failed, "failback was", "failbacks were")+" not completed")
	}
	if staying := len(g.Shown.Staying); staying > 0 {
		parts = append(parts, phrase.Count(staying, "guest")+" cannot return")
	}
	if len(parts) == 0 {
		return nil
	}
	return exit.New(exit.Failed, strings.Join(parts, ", and "), "see ftctl status")
}
