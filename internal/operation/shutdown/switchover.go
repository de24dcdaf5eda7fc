package shutdown

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/move"
)

// This file has the steps for one guest. None of them fails, because the other guests must still move.

// switchover returns the step that makes one attempt to switch a guest over to its first secondary.
func (g *Leave) switchover(l Leader, p overview.PairStatus) operation.Step {
	guest, to := g.leavers[p.Name], operation.FirstReplica(p)
	return operation.Step{
		Name: fmt.Sprintf("the switchover of %s to %s", guest.Name, cmp.Or(to, "another host")), Guests: []operation.Guest{guest.Guest},
		Do: func(ctx context.Context, r *operation.Run) error {
			err := g.checkReady(ctx, l, r.Status, p)
			if err == nil {
				err = move.SwitchAtOnce(ctx, l, r, p)
			}
			switch {
			case err == nil:
				guest.hasLeft = true
				r.Done(guest.Guest, fmt.Sprintf("%s is running on %s", p.Called(), to))
			case r.IsEnding() || errors.Is(err, operation.ErrStopped) || ctx.Err() != nil:
				return err
			default:
				g.postponeOrGiveUp(r, p, err)
			}
			return nil
		},
	}
}

// checkReady returns an error if a guest cannot move to its first secondary now.
func (g *Leave) checkReady(ctx context.Context, l Leader, s overview.Status, p overview.PairStatus) error {
	// The snapshots come first, because waiting for a replica would be in vain.
	if err := cmp.Or((&move.Mover{LeaveSnapshots: g.LeaveSnapshots}).CheckSnapshots(ctx, l, p), move.MaySwitch(p)); err != nil {
		return err
	}
	if p.Protection.State != ft.ProtectionProtected {
		return fmt.Errorf("it is %v", p.Protection.State)
	}
	if to := operation.FirstReplica(p); operation.IsClosed(s, to) {
		return fmt.Errorf("%s accepts no guests: it is cordoned, drained or shutting down", to)
	}
	return nil
}

// postponeOrGiveUp decides whether the destination is tried again, after an attempt has failed with err.
func (g *Leave) postponeOrGiveUp(r *operation.Run, p overview.PairStatus, err error) {
	guest := g.leavers[p.Name]
	if len(guest.tried) == 0 {
		guest.whyStaying = fmt.Errorf("%s will shut down with %s: %w", guest.Name, g.Host, err)
	}
	hasWaited := guest.hasWaited()
	guest.isPostponed = guest.shouldWait(r.Status, p, err, g.timeLeft(&r.State))
	switch {
	case !guest.isPostponed:
		guest.tried = append(guest.tried, operation.FirstReplica(p))
		r.Say("%s was not moved: %v", p.Called(), err) // The host may stop waiting before the operation has a result.
	case !hasWaited:
		r.Say("waiting until %s can move: %v", p.Called(), err)
	}
}

// watchSwitchover returns the step that waits for a switchover that is in progress. If that fails, the guest gets an attempt of its own.
func watchSwitchover(l Leader, guest operation.Guest, view wire.FailoverView) operation.Step {
	return operation.Step{
		Name: "the end of the switchover of " + guest.Name, Kind: operation.UnderWay, Guests: []operation.Guest{guest},
		Do: func(ctx context.Context, r *operation.Run) error {
			ended, err := move.AwaitFailover(ctx, l, r, guest.Name, view)
			if err == nil {
				r.Done(guest, fmt.Sprintf("%s is running on %s", guest.Name, ended.Record.Failover.To))
			}
			if errors.Is(err, operation.ErrStopped) {
				return err
			}
			return nil
		},
	}
}

// withoutEnding returns a step whose failure lets the other guests move, and fails the operation only at its end.
func (g *Leave) withoutEnding(step operation.Step) operation.Step {
	onFailure := step.OnFailure
	step.OnFailure = func(r *operation.Run, err error) error {
		failure := fmt.Sprintf("%s has failed: %v", step.Name, onFailure(r, err))
		r.Warn("%s", failure) // The host may stop waiting before the operation has a result.
		g.failures = append(g.failures, failure)
		return nil
	}
	return step
}
