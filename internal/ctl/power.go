package ctl

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/power"
)

const startLong = `Starts a mirrored guest on the host that has its newest data, regardless of where it last ran. Its
replica is reconnected automatically.

If that host is lost, the guest is started from its replica, with the same checks as "ftctl failover".
For a guest that was deliberately stopped, this requires --force. First make sure that the host is
powered off.

If that host is alive but cannot start the guest, a replica takes over. If automatic failover is off,
the error message shows the command for the failover.

A guest that does not fit into its host's memory limit is refused, unless it has crashed, or you use
--overcommit or --all. A start may use the memory that is reserved for failovers. The command then
names the guests that will be degraded.

Several guests are started in their start order (see --priority and --after in "ftctl protect"). --all
starts exactly the guests that "ftctl stop --all" has stopped. It waits up to a minute for a guest
that is still shutting down.`

func (a *app) startCommand() *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use:     "start GUEST...|--all",
		Short:   "Start a mirrored guest on the host that has its newest data",
		Long:    startLong,
		Example: "  ftctl start web db\n  ftctl start --all\n  ftctl start web --force --reason 'host-a is off'",
		Args:    guestsOrAll(&all),

		ValidArgsFunction: a.completeArgs(pairNames),
	}
	force := c.Flags().Bool("force", false, "if its host is lost: override some refusals, as in ftctl failover")
	outdated := c.Flags().Bool("outdated", false, "if its host is lost: accept a replica that is missing writes, or changes to the guest's definition")
	overcommit := c.Flags().Bool("overcommit", false, "start the guest even if that takes its host beyond the memory limit")
	c.Flags().BoolVar(&all, "all", false, "start the guests that were stopped by ftctl stop --all")
	return a.setOperationAction(a.changeFlags(c), func(ctx context.Context, cl Cluster, args []string) error {
		// The guests of --all have run together before.
		goal := &power.Power{Do: wire.PowerStart, Overcommit: *overcommit || all, Wait: power.StartTimeout}
		if len(args) != 1 && (*force || *outdated) {
			return usage(c, "--force and --outdated apply to a single guest")
		}
		r, err := a.preview(ctx, cl)
		if err != nil {
			return err
		}
		if err = a.power(ctx, cl, r, args, goal); goal.Several || ft.CauseOf(err) != ft.CauseNoPrimaryHost {
			return err
		}
		a.Say("%v, so only a failover can start it.", err)
		return a.failover(ctx, cl, r, goal.Scope, wire.FailoverRequest{Force: *force, Outdated: *outdated})
	})
}

const shutDownLong = `Asks a mirrored guest to shut down, like "virsh shutdown" on its host, and waits until the guest is
off. The guest keeps its replica, raises no alarm, and is not failed over.

--force powers the guest off immediately, like "virsh destroy". The guest loses any data that it has
not written to its disks.

Several guests are stopped in the reverse of their start order, and guests without a start order are
stopped together. A guest that does not stop delays the next ones by at most --wait. --all stops every
mirrored guest, and the cluster remembers these guests for "ftctl start --all".`

func (a *app) stopCommand() *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use:     "stop GUEST...|--all",
		Short:   "Shut a mirrored guest down, wherever it runs",
		Long:    shutDownLong,
		Example: "  ftctl stop web db\n  ftctl stop --all --wait 2m --yes\n  ftctl stop web --force --yes",
		Args:    guestsOrAll(&all),

		ValidArgsFunction: a.completeArgs(pairNames),
	}
	force := c.Flags().Bool("force", false, "power the guest off without a shutdown")
	timeout := c.Flags().Duration("wait", power.StopTimeout, "exit with 1 if the guest is still running after this `TIME`")
	c.Flags().BoolVar(&all, "all", false, "stop all mirrored guests")
	return a.setOperationAction(a.changeFlags(c), func(ctx context.Context, cl Cluster, args []string) error {
		if *timeout < time.Second {
			return usage(c, "--wait %v: want 1s or more", *timeout)
		}
		goal := &power.Power{Do: wire.PowerShutdown, Wait: *timeout}
		if *force {
			goal.Do = wire.PowerDestroy
		}
		r, err := a.preview(ctx, cl)
		if err != nil {
			return err
		}
		return a.power(ctx, cl, r, args, goal)
	})
}

const rebootLong = `Asks a mirrored guest to reboot, like "virsh reboot" on its host. The guest stays on that host, and
stays protected. The command does not wait for the reboot, and the guest may ignore the request. If a
guest hangs, use "ftctl stop --force" and then "ftctl start".`

func (a *app) rebootCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "reboot GUEST", Short: "Reboot a mirrored guest, wherever it runs", Long: rebootLong,
		Example: "  ftctl reboot web", Args: oneArg("GUEST"), ValidArgsFunction: a.completeArgs(pairNames),
	}
	return a.setOperationAction(a.changeFlags(c), func(ctx context.Context, cl Cluster, args []string) error {
		r, err := a.preview(ctx, cl)
		if err != nil {
			return err
		}
		return a.power(ctx, cl, r, args, &power.Power{Do: wire.PowerReboot})
	})
}

// power starts, stops or reboots the named guests. It sets the scope of the goal.
func (a *app) power(ctx context.Context, cl Cluster, r *operation.Run, names []string, goal *power.Power) error {
	if len(names) != 1 {
		return a.powerMany(ctx, cl, r, names, goal)
	}
	pair, err := operation.LookupPair(r.Status, names[0])
	if err != nil {
		return err
	}
	if goal.Do == wire.PowerStart {
		power.WarnOfRecoveryInstance(a.Warn, r.Status, pair.Name)
	}
	goal.Scope = operation.ScopeOfPairs(r.Status, *pair).ByName()
	p, err := a.propose(ctx, cl, r, goal)
	if err != nil {
		return err
	}
	// The plan has no result if the guest is in the middle of an equal operation.
	response := wire.PowerResponse{Pair: pair.Name, Host: operation.GuestOf(r.Status, pair.Name).Host, Changed: true}
	if !a.isDryRun {
		err = p.submit(ctx, nothingDone)
	}
	if len(goal.Result.Guests) > 0 {
		response = goal.Result.Guests[0]
	}
	switch {
	case err != nil:
		return err
	case a.isDryRun:
		return a.printDryRun(response, "%s", goal.DescribeExpected(pair.Called(), response))
	}
	return a.Result(response, goal.Describe(pair.Called(), response))
}
