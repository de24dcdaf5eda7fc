// Package rebalance has the goal of improving the placement as a stored plan says.
package rebalance

import (
	"cmp"
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/plans"
	"ftagent/internal/planner"
)

// Leader is the part of the leader that executes stored plans and moves guests.
type Leader interface {
	move.Leader
	Plan(ctx context.Context, id string) (ft.Plan, error)
	Operate(ctx context.Context, o wire.Operation) (wire.OperationResponse, error)
}

// Rebalance is the goal of executing a stored plan, and of then switching guests over to their allowed hosts.
type Rebalance struct {
	operation.Scope
	// PlanID is empty if the plan has no moves.
	PlanID string `json:"plan,omitempty"`
	// LastRun names the cluster's latest run before the request. The same plan may have run before, so only a later run is the goal's.
	LastRun string `json:"last_run,omitempty"`
	// Routes has the switchovers that follow the plan.
	Routes []planner.Route `json:"routes,omitempty"`

	plan ft.Plan // On the leader, plan is read when it is first needed.
	// isPlanOver is true once the plan needs no further step. planErr is then nil unless some of its moves have failed, or is
	// operation.ErrStopped if a cancellation has come before its last move.
	isPlanOver bool
	planErr    error
	mover      *move.Mover
}

// New returns the goal of executing a plan, and of then making some switchovers.
func New(s overview.Status, plan ft.Plan, routes []planner.Route) *Rebalance {
	g := &Rebalance{Scope: scopeOf(s, plan, routes), Routes: routes, plan: plan}
	if len(plan.Moves) > 0 {
		g.PlanID = plan.ID
	}
	if s.Run != nil {
		g.LastRun = s.Run.Name
	}
	return g
}

// scopeOf returns the guests that a plan or a route changes.
func scopeOf(s overview.Status, plan ft.Plan, routes []planner.Route) operation.Scope {
	isMoved := map[string]bool{}
	isMigrated := map[ft.Instance]bool{}
	for _, m := range plan.Moves {
		isMoved[pairOf(m)] = true
		isMigrated[ft.Instance{Domain: m.Domain, Host: m.From}] = true
	}
	for _, route := range routes {
		isMoved[route.Pair] = true
	}
	pairs := slices.DeleteFunc(slices.Clone(s.Pairs), func(p overview.PairStatus) bool { return !isMoved[p.Name] })
	unpaired := slices.DeleteFunc(slices.Clone(s.Guests), func(g overview.GuestStatus) bool {
		return g.Pair != "" || !isMigrated[ft.Instance{Domain: g.Name, Host: g.Host}]
	})
	return operation.Scope{Guests: slices.Concat(operation.ScopeOfPairs(s, pairs...).Guests, operation.ScopeOfGuests(unpaired...).Guests)}
}

// pairOf returns the pair that a move changes. If its guest is in none, no pair has the returned name.
func pairOf(m ft.Move) string { return cmp.Or(m.Primary, m.Pair) }

func (g *Rebalance) String() string {
	if len(g.Routes) == 0 {
		return "apply plan " + g.PlanID
	}
	var names []string
	for _, route := range g.Routes {
		names = append(names, route.Guest)
	}
	return "move " + phrase.SomeOf(names) + " to allowed hosts"
}

// Action implements operation.Goal.
func (*Rebalance) Action() string { return operation.ActionRebalance }

// Plan is the goal's operation.Planner.
func (g *Rebalance) Plan(ctx context.Context, l Leader, s *operation.State) (e operation.Effect, _ error) {
	if err := g.setUpMover(); err != nil {
		return e, err
	}
	e.Stop = func(ctx context.Context, r *operation.Run) error { return g.stop(ctx, l, r) }
	e.Finish = func(ctx context.Context, r *operation.Run) error { return cmp.Or(g.planErr, g.mover.Finish(ctx, l, r)) }
	planSteps, err := g.stepsOfPlan(ctx, l, s)
	e.Steps = append(planSteps, g.mover.Steps(ctx, l, s)...)
	if len(g.mover.Moves) > 0 { // A further plan follows the switchovers, and its run is the command's result.
		e.ShowResultsAsText()
	}
	if err != nil || s.Phase == operation.Running {
		return e, err
	}
	if s.Phase == operation.Previewing {
		e.Question = g.announce(ctx, l, s.Status, e.Log())
	}
	return e, g.check(ctx, l, s.Status)
}

// setUpMover gives the mover the switchovers, unless an earlier plan has done so.
func (g *Rebalance) setUpMover() error {
	if g.mover != nil {
		return nil
	}
	mover := &move.Mover{LeaveSnapshots: g.LeaveSnapshots, SettlesEach: true}
	mover.KeepGoing()
	for _, route := range g.Routes {
		i := slices.IndexFunc(g.Guests, func(guest operation.Guest) bool { return guest.Pair == route.Pair })
		if i < 0 || route.Pair == "" {
			return &ft.Fault{Code: ft.FaultInput, Text: "a rebalance must claim the guest of each route"}
		}
		mover.Moves = append(mover.Moves, &move.Move{Guest: g.Guests[i], Route: route})
	}
	g.mover = mover
	return nil
}

// announce shows what the goal does, and returns the question for the operator.
func (g *Rebalance) announce(ctx context.Context, l Leader, s overview.Status, log operation.Log) (question string) {
	notePausedOutside(log, s)
	unreachable := g.announceRoutes(s, log)
	if g.PlanID == "" && len(g.Routes) > 0 {
		return unreachable.Ask("Continue?")
	}
	unreachable = append(unreachable, plans.Announce(ctx, l, s, log, g.Shown())...)
	return unreachable.Ask(plans.Question(s, g.plan))
}

// check returns an error if the work cannot begin now.
func (g *Rebalance) check(ctx context.Context, l Leader, s overview.Status) error {
	if g.PlanID == "" && len(g.Routes) == 0 {
		return nil
	}
	if err := operation.ErrorIfPaused(operation.PauseOf(s)); err != nil || g.PlanID == "" {
		return err
	}
	return plans.CheckStart(ctx, l, g.PlanID)
}

// stop cancels the goal's plan, or else its switchover.
func (g *Rebalance) stop(ctx context.Context, l Leader, r *operation.Run) error {
	if g.PlanID != "" && !g.isPlanOver {
		return g.cancelPlan(ctx, l, r)
	}
	var switched []operation.Guest
	for _, m := range g.mover.Moves {
		switched = append(switched, m.Guest)
	}
	return r.StopGuests(ctx, switched)
}
