package ctl

import (
	"context"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl/workflow"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

const drainLong = `Closes a host or a fault domain (LEVEL=NAME, such as rack=fd2 or rack=dc1/fd2) to new
replicas, then moves away those that are there. The plan is shown first, and you are
asked. The hosts stay closed until "ftctl drain --abort".

Guests stay and are listed with what to do about them. With --primaries, all guests
leave without stopping, as far as possible: mirrored and COLO guests move to the hosts of
their replicas (see "ftctl switch"). Others, whether they are protected or not, are
migrated live if their disks are on shared storage.

Whatever stays is named. The exit code is 1 if a replica stays or, with --primaries,
any guest, whether it runs or is stopped.

During a pause it is refused with exit code 5, and changes nothing. If its plan only has
to wait, as for another plan, the drain is postponed: the hosts are closed, the exit code
is 5, too, and the leader moves the replicas as soon as it can. "ftctl status" shows
what is left, and when the hosts may be switched off.

--abort opens the hosts again and cancels the drain's plan. Running migrations finish.`

func (a *app) drainCommand() *cobra.Command {
	var preflight, primaries, abort, running bool
	c := &cobra.Command{
		Use:   "drain HOST|LEVEL=NAME",
		Short: "Move replicas off a host, and with --primaries its guests",
		Long:  drainLong,
		Example: `  ftctl drain host-b --dry-run
  ftctl drain rack=fd2 --reason "new power supply" --yes
  ftctl drain host-b --primaries
  ftctl drain --abort rack=fd2`,
		Args:              oneArg("HOST or LEVEL=NAME"),
		Annotations:       map[string]string{offline: "yes"}, // with --dry-run; otherwise it is refused below
		ValidArgsFunction: a.complete(drainTargets),
	}
	f := c.Flags()
	f.SortFlags = false
	preflightFlag(c, &preflight)
	f.BoolVar(&primaries, "primaries", false, "also move the guests that serve there, without stopping them")
	f.BoolVar(&abort, "abort", false, "open the hosts again, and cancel the drain's plan")
	f.BoolVar(&running, "abort-running", false, "with --abort: also abort running migrations")
	a.runFlags(c)
	return a.runs(c, func(ctx context.Context, args []string) error {
		switch err := a.checkPreflight(c, preflight); {
		case err != nil:
			return err
		case abort && primaries:
			return usage(c, "--abort and --primaries: give one of them")
		case a.snapshot != "" && abort:
			return usage(c, "--from-dump: --abort needs a cluster, not a file")
		case a.snapshot != "" && primaries:
			return usage(c, "--from-dump: a file has no guests that could go")
		case running && !abort:
			return usage(c, "--abort-running goes with --abort")
		case a.snapshot != "" && !a.dry:
			return usage(c, "--from-dump: a file has no guests to move; add --dry-run")
		case abort:
			return a.operate(ctx, wire.Operation{Do: ledger.EntryUndrain, Target: args[0], Abort: running}, args[0]+" would take replicas again")
		}
		return a.drain(ctx, &workflow.Drain{Target: args[0], Reason: a.target.Reason}, primaries, preflight)
	})
}

func (a *app) drain(ctx context.Context, d *workflow.Drain, primaries, preflight bool) error {
	if a.snapshot == "" {
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		d.Runner = a.runner(cl)
	}
	if primaries {
		if err := d.Announce(ctx); err != nil {
			return err
		}
	}
	if a.dry {
		s, err := a.now(ctx)
		if err != nil {
			return err
		}
		request, _, err := workflow.DrainRequest(s, d.Target)
		if err != nil {
			return err
		}
		return a.dryRun(ctx, request, preflight, d.Serving)
	}
	if err := d.MayBegin(ctx); err != nil {
		return err
	}
	move := d.Secondaries
	if primaries {
		if err := a.ask(ctx, notDone, "Move them, and all replicas?"); err != nil {
			return err
		}
		move = d.Everything
	}
	if err := move(ctx); err != nil || d.Detach {
		return err
	}
	return d.CheckEmpty(ctx, primaries)
}
