package ctl

import (
	"context"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/snapshot"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/planner"
)

const explainLong = `Explains what is wrong with a guest's placement, what the plan for the cluster does about it, and
why. A table lists every host, with either its rank as a candidate for the replica or the first
reason that excludes it, including the relevant numbers.

The plan is the one that "ftctl rebalance --dry-run" shows with the same flags. Nothing is moved. In
a large cluster, the table is shortened; -o wide shows every host.`

func (a *app) explainCommand() *cobra.Command {
	var flags planFlags
	c := &cobra.Command{
		Use:     "explain GUEST",
		Short:   "Explain what a plan does with a guest's replica, and why",
		Long:    explainLong,
		Example: "  ftctl explain vm-1\n  ftctl explain vm-1 --drain rack=fd2 -o wide\n  ftctl explain vm-1 --from-dump now.json -o json",
		Args:    oneArg("the guest's name"),

		ValidArgsFunction: a.completeArgs(pairNames),
		Annotations:       map[string]string{supportsDump: "yes"},
	}
	c.Flags().SortFlags = false
	flags.add(c)
	c.Flags().BoolVar(&a.useExitCode, "exit-code", false, "exit with 3 if the guest has a problem that the plan does not solve")
	return a.setAction(c, func(ctx context.Context, args []string) error {
		request, err := flags.request(c)
		if err != nil {
			return err
		}
		s, err := a.currentSnapshot(ctx)
		if err != nil {
			return err
		}
		o, err := planner.OptionsOf(s.Policy, request)
		if err != nil {
			return exit.New(exit.Usage, err.Error(), "")
		}
		dump := snapshot.Dump{Snapshot: s}
		if a.dump != nil { // The file may also list the guests that are in no pair.
			dump = *a.dump
		}
		pair, err := operation.LookupPair(statusOfDump(dump), args[0])
		if err != nil {
			return err
		}
		e, err := planner.Explain(s, pair.Name, o)
		if err != nil {
			return exit.New(exit.Usage, err.Error(), "")
		}
		return a.printAnswer(e, e.Problem != nil, func(p *ui.Page) { a.showExplanation(ctx, p, &e, pair) })
	})
}

// showExplanation prints the planner's explanation. It adds two facts that the planner's snapshot does not contain: whether the
// cluster is paused, and whether the guest was deliberately shut off.
func (a *app) showExplanation(ctx context.Context, p *ui.Page, e *planner.Explanation, pair *overview.PairStatus) {
	if a.dumpFile == "" {
		s, _ := a.status(ctx) // The explanation is still valid without the status.
		if current := operation.PairOf(s, pair.Name); current != nil && current.Stopped == overview.ServiceOff && e.Primary == nil {
			p.Linef("%s is shut off, so no plan will move its %s until the guest is started", current.Called(), phrase.Secondary(current.Mechanism))
			return
		}
		p.Paused(operation.PauseOf(s))
	}
	p.Explanation(e, pair.Mechanism)
}

func (a *app) preflightCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "preflight GUEST HOST",
		Short: "Check whether a guest's replica could move to a host",
		Long: `Checks whether a guest's replica could move to HOST, without moving anything. Both hosts run all the
checks of a real move: fault domains, the guest, its name and UUID, free capacity and huge pages,
versions, machine type, CPU model, disks, networks, host devices and ports. If the guest has several
replicas, the command checks the one in the fault domain of HOST, or else the last one.

The result of each check is ok, warning (unknown, or worth reviewing) or fails. Each check also has
a code for scripts. The exit code is 5 if a check fails.`,
		Example: "  ftctl preflight vm-1 host-c\n  ftctl preflight vm-1 host-c -o json | jq '.checks[] | select(.result == \"fails\")'",
		Args: func(c *cobra.Command, args []string) error {
			switch {
			case len(args) < 2:
				return usage(c, "%q: want the guest's name and the host's", c.CommandPath())
			case len(args) > 2:
				return usage(c, "%q takes two arguments: %q is unexpected", c.CommandPath(), args[2])
			}
			return nil
		},
	}
	return a.setClusterAction(c, func(ctx context.Context, cl Cluster, args []string) error {
		pair, err := fetchPair(ctx, cl, args[0])
		if err != nil {
			return err
		}
		f, err := cl.Preflight(ctx, wire.PreflightRequest{Pair: pair.Name, To: ft.HostID(args[1])})
		if err != nil {
			return err
		}
		if err := a.Print(f, func(p *ui.Page) { p.Preflight(&f) }); err != nil {
			return err
		}
		if f.Fails() {
			return exit.Silent(exit.Refused)
		}
		return nil
	})
}
