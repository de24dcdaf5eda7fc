package ctl

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/operation"
	"ftagent/internal/operation/disk"
)

const verifyLong = `Compares each replica of a mirrored guest with the guest's disks. The guest may be running or shut off,
and stays protected. Both hosts read at verify.bandwidth, skip holes, and exchange digests.

Where the two differ, either may be wrong. The replica's version is saved on the guest's host, and then
overwritten with the guest's. An alarm is raised until a later verification finds no differences. If the
replica's version cannot be saved, for example beyond 64 MiB per guest, the verification stops and leaves
it on the replica. Use --overwrite once you know that the guest's disks are intact.

A host takes part in one verification at a time. A verification ends early if the guest is switched
over, failed over or suspended, or if its replica is moved. If verify.every is set, the leader runs
verifications on a schedule.

The exit code is 1 if a replica differed, or if a comparison did not finish.`

// verificationsAnswer is `ftctl verify -o json`.
type verificationsAnswer struct {
	Version int             `json:"version"`
	Guests  []disk.Verified `json:"guests"` // the guests that were to be verified
}

// verify holds the flags of one run of "ftctl verify".
type verify struct {
	*app
	all, stop, overwrite bool
}

func (a *app) verifyCommand() *cobra.Command {
	v := &verify{app: a}
	c := &cobra.Command{
		Use:     "verify GUEST | --all",
		Short:   "Compare a guest's replica with its disks, and repair it",
		Long:    verifyLong,
		Example: "  ftctl verify web\n  ftctl verify --all --yes\n  ftctl verify web --stop",
		Args:    oneOrAll("GUEST", &v.all),

		ValidArgsFunction: a.completeArgs(pairNames),
	}
	c.Flags().SortFlags = false
	c.Flags().BoolVar(&v.all, "all", false, "verify all mirrored guests")
	c.Flags().BoolVar(&v.stop, "stop", false, "stop running verifications")
	c.Flags().BoolVar(&v.overwrite, "overwrite", false, "overwrite what differs on the replica without saving it")
	a.changeFlags(c)
	return a.setOperationAction(c, func(ctx context.Context, cl Cluster, args []string) error {
		if v.all && len(args) > 0 {
			return usage(c, "--all takes no arguments: %q", args[0])
		}
		if v.stop && v.overwrite {
			return usage(c, "--stop and --overwrite exclude each other")
		}
		return v.run(ctx, cl, args)
	})
}

// run starts the verifications and waits for their results, or stops them with --stop.
func (v *verify) run(ctx context.Context, cl Cluster, args []string) error {
	r, err := v.preview(ctx, cl)
	if err != nil {
		return err
	}
	pairs, err := v.pairs(r.Status, args)
	switch none := (verificationsAnswer{1, []disk.Verified{}}); {
	case err != nil:
		return err
	case len(pairs) == 0 && v.stop:
		return v.Result(none, "nothing to do: no verification is running")
	case len(pairs) == 0:
		return v.Result(none, "nothing to do: no mirrored guest has disks of its own")
	}
	goal := &disk.Verify{Scope: operation.ScopeOfPairs(r.Status, pairs...), Several: v.all, Stop: v.stop, Overwrite: v.overwrite}
	goal.Named = !v.all
	p, err := v.propose(ctx, cl, r, goal)
	if err != nil {
		return err
	}
	if v.isDryRun {
		v.Show(func(p *ui.Page) { p.WouldVerify(goal.Result, v.stop) })
		return v.Result(verificationsAnswer{1, goal.Result}, ui.DryRun)
	}
	err = p.submit(ctx, nothingDone)
	all := goal.Result
	switch {
	case err != nil && (v.stop || len(all) == 0):
		return err
	case v.stop:
		return v.Result(verificationsAnswer{1, all}, "stopped "+phrase.Count(len(all), "verification"))
	case err != nil: // The table says why.
		err = exit.Silent(exit.Failed)
	}
	return cmp.Or(v.Print(verificationsAnswer{1, all}, func(p *ui.Page) { p.Verified(all) }), err)
}

// pairs returns the named guest or, with --all, every mirrored guest that has a replica of its disks. With --stop, it returns
// only guests that are being verified.
func (v *verify) pairs(s overview.Status, args []string) ([]overview.PairStatus, error) {
	pairs := slices.DeleteFunc(slices.Clone(s.Pairs), func(p overview.PairStatus) bool {
		return !p.Mechanism.Has(ft.DiskReplica) || p.Protection == nil || p.Protection.Shared
	})
	if !v.all {
		p, err := operation.LookupPair(s, args[0])
		if err != nil {
			return nil, err
		}
		pairs = []overview.PairStatus{*p}
	}
	return slices.DeleteFunc(pairs, func(p overview.PairStatus) bool { return v.stop && !disk.IsBeingVerified(p) }), nil
}
