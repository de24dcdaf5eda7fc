package ctl

import (
	"context"
	"slices"

	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
	"ftagent/internal/operation/move"
	"ftagent/internal/planner"
)

// routesAnswer is the JSON of `ftctl switch --to` and `ftctl rebalance --switch`.
type routesAnswer struct {
	Version int             `json:"version"`
	Routes  []planner.Route `json:"ways"` // the guests, in the order in which they move
}

// switchTo implements "ftctl switch --to".
func (a *app) switchTo(ctx context.Context, cl Cluster, names []string, target string) error {
	r, err := a.preview(ctx, cl)
	if err != nil {
		return err
	}
	var routes []planner.Route
	if err := r.Try(ctx, func() error {
		pairs, err := operation.LookupPairs(r.Status, names)
		if err == nil {
			routes, err = move.Routes(ctx, cl, &r.State, pairs, target)
		}
		return err
	}); err != nil {
		return err
	}
	goal := move.SwitchAlong(r.Status, routes)
	goal.Named, goal.Prefer = true, true
	return a.followRoutes(ctx, cl, r, goal)
}

// rebalanceBySwitching implements "ftctl rebalance --switch".
func (a *app) rebalanceBySwitching(ctx context.Context) error {
	cl, err := a.cluster()
	if err != nil {
		return err
	}
	r, err := a.preview(ctx, cl)
	if err != nil {
		return err
	}
	s := r.Status
	routes, err := move.BalancingRoutes(ctx, cl, s)
	if err != nil {
		return err
	}
	if len(routes) == 0 {
		if slices.ContainsFunc(s.Guests, isAwayFromPreferredHost) {
			defer a.Say("To return guests to their preferred hosts, run ftctl failback --all.")
		}
		return a.Result(routesAnswer{1, routes}, "nothing to do: no switchover would balance the hosts better without degrading a guest")
	}
	if err := a.followRoutes(ctx, cl, r, move.SwitchAlong(s, routes)); err != nil || !a.useExitCode {
		return err
	}
	// The dry run has found something to move, and --exit-code was given.
	return exit.Silent(exit.No)
}

func isAwayFromPreferredHost(g overview.GuestStatus) bool {
	return g.PreferredHost != "" && g.PreferredHost != g.Host
}

// followRoutes shows the guests' routes, asks for confirmation, and then has one guest moved at a time.
func (a *app) followRoutes(ctx context.Context, cl Cluster, r *operation.Run, goal *move.Switch) error {
	p, err := a.propose(ctx, cl, r, goal)
	line := ""
	switch {
	case err != nil || len(p.Steps) == 0:
	case a.isDryRun:
		line = "dry run: nothing was moved"
	default:
		err = p.submit(ctx, nothingDone)
	}
	if err != nil {
		return err
	}
	return a.Result(routesAnswer{1, goal.Routes}, line)
}
