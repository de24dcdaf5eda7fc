package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/failback"
)

const failbackLong = `Returns guests to their preferred hosts without stopping them, for example after a host has been
repaired or drained. A guest's preferred host is the one on which you protected it, or to which you
last moved it with "ftctl switch". With --all HOST, only the guests that prefer HOST return.

Each guest moves as with "ftctl switch --to". If it has no replica on its preferred host, a replica is
moved there first. Old images on that host are reused, so that only the blocks that differ are sent.
A mirrored guest with local disks is protected throughout. A guest that is shut off stays off.

The guests move in start order, and as many at a time as policy.limits allows. The leader does the
work, so Ctrl-C only stops the progress display. To stop the failback, run "ftctl cancel". Guests whose
disks are all on shared storage move last, and not after Ctrl-C.

A guest's stale copy on its preferred host is overwritten. If that copy is not known to be safe to
delete, --all leaves the guest where it is. Name the guest to overwrite the copy. A copy that may hold
unique writes is set aside instead. If there is no space for that, first remove it with "ftctl discard".

If a guest that you have named cannot return, for example because it is paused or has snapshots, nothing
is moved, and the exit code is 5. With --all, the other guests return, and the exit code is 1, or 5 if
there are none.

To return guests automatically, set auto.failback.`

func (a *app) failbackCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "failback GUEST... | --all [HOST|LEVEL=NAME]",
		Short:   "Return guests to their preferred hosts without stopping them",
		Long:    failbackLong,
		Example: "  ftctl failback web\n  ftctl failback --all --dry-run\n  ftctl failback --all host-b --yes",
	}
	all := c.Flags().Bool("all", false, "return all guests, or all that prefer the given host or fault domain")
	c.Args = func(c *cobra.Command, args []string) error {
		switch {
		case *all && len(args) > 1:
			return usage(c, "--all takes at most one HOST or LEVEL=NAME")
		case !*all && len(args) == 0:
			return usage(c, "name a GUEST, or use --all")
		}
		return nil
	}
	c.ValidArgsFunction = a.completeArgs(pairNames)
	leaveSnapshotsFlag(c)
	a.changeFlags(c)
	return a.setOperationAction(c, func(ctx context.Context, cl Cluster, args []string) error { return a.failback(ctx, cl, args, *all) })
}

// failback implements "ftctl failback". It shows the leader's plan, and then requests exactly the failbacks that it has shown.
func (a *app) failback(ctx context.Context, cl Cluster, args []string, all bool) error {
	r, err := a.preview(ctx, cl)
	if err != nil {
		return err
	}
	request, err := failbackRequest(r.Status, args, all)
	if err != nil {
		return err
	}
	request.LeaveSnapshots = a.leavesSnapshots()
	var plan wire.FailbackPlan
	if err := r.Try(ctx, func() (err error) {
		plan, err = failback.Draft(ctx, cl, request)
		return err
	}); err != nil {
		return err
	}
	if len(plan.Staying) > 0 && !all {
		return exit.New(exit.Refused, failback.StaysText(plan.Staying[0]), "").WithReasons(plan.Staying[0].ReasonCodes...)
	}
	if len(plan.Moves)+len(plan.Staying) == 0 {
		return a.Result(plan, nothingToFailBack(args, all))
	}
	a.Show(func(p *ui.Page) { p.FailbackPlan(plan) })
	if len(plan.Moves) == 0 {
		return exit.New(exit.Refused, "no guest can return to its preferred host", "")
	}
	goal := failback.Of(r.Status, plan)
	goal.Named = !all
	p, err := a.propose(ctx, cl, r, goal)
	if err != nil {
		return err
	}
	if a.isDryRun {
		return a.Result(plan, "dry run: nothing was moved")
	}
	err = p.submit(ctx, nothingDone)
	if len(goal.Result.Moves)+len(goal.Result.Staying) < len(plan.Moves)+len(plan.Staying) { // The operation has ended early.
		return err
	}
	return cmp.Or(a.Result(goal.Result, ""), err)
}

// failbackRequest converts the arguments of "ftctl failback" to a request.
func failbackRequest(s overview.Status, args []string, all bool) (wire.FailbackRequest, error) {
	request := wire.FailbackRequest{All: all}
	if all {
		if len(args) > 0 {
			request.Target = args[0]
		}
		if slices.Contains(args, "") { // An unset shell variable must not select every guest.
			return request, exit.New(exit.Usage, "the HOST is empty", "omit it to return all guests")
		}
		return request, nil
	}
	pairs, err := operation.LookupPairs(s, args)
	if err != nil && len(args) == 1 && s.HostsByName()[ft.HostID(args[0])] != nil {
		return request, exit.New(exit.Usage, args[0]+" is a host, not a guest", "to return its guests, run ftctl failback --all "+args[0])
	}
	for _, p := range pairs {
		request.Pairs = append(request.Pairs, p.Name)
	}
	request.Overwrite = request.Pairs
	return request, err
}

// nothingToFailBack returns the message for a request whose guests are all on their preferred hosts.
func nothingToFailBack(args []string, all bool) string {
	switch {
	case all && len(args) > 0:
		return fmt.Sprintf("nothing to do: every guest that prefers %s is on its preferred host", args[0])
	case all:
		return "nothing to do: every guest is on its preferred host"
	case len(args) == 1:
		return fmt.Sprintf("nothing to do: %s is on its preferred host", args[0])
	}
	return "nothing to do: these guests are on their preferred hosts"
}
