package ctl

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/operation"
	"ftagent/internal/planner"
)

// routesAnswer is the JSON of `ftctl switch --to` and `ftctl rebalance --switch`.
type routesAnswer struct {
	Version int             `json:"version"`
	Routes  []planner.Route `json:"ways"` // the guests, in the order in which they move
}

// switchTo implements "ftctl switch --to".
func (a *app) switchTo(ctx context.Context, cl Cluster, names []string, target string) error {
	s, err := cl.Status(ctx)
	if err != nil {
		return err
	}
	pairs, err := operation.LookupPairs(s, names)
	if err != nil {
		return err
	}
	r := a.runner(cl)
	routes, err := r.Routes(ctx, pairs, target)
	if err != nil {
		return err
	}
	goal := operation.SwitchAlong(s, routes)
	goal.Named, goal.Prefer = true, true
	return a.followRoutes(ctx, r, s, goal)
}

// rebalanceBySwitching implements "ftctl rebalance --switch".
func (a *app) rebalanceBySwitching(ctx context.Context) error {
	cl, err := a.cluster()
	if err != nil {
		return err
	}
	s, err := cl.Status(ctx)
	if err != nil {
		return err
	}
	routes, err := a.runner(cl).BalancingRoutes(ctx, s)
	if err != nil {
		return err
	}
	if len(routes) == 0 {
		if slices.ContainsFunc(s.Guests, isAwayFromPreferredHost) {
			defer a.Say("To return guests to their preferred hosts, run ftctl failback --all.")
		}
		return a.Result(routesAnswer{1, routes}, "nothing to do: no switchover would balance the hosts better without degrading a guest")
	}
	if err := a.followRoutes(ctx, a.runner(cl), s, operation.SwitchAlong(s, routes)); err != nil || !a.useExitCode {
		return err
	}
	// The dry run has found something to move, and --exit-code was given.
	return exit.Silent(exit.No)
}

func isAwayFromPreferredHost(g ft.GuestStatus) bool {
	return g.PreferredHost != "" && g.PreferredHost != g.Host
}

// followRoutes shows the guests' routes, asks for confirmation, and then has one guest moved at a time. A route is the sequence of
// replica moves and switchovers that takes a guest to its destination.
func (a *app) followRoutes(ctx context.Context, r *operation.Runner, s ft.Status, goal *operation.Switch) error {
	if err := a.checkGoal(ctx, r, goal); err != nil {
		return err
	}
	routes := goal.Routes
	anyGuestMoves, setsPreferredHost := false, false
	for _, route := range routes {
		r.NoteKeptCopies(s, route.Pair, route.To)
		if err := r.AnnounceRoute(ctx, *operation.PairOf(s, route.Pair), route); err != nil {
			return err
		}
		anyGuestMoves = anyGuestMoves || route.To != route.From
		if goal.SetsPreferredHost(s, route) {
			setsPreferredHost = true
			r.Note(route.Guest, string(route.To)+" becomes its preferred host")
		}
	}
	r.WarnIfRoutesDegrade(ctx, routes...)
	unreachable := r.WarnIfAddressesStay(s, routes...)
	switch {
	case !anyGuestMoves && !setsPreferredHost:
		return a.Result(routesAnswer{1, routes}, "")
	case a.isDryRun:
		return a.Result(routesAnswer{1, routes}, "dry run: nothing was moved")
	case anyGuestMoves:
		if err := a.askToConfirm(ctx, nothingDone, "%s", unreachable.Ask("Continue?")); err != nil {
			return err
		}
	}
	if err := a.submit(ctx, r, goal); err != nil {
		return err
	}
	return a.Result(routesAnswer{1, routes}, "")
}
