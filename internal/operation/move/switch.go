package move

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/forecast"
	"ftagent/internal/operation/notes"
	"ftagent/internal/planner"
)

// Switch is the goal of moving protected guests to other hosts without stopping them.
type Switch struct {
	operation.Scope
	// Routes has the route of each guest, as it was shown.
	Routes []planner.Route `json:"routes"`
	// ToReplicas is true if each guest only changes places with a replica. Each switchover then has a result of its own.
	ToReplicas bool `json:"to_replicas,omitempty"`
	// KeepsGoing moves the other guests if one fails.
	KeepsGoing bool `json:"keeps_going,omitempty"`
	// Prefer makes each destination the guest's preferred host.
	Prefer bool `json:"prefer,omitempty"`

	mover Mover
}

// SwitchAlong returns the goal of moving guests along their routes.
func SwitchAlong(s overview.Status, routes []planner.Route) *Switch {
	return &Switch{Scope: ScopeOfRoutes(s, routes), Routes: routes}
}

// SwitchToReplicas returns the goal of switching each guest over to its best replica.
func SwitchToReplicas(s overview.Status, pairs []overview.PairStatus) (*Switch, error) {
	goal := &Switch{Scope: operation.ScopeOfPairs(s, pairs...), ToReplicas: true}
	for _, p := range pairs {
		if err := MaySwitch(p); err != nil {
			return nil, operation.PreferRollback(s, p.Name, err)
		}
		to := operation.FirstReplica(operation.WithBestDestination(s, p))
		goal.Routes = append(goal.Routes, planner.Route{Pair: p.Name, Guest: p.Called(), From: p.MovablePrimary().Host, To: to})
	}
	return goal, nil
}

func (g *Switch) String() string {
	if len(g.Routes) == 1 {
		return fmt.Sprintf("move %s to %s", g.Names(), g.Routes[0].To)
	}
	return "move " + g.Names()
}

// Action implements operation.Goal.
func (g *Switch) Action() string { return operation.ActionSwitchover }

// Plan is the goal's operation.Planner.
func (g *Switch) Plan(ctx context.Context, l Leader, s *operation.State) (e operation.Effect, _ error) {
	if !slices.EqualFunc(g.Guests, g.Routes, func(guest operation.Guest, route planner.Route) bool { return guest.Pair == route.Pair }) {
		return e, &ft.Fault{Code: ft.FaultInput, Text: "a switchover needs the route of each guest"}
	}
	if g.mover.Moves == nil {
		g.setUpMover()
	}
	if err := g.check(ctx, l, s); err != nil {
		return e, err
	}
	e.Steps = g.mover.Steps(ctx, l, s)
	hasMoves := len(e.Steps) > 0
	for _, move := range g.mover.Moves {
		if setsPreferredHost(s, move) {
			e.Add(preferCurrentHost(l, move))
		}
	}
	if !g.ToReplicas {
		e.ShowResultsAsText()
	}
	e.Stop = func(ctx context.Context, r *operation.Run) error { return r.StopGuests(ctx, g.Guests) }
	e.Finish = func(ctx context.Context, r *operation.Run) error { return g.finish(ctx, l, r) }
	if s.Phase != operation.Previewing {
		return e, nil
	}
	for _, move := range g.mover.Moves {
		if err := g.announce(ctx, l, s, e.Log(), move.Route); err != nil {
			return e, err
		}
		if setsPreferredHost(s, move) {
			e.Log().Note(move.Route.Guest, string(move.To)+" becomes its preferred host")
		}
	}
	forecast.WarnIfRoutesDegrade(ctx, l, e.Log(), g.Routes...)
	if unreachable := notes.AddressesThatStay(e.Log(), s.Status, g.Routes...); hasMoves {
		e.Question = unreachable.Ask("Continue?")
	}
	return e, nil
}

func (g *Switch) setUpMover() {
	g.mover = Mover{LeaveSnapshots: g.LeaveSnapshots, SettlesEach: !g.ToReplicas}
	if g.KeepsGoing {
		g.mover.KeepGoing()
	}
	for i, route := range g.Routes {
		g.mover.Moves = append(g.mover.Moves, &Move{Guest: g.Guests[i], Route: route, Prefer: g.Prefer})
	}
}

// check returns an error if a guest cannot begin its route. It checks every guest before any is moved.
func (g *Switch) check(ctx context.Context, l Leader, s *operation.State) error {
	if s.Phase == operation.Running {
		return nil
	}
	for _, move := range g.mover.Moves {
		p, err := s.FindPair(move.Guest)
		if err == nil && !g.KeepsGoing {
			err = checkRoute(ctx, l, s, p, move.Route)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// finish also shows a result for each guest that an earlier leader has switched over to its replica.
func (g *Switch) finish(ctx context.Context, l Leader, r *operation.Run) error {
	for _, move := range g.mover.Moves {
		if !g.ToReplicas || !move.hasEnded || move.hasArrived {
			continue
		}
		if host, view := Locate(ctx, l, r.Status, move.Pair); host == move.To {
			r.ShowResult(view, fmt.Sprintf("%s is running on %s", move.Route.Guest, move.To))
		}
	}
	return g.mover.Finish(ctx, l, r)
}

// setsPreferredHost reports whether a guest that stays where it is gets that host as its preferred one.
func setsPreferredHost(s *operation.State, move *Move) bool {
	if !move.Prefer || move.From != move.To {
		return false
	}
	preferred := operation.GuestOf(s.Status, move.Pair).PreferredHost
	return preferred != "" && preferred != move.To && s.Result(move.Guest) == nil
}

// preferCurrentHost returns the step that makes a guest's host its preferred one. Any operator may do that with a switchover, so the
// request has the role admin.
func preferCurrentHost(l Leader, move *Move) operation.Step {
	return operation.Step{
		Name: "the new preferred host of " + move.Route.Guest, Guests: []operation.Guest{move.Guest},
		Do: func(ctx context.Context, r *operation.Run) error {
			request := wire.ProtectRequest{Guest: operation.GuestOf(r.Status, move.Pair).Name, By: r.By}
			request.Hosts.Preferred = &move.To
			if _, err := l.ChangeProtection(api.As(ctx, r.By, wire.AccessAdmin), request); err != nil {
				return err
			}
			r.Done(move.Guest, fmt.Sprintf("%s now prefers %s", move.Route.Guest, move.To))
			return nil
		},
	}
}
