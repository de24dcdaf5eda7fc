package power

import (
	"cmp"
	"context"
	"fmt"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/notes"
	"ftagent/internal/planner"
)

// Failover is the goal of starting guests elsewhere after the loss of their hosts. Its run waits for nothing before its requests.
type Failover struct {
	operation.Scope
	// The preview of a single guest has the view that precedes the failover. A client that has already read it sets it, to save a request.
	operation.Outcome[FailoverResults]
	// From has the host that each guest leaves, so that a resumed operation cannot cause a second failover. It is empty where the
	// ledger does not know the guest's host.
	From []ft.HostID `json:"from"`
	// Several begins the failovers in the order of the guests, and continues if one fails.
	Several  bool      `json:"several,omitempty"`
	To       ft.HostID `json:"to,omitempty"`
	Force    bool      `json:"force,omitempty"`
	Outdated bool      `json:"outdated,omitempty"`

	expected []planner.Route // expected has the destinations of several guests, for the preview.
	ended    map[int]error   // ended has the results of the run, by the index of the guest.
	hasRun   bool            // hasRun is true once this leader has looked at the guests' failovers.
}

// FailoverResults is the result of a Failover.
type FailoverResults struct {
	View wire.FailoverView `json:"view"` // View is set for a single guest.
	All  []Takeover        `json:"all"`  // All is set for several guests.
}

func (g *Failover) String() string {
	line := "fail " + g.Names() + " over"
	if len(g.From) == 1 && g.From[0] != "" {
		line += " from " + string(g.From[0])
	}
	if g.To != "" {
		line += " to " + string(g.To)
	}
	if g.Force {
		line += ", by force"
	}
	if g.Outdated {
		line += ", accepting an outdated replica"
	}
	return line
}

// Action implements operation.Goal.
func (g *Failover) Action() string { return operation.ActionFailover }

// Plan is the goal's operation.Planner.
func (g *Failover) Plan(ctx context.Context, l Leader, s *operation.State) (e operation.Effect, _ error) {
	if len(g.From) != len(g.Guests) {
		return e, &ft.Fault{Code: ft.FaultInput, Text: "a failover needs the host of each guest"}
	}
	switch {
	case s.Phase == operation.Running:
	case g.Several:
		notes.AddressesThatStay(e.Log(), s.Status, g.expected...)
		e.Question = fmt.Sprintf("Fail %s over?", phrase.Count(len(g.Guests), "guest"))
	default:
		if hasLeft, err := g.check(ctx, l, s, &e); err != nil || hasLeft {
			return e, err
		}
	}
	e.Finish = g.finish
	if len(g.ended) == len(g.Guests) {
		return e, nil
	}
	step := operation.Step{Name: "the failover of " + g.Names(), Kind: operation.Final, Guests: g.Guests}
	step.Do = func(ctx context.Context, r *operation.Run) error { return g.failOver(ctx, l, r) }
	step.OnFailure = operation.FailsFor(g.Guests[0])
	if s.Cancel != nil && s.IsResumed && !g.hasRun { // The step only watches what an earlier leader has begun.
		step.Kind = operation.Closing
	}
	e.Add(step)
	return e, nil
}

func (g *Failover) request(s *operation.State, pair string) wire.FailoverRequest {
	return wire.FailoverRequest{Pair: pair, To: g.To, Force: g.Force, Outdated: g.Outdated, By: s.By, Reason: s.Reason}
}

// check returns the refusal of a single guest's failover at the admission. In a preview, it adds the side effects instead.
func (g *Failover) check(ctx context.Context, l Leader, s *operation.State, e *operation.Effect) (hasLeft bool, err error) {
	if s.Phase == operation.Admitting || g.Result.View.Pair == "" {
		g.Result.View, hasLeft, err = g.viewOf(ctx, l, s, 0)
	}
	view, request := g.Result.View, g.request(s, g.Guests[0].Pair)
	switch {
	case err != nil || hasLeft:
	case s.Phase == operation.Admitting:
		_, err = l.StartFailover(api.DryRun(ctx), request)
	case view.Record.FailoverInProgress():
		g.Result.View.To = view.Record.Failover.To
	default:
		g.Result.View.To = cmp.Or(g.To, view.To)
		err = g.announce(ctx, l, s, e, request)
	}
	return hasLeft, err
}

