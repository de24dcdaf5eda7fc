package operation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation/desired"
)

// This file has the part of ftctl apply that protects guests and changes their numbers of replicas.

// changeReplicas first lowers the numbers of replicas, which frees capacity. It then handles the other guests in batches, so that
// a guest's protection begins only shortly before its first copy.
func (a *Apply) changeReplicas(ctx context.Context) error {
	var shrinking, growing []desired.GuestStep
	for _, step := range a.Plan.Guests {
		switch {
		case !step.RequestsReplicas:
		case step.RemovesReplicas():
			shrinking = append(shrinking, step)
		default:
			growing = append(growing, step)
		}
	}
	if len(shrinking)+len(growing) == 0 {
		return nil
	}
	snapshot, err := a.Cluster.Snapshot(ctx)
	if err != nil {
		return err
	}
	for _, steps := range [][]desired.GuestStep{shrinking, growing} {
		for batch := range slices.Chunk(steps, max(1, snapshot.Policy.Limits.Cluster)) {
			if err := a.changeBatch(ctx, batch); err != nil {
				return err
			}
		}
	}
	return nil
}

// changeBatch requests the replicas of some guests. Unless Detach is set, it waits for them.
func (a *Apply) changeBatch(ctx context.Context, batch []desired.GuestStep) error {
	cleanupCtx, done := cleanupContext(ctx)
	defer done()
	stepOf := map[string]desired.GuestStep{}
	var specs []ft.ReplicaSpec
	stopErr := ctx.Err()
	for _, step := range batch {
		if stopErr != nil { // The guests that are already protected must still get their requests.
			break
		}
		pair, err := a.beginProtection(cleanupCtx, step)
		if err == nil {
			stepOf[pair] = step
			specs = append(specs, replicaSpec(step, pair))
		}
		stopErr = cmp.Or(a.recordFailure(ctx, step.Entry.Line, err), ctx.Err())
	}
	if len(specs) == 0 {
		return stopErr
	}
	w, err := a.requestReplicas(ctx, specs...)
	if IsPermanent(err) {
		for pair, step := range stepOf {
			a.undoProtection(cleanupCtx, step, pair)
		}
	}
	if err := cmp.Or(err, stopErr); err != nil {
		return err
	}
	if a.Detach {
		return a.awaitProtected(ctx, stepOf)
	}
	if err := w.watch(ctx); err != nil {
		return err
	}
	if w.lastAttempt != nil && w.lastAttempt.Run.Cancel != nil {
		return exit.New(exit.Failed, cancelledMessage(w.lastAttempt.Run), "run the command again to apply the rest of the file")
	}
	a.recordUnmet(cleanupCtx, w, stepOf)
	return nil
}

// recordUnmet records the guests that did not get their replicas. A guest for which no host was found stays as it was.
func (a *Apply) recordUnmet(ctx context.Context, w *requestWatch, stepOf map[string]desired.GuestStep) {
	for _, progress := range w.requests {
		if w.isMet(progress) {
			continue
		}
		pair, step := progress.Pair, stepOf[progress.Pair]
		why, remedy := w.whyUnmet(progress)
		a.Failed = append(a.Failed, desired.Problem{Line: step.Entry.Line, Text: fmt.Sprintf("%s did not get its replicas: %s", step.Entry.Name, why), Hint: remedy})
		hasNoReplica := w.placedOn[pair] == "" && len(w.sets[pair].All) == 0
		if progress.State == ft.RequestUnplaced && hasNoReplica {
			a.undoProtection(ctx, step, pair)
		}
	}
}

// beginProtection protects a guest unless it is protected already, and returns the name of its pair.
func (a *Apply) beginProtection(ctx context.Context, step desired.GuestStep) (string, error) {
	if step.Current.IsProtected() {
		return step.Current.Pair, nil
	}
	resp, err := retry(ctx, pollFast, pairChangeTimeout, transient, func() (wire.Protecting, error) { return a.Cluster.Protect(ctx, a.protectRequest(step)) })
	return resp.Pair, err
}

// undoProtection removes a pair that has no replica, if this command has created it.
func (a *Apply) undoProtection(ctx context.Context, step desired.GuestStep, pair string) {
	if !step.Current.IsProtected() {
		a.rollBack(ctx, pair, step.Current.Name)
	}
}

// awaitProtected waits, for at most pairChangeTimeout, until the hosts have reported the protection of the guests. Until then,
// their start orders cannot be set, and repeating the command would find differences.
func (a *Apply) awaitProtected(ctx context.Context, stepOf map[string]desired.GuestStep) error {
	for began := time.Now(); time.Since(began) < pairChangeTimeout; {
		current, err := a.configuration(ctx)
		if err != nil {
			return err
		}
		reported := slices.DeleteFunc(current.Guests, func(g wire.ConfiguredGuest) bool { return !stepOf[g.Pair].RequestsReplicas })
		if len(reported) == len(stepOf) {
			return nil
		}
		if err := clock.Sleep(ctx, pollFast); err != nil {
			return err
		}
	}
	return exit.New(exit.Unavailable, "the hosts have not reported the newly protected guests yet", "run the command again to apply the rest of the file")
}

// protectRequest returns the request that begins a guest's protection. It includes the priority, by which guests get capacity.
func (a *Apply) protectRequest(step desired.GuestStep) wire.ProtectRequest {
	start := wire.StartSpec{Priority: step.Start.Priority}
	return wire.ProtectRequest{Guest: step.Current.Name, Host: step.Current.Host, Kind: step.Kind, Start: start, Hosts: step.Hosts, By: a.By}
}

func replicaSpec(step desired.GuestStep, pair string) ft.ReplicaSpec {
	return ft.ReplicaSpec{Pair: pair, Count: step.Entry.Replicas.Value}
}
