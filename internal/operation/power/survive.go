package power

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

// surviveTimeout limits how long Survive retries failovers that the leader refuses. It is longer than a new leader needs to
// confirm that a host is lost.
const surviveTimeout = 30 * time.Second

// Survive handles the loss of one of two hosts, in the caller's process. It fails over every pair that has its secondary on survivor, and
// waits until the guests run there. It never forces a failover. It returns the pairs that were not failed over, each with the reason in
// SkipReason. read returns the status.
func Survive(ctx context.Context, l Leader, read func(context.Context) (overview.Status, error), survivor, lost ft.HostID) (left []Takeover, _ error) {
	author := ft.AuditInfo{Reason: string(lost) + " is off"}
	var readErr error
	waiter := operation.Local(func(ctx context.Context) (s overview.Status, _ error) {
		s, readErr = read(ctx)
		return s, nil
	}, operation.Running, author, operation.Discard)
	_, err := waiter.Await(ctx, surviveTimeout, func() bool {
		if readErr != nil {
			return !operation.IsTransient(readErr)
		}
		if !waiter.Status.Settled {
			return false
		}
		goal := failoverTo(waiter.Status, survivor, lost)
		plan := func(ctx context.Context, s *operation.State) (operation.Effect, error) { return goal.Plan(ctx, l, s) }
		err := operation.Local(read, operation.Running, author, operation.Discard).Complete(ctx, plan)
		if len(goal.Result.All) < len(goal.Guests) { // The run has failed before it had a result for each guest.
			readErr = err
			return false
		}
		left = slices.DeleteFunc(goal.Result.All, func(t Takeover) bool { return t.SkipReason == "" })
		return len(left) == 0
	})
	if err != nil {
		return left, err
	}
	return left, readErr
}

// failoverTo returns the goal for the pairs that have a replica on survivor, and whose primary is missing or on lost.
func failoverTo(s overview.Status, survivor, lost ft.HostID) *Failover {
	var pairs []overview.PairStatus
	for _, p := range s.Pairs {
		if summary.SetOf(&p).On(survivor) && (p.Primary == nil || p.Primary.Host == lost) {
			pairs = append(pairs, p)
		}
	}
	return &Failover{Scope: operation.ScopeOfPairs(s, pairs...), From: make([]ft.HostID, len(pairs)), Several: true}
}