// announce adds the warnings and the question of a single guest's failover that has not begun.
func (g *Failover) announce(ctx context.Context, l Leader, s *operation.State, e *operation.Effect, request wire.FailoverRequest) error {
	// A real command leaves the refusal to the leader, whose view is newer.
	if err := g.Result.View.Refusal(g.Names(), request); err != nil && s.IsDryRun {
		return err
	}
	to := g.Result.View.For(request).To
	p := cmp.Or(operation.PairOf(s.Status, request.Pair), &overview.PairStatus{})
	notes.Leaving(e.Log(), *p)
	notes.AddressesThatStay(e.Log(), s.Status, planner.Route{Pair: request.Pair, To: to})
	if p.Mechanism.Has(ft.DiskReplica) { // Any other secondary is running already.
		warnOfStarts(ctx, l, e.Log(), wire.PowerResponse{Pair: p.Name, Host: to, Changed: true})
	}
	e.Question = fmt.Sprintf("Start %s on %s?", g.Names(), to)
	return nil
}

// viewOf returns the leader's view of the guest with index i. hasLeft is true if it has already been failed over from its host.
func (g *Failover) viewOf(ctx context.Context, l Leader, s *operation.State, i int) (view wire.FailoverView, hasLeft bool, err error) {
	guest, from := g.Guests[i], g.From[i]
	if guest.Pair == "" {
		return view, false, operation.NotProtected(guest.Name)
	}
	if view, err = l.FailoverStatus(ctx, guest.Pair); err != nil || from == "" || view.Record.Host == from {
		return view, false, err
	}
	if last := view.Record.Failover; last != nil && last.From == from && last.Phase == ft.FailoverDone {
		return view, true, nil
	}
	if host := operation.GuestOf(s.Status, guest.Pair).Host; host != from && !g.Several {
		err = operation.ChangedSince("%s is on %s, not on %q", guest.Name, cmp.Or(view.Record.Host, host), from)
	}
	return view, false, err
}

// failOver fails the guests over side by side. The failovers begin one at a time, so that the earlier guests get their hosts' memory first.
func (g *Failover) failOver(ctx context.Context, l Leader, r *operation.Run) error {
	g.hasRun, g.ended = true, map[int]error{}
	r.IfInterrupted(fmt.Sprintf("interrupted: the failover of %s continues if it has already started", g.Names()), "ftctl events --kind failover")
	var begun []move.Begun
	for i, guest := range g.Guests {
		end := func(view wire.FailoverView, err error) { g.end(r, i, view, err) }
		view, hasLeft, err := g.viewOf(ctx, l, &r.State, i)
		switch {
		case hasLeft:
		case err != nil && !g.Several: // One of several guests gets the error of its request.
		case r.MayBegin(guest):
			view, err = l.StartFailover(ctx, g.request(&r.State, guest.Pair))
		case !view.Record.FailoverInProgress():
			continue
		}
		switch {
		case err != nil && !g.Several:
			return err
		case err != nil || hasLeft:
			end(view, err)
		default:
			r.RecordIfNone(guest, fmt.Sprintf("the failover of %s has begun", guest.Name))
			begun = append(begun, move.Begun{Name: guest.Name, View: view, End: end})
		}
	}
	return move.AwaitFailovers(ctx, l, r, begun)
}

// end reports the result for the guest with index i.
func (g *Failover) end(r *operation.Run, i int, view wire.FailoverView, err error) {
	guest := g.Guests[i]
	g.ended[i] = err
	takeover := Takeover{Pair: guest.Pair, Name: guest.Name, From: g.From[i]}
	if err != nil {
		takeover.SkipReason = cmp.Or(operation.FaultOf(err).Obstacle, err.Error())
		r.RecordFailure(guest, err)
	} else {
		takeover.To = view.Record.Failover.To
		r.Record(guest, fmt.Sprintf("%s is running on %s", guest.Name, takeover.To))
	}
	if g.Several {
		g.Result.All = append(g.Result.All, takeover)
	} else {
		g.Result.View = view
	}
}

// finish gives a result to the guests that a cancellation has left out, and returns the operation's error.
func (g *Failover) finish(ctx context.Context, r *operation.Run) error {
	for i, guest := range g.Guests {
		if _, hasEnded := g.ended[i]; hasEnded {
			continue
		}
		r.RecordIfNone(guest, guest.Name+" was not failed over")
		if g.Several {
			g.Result.All = append(g.Result.All, Takeover{Pair: guest.Pair, Name: guest.Name, From: g.From[i], SkipReason: "interrupted"})
		}
	}
	if g.Several {
		return NotFailedOver(g.Result.All)
	}
	if g.ended[0] == nil && r.IsUnwatched { // A program's next request must find the guest on its new host.
		_, _ = r.Await(ctx, operation.SettleTimeout, func() bool { // The failover has succeeded in any case.
			now := operation.GuestOf(r.Status, g.Guests[0].Pair)
			return now.State == overview.ServiceRunning && now.Host != g.From[0]
		})
	}
	return g.ended[0]
}
