package selftest

import (
	"cmp"
	"context"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/disk"
	"ftagent/internal/operation/goals"
	"ftagent/internal/operation/move"
)

// This file has the steps of a round of the self-test, in the order in which they run (see round.steps). The test guest writes
// numbered blocks all the time, so that each step can check that no acknowledged write was lost. Each step returns a summary
// for its line of progress.

func (l *Latency) String() string {
	return fmt.Sprintf("a write takes %.2f ms, a commit %.2f ms", l.WriteMS, l.CommitMS)
}

// start creates the test guest, measures its latency without a replica, and makes it write continuously.
func (r *round) start(ctx context.Context) (_ string, err error) {
	if err := r.change(ctx, r.primaryHost, wire.SelftestCreate); err != nil {
		return "", err
	}
	if r.Figures.Unprotected, err = r.measure(ctx); err != nil {
		return "", err
	}
	return fmt.Sprintf("in pool %s; %v", r.Pool, r.Figures.Unprotected), r.command(ctx, wire.SelftestWrite)
}

// protect gives the guest its replica, and measures the latency again.
func (r *round) protect(ctx context.Context) (_ string, err error) {
	if err := r.beginProtection(ctx); err != nil {
		return "", err
	}
	if err := r.getReplica(ctx); err != nil {
		return "", err
	}
	if r.Figures.Protected, err = r.measure(ctx); err != nil {
		return "", err
	}
	return r.Figures.Protected.String(), nil
}

// verify compares the replica with the guest's disk.
func (r *round) verify(ctx context.Context) (string, error) {
	goal := &disk.Verify{Scope: r.scope()}
	if err := r.reach(ctx, goal); len(goal.Result) == 0 {
		return "", err
	}
	switch v := goal.Result[0].Verification; {
	case v.Differed():
		cause := fmt.Sprintf("the replica on %s is missing writes that it has acknowledged; %d bytes differed", r.standbyHost, v.DifferentBytes)
		return "", blame(r.standbyHost, &finding{code: codeData, cause: cause})
	case !v.Complete():
		return "", fmt.Errorf("the replica was not compared: %s", v.Error)
	}
	return "the replica is identical", nil
}

// switchOver switches the guest over to its other host, measures the pause, and checks the disk.
func (r *round) switchOver(ctx context.Context) (string, error) {
	pair, err := r.awaitProtected(ctx)
	if err != nil {
		return "", err
	}
	goal, err := move.SwitchToReplicas(overview.Status{}, []overview.PairStatus{pair})
	if err != nil {
		return "", err
	}
	d, err := r.measureDisturbance(ctx, func(ctx context.Context) error {
		if err := r.reach(ctx, goal); err != nil {
			return r.withRefusal(ctx, err)
		}
		r.primaryHost, r.standbyHost = r.standbyHost, r.primaryHost
		_, err := r.awaitProtected(ctx)
		return err
	})
	if err != nil {
		return "", err
	}
	pause := milliseconds(d.pause)
	wait := milliseconds(d.wait)
	r.Figures.SwitchPauseMS = larger(r.Figures.SwitchPauseMS, pause)
	r.Figures.SwitchWaitMS = larger(r.Figures.SwitchWaitMS, wait)
	return fmt.Sprintf("to %s; it paused for %.0f ms, and a write waited up to %.0f ms", r.primaryHost, pause, wait), r.checkDisk(ctx)
}

// larger returns the larger of figure and *known. known may be nil.
func larger(known *float64, figure float64) *float64 {
	return new(max(*cmp.Or(known, &figure), figure))
}

// withRefusal replaces the error of a failed switchover with a finding that has the host's refusal code. It returns err if the
// leader has no record of a failure.
func (r *round) withRefusal(ctx context.Context, err error) error {
	v, _ := r.cluster.FailoverStatus(ctx, r.name) // If the request fails, the error gets no code.
	if f := v.Record.Failover; f != nil && f.Phase == ft.FailoverFailed {
		return &finding{code: cmp.Or(f.Refused, codeUnknown), cause: f.Detail}
	}
	return err
}

// resize grows the guest's disk, makes the guest write a block at the new end, and checks the disk.
func (r *round) resize(ctx context.Context) (string, error) {
	goal := &disk.Resize{Scope: r.scope(), To: wire.Growth{Disk: "vda", Bytes: wire.SelftestGrownBytes}}
	if err := r.reach(ctx, goal); err != nil {
		return "", err
	}
	if _, err := r.awaitProtected(ctx); err != nil {
		return "", err
	}
	if err := r.command(ctx, wire.SelftestHalt); err != nil {
		return "", err
	}
	r.markedBlock = r.lastReading.Written
	if err := r.command(ctx, wire.SelftestMark); err != nil {
		return "", err
	}
	if err := r.command(ctx, wire.SelftestWrite); err != nil {
		return "", err
	}
	return fmt.Sprintf("from %d to %d MiB", wire.SelftestDiskBytes>>20, wire.SelftestGrownBytes>>20), r.checkDisk(ctx)
}

// loseReplica terminates the replica's process, measures how long the guest's writes wait, and has the replica resynced.
func (r *round) loseReplica(ctx context.Context) (string, error) {
	pair, err := r.awaitProtected(ctx)
	if err != nil {
		return "", err
	}
	d, err := r.measureDisturbance(ctx, func(ctx context.Context) error { return r.change(ctx, r.standbyHost, wire.SelftestEnd) })
	if err != nil {
		return "", err
	}
	r.Figures.LostReplicaMS = new(milliseconds(d.pause + d.wait))
	r.recordWait(d.pause + d.wait)
	if err := r.awaitLoss(ctx, pair.Protection.Generation); err != nil {
		return "", err
	}
	if err := r.getReplica(ctx); err != nil {
		return "", err
	}
	return fmt.Sprintf("a write waited for %.0f ms; the replica is resynced", *r.Figures.LostReplicaMS), r.checkDisk(ctx)
}

// failOver deletes the guest and its disk from its host, and forces a failover. Whatever the guest reads afterwards must
// therefore come from the replica. The guest stops writing first, so that the number of acknowledged writes is exact.
func (r *round) failOver(ctx context.Context) (string, error) {
	if err := r.command(ctx, wire.SelftestHalt); err != nil {
		return "", err
	}
	acknowledged := r.lastReading.Written
	if err := r.change(ctx, r.primaryHost, wire.SelftestDelete); err != nil {
		return "", err
	}
	if err := r.orderFailover(ctx, true); err != nil {
		return "", err
	}
	if _, err := r.verifyRebootOnStandby(ctx); err != nil {
		return "", err
	}
	if err := r.command(ctx, wire.SelftestWrite); err != nil {
		return "", err
	}
	return fmt.Sprintf("to %s, with all %d acknowledged writes", r.primaryHost, acknowledged), r.checkDisk(ctx)
}

func (r *round) scope() operation.Scope {
	return operation.Scope{Guests: []operation.Guest{{Name: r.name, Pair: r.name}}}
}

// reach takes the steps of a goal in this process, because the leader's operations do not see the guests of self-tests.
func (r *round) reach(ctx context.Context, goal operation.Goal) error {
	run := operation.Local(r.cluster.Status, operation.Running, ft.AuditInfo{By: r.o.By, Reason: reason}, operation.Discard)
	return run.Complete(ctx, goals.Planner(goal, r.cluster))
}
