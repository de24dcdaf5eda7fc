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
	r.Prefer = true
	routes, err := r.Routes(ctx, pairs, target)
	if err != nil {
		return err
	}
	return a.followRoutes(ctx, r, s, routes)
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
	if err := a.followRoutes(ctx, a.runner(cl), s, routes); err != nil || !a.useExitCode {
		return err
	}
	// The dry run has found something to move, and --exit-code was given.
	return exit.Silent(exit.No)
}

func isAwayFromPreferredHost(g ft.GuestStatus) bool {
	return g.PreferredHost != "" && g.PreferredHost != g.Host
}

// followRoutes shows the guests' routes, asks for confirmation, and then moves one guest at a time. A route is the sequence of
// replica moves and switchovers that takes a guest to its destination.
func (a *app) followRoutes(ctx context.Context, r *operation.Runner, s ft.Status, routes []planner.Route) error {
	anyGuestMoves := false
	for _, route := range routes {
		// Leaves is set if the route must move a replica, which a pause prevents.
		if pause := operation.PauseOf(s); pause != nil && route.Leaves != "" {
			return operation.ErrorIfPaused(pause)
		}
		r.NoteKeptCopies(s, route.Pair, route.To)
		if err := r.AnnounceRoute(ctx, *operation.PairOf(s, route.Pair), route); err != nil {
			return err
		}
		anyGuestMoves = anyGuestMoves || route.To != route.From
	}
	r.WarnIfRoutesDegrade(ctx, routes...)
	unreachable := r.WarnIfAddressesStay(s, routes...)
	switch {
	case !anyGuestMoves:
		return a.Result(routesAnswer{1, routes}, "")
	case a.isDryRun:
		return a.Result(routesAnswer{1, routes}, "dry run: nothing was moved")
	}
	if err := a.askToConfirm(ctx, nothingDone, "%s", unreachable.Ask("Continue?")); err != nil {
		return err
	}
	r.Report = stepsOnly{r.Report}
	for _, route := range routes {
		if err := r.MoveAlongRoute(ctx, route); err != nil {
			return err
		}
	}
	return a.Result(routesAnswer{1, routes}, "")
}

// stepsOnly is a reporter that prints the result of each step only as text. JSON and YAML output then consists of a single
// final result.
type stepsOnly struct{ operation.Reporter }

func (r stepsOnly) Result(_ any, line string) error {
	if line != "" {
		r.Say("%s", line)
	}
	return nil
}
