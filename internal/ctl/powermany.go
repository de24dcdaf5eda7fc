package ctl

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/power"
)

// guestsOrAll requires either guest names or --all, but not both.
func guestsOrAll(all *bool) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if *all && len(args) > 0 {
			return usage(c, "--all takes no guest: %q", args[0])
		}
		return someOrAll("GUEST", all)(c, args)
	}
}

// powerMany starts or stops the named guests in their start order. If names is empty, it acts on the guests that --all selects.
func (a *app) powerMany(ctx context.Context, cl Cluster, r *operation.Run, names []string, goal *power.Power) error {
	pairs, err := a.guestsToPower(r.Status, names, goal.Do)
	if err != nil {
		return err
	}
	goal.Several, goal.All = true, len(names) == 0
	nothingToDo := "nothing to do: no mirrored guest is running"
	if goal.Do == wire.PowerStart { // A guest that has a recovery instance on an archive is started only if it is named explicitly.
		pairs = slices.DeleteFunc(pairs, func(p overview.PairStatus) bool {
			return power.WarnOfRecoveryInstance(a.Warn, r.Status, p.Name) && goal.All
		})
		nothingToDo = "nothing to do: no guest is known to be stopped by ftctl stop --all"
	}
	if len(pairs) == 0 {
		return a.Result(power.NoResults(), nothingToDo)
	}
	goal.Scope = operation.ScopeOfPairs(r.Status, slices.Concat(power.Turns(r.Status, pairs, goal.Do)...)...)
	goal.Named = !goal.All
	p, err := a.propose(ctx, cl, r, goal)
	if err != nil {
		return err
	}
	if a.isDryRun {
		a.Say(ui.DryRun)
		return cmp.Or(a.Result(goal.Result, ""), goal.Err())
	}
	goal.Result = power.NoResults()
	err = p.submit(ctx, nothingDone)
	if len(goal.Result.Guests)+len(goal.Result.Failed) < len(pairs) { // The operation has ended early.
		return err
	}
	return cmp.Or(a.Result(goal.Result, ""), err)
}

// guestsToPower returns the named guests or, if names is empty, the guests that --all selects. For "ftctl stop --all", it warns
// about the running guests that are not mirrored, and so are not stopped.
func (a *app) guestsToPower(s overview.Status, names []string, action wire.PowerAction) (pairs []overview.PairStatus, err error) {
	if len(names) > 0 {
		return operation.LookupPairs(s, names)
	}
	byName := s.PairsByName()
	var notMirrored []string
	for _, g := range s.Guests {
		switch p := byName[g.Pair]; {
		case p == nil || !p.Mechanism.Has(ft.DiskReplica):
			if g.State == overview.ServiceRunning {
				notMirrored = append(notMirrored, g.Name)
			}
		case action == wire.PowerStart && g.StoppedWithAll, action != wire.PowerStart && g.State != overview.ServiceOff:
			pairs = append(pairs, *p)
		}
	}
	if action != wire.PowerStart && len(notMirrored) > 0 {
		a.Warn("guests that are not mirrored keep running until their hosts shut down: %s", phrase.SomeOf(phrase.InOrder(notMirrored)))
	}
	return pairs, nil
}
