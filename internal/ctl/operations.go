package ctl

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

func (a *app) operationsCommand() *cobra.Command {
	return a.setClusterAction(&cobra.Command{
		Use:   "operations",
		Short: "List the running and the recent operations",
		Long: `Lists the changes that the leader is working on, such as drains and switchovers, and the most recent
ones with their results. An operation continues if its command is killed or the leader changes.
"ftctl cancel ID" ends it. -o wide and -o json list the last 256 operations.`,
		Example: "  ftctl operations\n  ftctl cancel t-7f3a",
		Args:    noArgs,
	}, func(ctx context.Context, cl Cluster, _ []string) error {
		list, err := cl.Operations(ctx)
		if err != nil {
			return err
		}
		return a.Print(list, func(p *ui.Page) { p.Operations(list) })
	})
}

const cancelLong = `Cancels an operation or a plan. "ftctl operations" lists the operations, and "ftctl plan list" the
plans. Running migrations and copies finish, unless you add --abort-running, which aborts them and
leaves their guests where they are.

A cancelled operation begins no further step, and its plan or switchover is cancelled too. A drain
or a maintenance reopens the hosts that it has closed. Guests and replicas that have moved stay where
they are. Some steps cannot be stopped, such as a failover, or a rollback that has taken its undo
point. The command then says so, and asks before it ends the operation after that step.

Without ID, the command cancels the running plan, so that it starts no more moves. If the plan has
already ended, the command only prevents a follow-up plan. To plan the remaining moves again, run
"ftctl rebalance". With the ID of a plan, the command takes effect only if that plan is the running or
the most recent one. The operation to which the plan belongs ends with it, but a drained host stays
closed.

Without ID, the command also ends all drains, failbacks and requests to move guests. If no plan is
running, it cancels all switchovers. --switchover cancels only the switchover or the failback of one
guest. The guest stays where it is and runs at full speed, and its replica is resynced.`

// cancelCommand builds "ftctl cancel".
func (a *app) cancelCommand() *cobra.Command {
	o := wire.Operation{Do: ledger.EntryCancel}
	c := &cobra.Command{
		Use:     "cancel [ID]",
		Short:   "Cancel an operation, the running plan, or a switchover",
		Long:    cancelLong,
		Example: "  ftctl cancel\n  ftctl cancel t-7f3a\n  ftctl cancel --abort-running --reason \"the network is slow\"",
		Args:    maybeArg,
	}
	c.Flags().BoolVar(&o.Abort, "abort-running", false, "also abort running migrations")
	guest := c.Flags().String("switchover", "", "cancel the switchover of this `GUEST`, instead of a plan")
	a.changeFlags(c)
	return a.setAction(c, func(ctx context.Context, args []string) error {
		if c.Flags().Changed("switchover") {
			return a.cancelSwitchover(ctx, *guest, args)
		}
		if len(args) > 0 {
			cl, err := a.cluster()
			if err != nil {
				return err
			}
			if operation.IsID(args[0]) {
				return a.askingAgain(ctx, func() error { return a.cancelOperation(ctx, cl, args[0], o.Abort) })
			}
			if o.Target, err = planID(ctx, cl, args[0]); err != nil {
				return err
			}
		}
		return a.operate(ctx, o, "the plan would be cancelled")
	})
}

// cancelOperation cancels the operation whose ID begins with prefix.
func (a *app) cancelOperation(ctx context.Context, cl Cluster, prefix string, abort bool) error {
	list, err := cl.Operations(ctx)
	if err != nil {
		return err
	}
	found := slices.DeleteFunc(list.Operations, func(o wire.OperationStatus) bool { return !strings.HasPrefix(o.ID, prefix) })
	switch {
	case len(found) == 0:
		return exit.New(exit.Usage, fmt.Sprintf("there is no operation %q", prefix), "ftctl operations lists them")
	case len(found) > 1:
		return exit.New(exit.Usage, fmt.Sprintf("%q matches more than one operation", prefix), "ftctl operations lists them")
	}
	before := found[0]
	response := wire.OperationResponse{Changed: before.Ended.IsZero(), Target: before.ID}
	request := wire.OperationCancel{ID: before.ID, Abort: abort, By: a.o.By, Reason: a.target.Reason, Finishing: before.Finishing}
	if err := a.noteEffect("cancel " + before.ID + " during " + before.Finishing); err != nil {
		return err
	}
	finishes := ""
	if before.Finishing != "" {
		finishes = before.Finishing + " can no longer be stopped, and will finish"
	}
	if a.isDryRun && response.Changed {
		response.Text = fmt.Sprintf("operation %s (%s) would be cancelled", before.ID, before.Text)
		if finishes != "" {
			response.Text += ", but " + finishes
		}
		predicted, err := cl.CancelOperation(api.DryRun(ctx), request)
		if err != nil {
			return err
		}
		response.Note = strings.Join(predicted.Done, "\n")
		return a.Print(response, func(p *ui.Page) {
			p.OperationResponse(response)
			p.Linef(ui.DryRun)
		})
	}
	if finishes != "" {
		a.Warn("%s", finishes)
		if err := a.askToConfirm(ctx, nothingChanged, "End the operation after that step?"); err != nil {
			return err
		}
	}
	after, err := cl.CancelOperation(ctx, request)
	if err != nil {
		return err
	}
	switch after.State {
	case wire.OperationCancelled:
		response.Text = fmt.Sprintf("operation %s (%s) is cancelled", after.ID, after.Text)
	case wire.OperationDone, wire.OperationFailed:
		response.Changed = false
		response.Text = fmt.Sprintf("operation %s (%s) has already ended: %s", after.ID, after.Text, after.State)
	case wire.OperationWaiting, wire.OperationRunning, wire.OperationCancelling:
		response.Text = fmt.Sprintf("operation %s (%s) begins no further step, and ends when its work has ended", after.ID, after.Text)
	}
	if response.Changed {
		a.noteChange()
	}
	response.Note = strings.Join(after.Done, "\n")
	return a.Print(response, func(p *ui.Page) { p.OperationResponse(response) })
}
