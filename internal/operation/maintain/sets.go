package maintain

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

// This file handles guests with several replicas (a "set") during a round of ftctl maintain, in which one batch of hosts after
// another is down. These guests keep all of their replicas in place. A switchover only changes which of a guest's hosts runs
// it, so the guest stays protected if two of its hosts are outside the batch.

// setsOn returns the running guests that are configured for several replicas, and that run or have a replica on one of the
// hosts.
func setsOn(s *overview.Status, hosts []ft.HostID) (all []*overview.PairStatus) {
	for i := range s.Pairs {
		if p := &s.Pairs[i]; summary.HasReplicaCount(p) && p.Protection.Wanted > 1 && usesHosts(p, hosts) {
			all = append(all, p)
		}
	}
	return all
}

// usesHosts reports whether a guest is running, and the guest or one of its replicas is on one of the hosts. p may be nil.
func usesHosts(p *overview.PairStatus, hosts []ft.HostID) bool {
	if p == nil || p.Primary == nil {
		return false
	}
	return operation.IsOn(p.Primary, hosts) || summary.SetOf(p).On(hosts...)
}

// unprotectedWithout returns the names of the guests with several replicas that would be unprotected without the hosts, because
// fewer than two other hosts have their current data.
func unprotectedWithout(s *overview.Status, hosts []ft.HostID) (names []string) {
	for _, p := range setsOn(s, hosts) {
		// InSync lists the replicas that are in sync, except those on the given hosts.
		if inSyncElsewhere := len(summary.SetOf(p).InSync(hosts...)); inSyncElsewhere == 0 || inSyncElsewhere == 1 && operation.IsOn(p.Primary, hosts) {
			names = append(names, p.Called())
		}
	}
	return names
}

// split divides the batch into single hosts if a guest would be unprotected without all of them. This happens when the guest has
// gained a replica there since the round began.
func (t *turn) split(ctx context.Context) error {
	names := unprotectedWithout(&t.Run.Status, t.batch)
	if len(t.batch) == 1 || names == nil {
		return nil
	}
	t.Log("%s: one at a time, to keep %s protected", phrase.SomeHosts(t.batch), phrase.SomeOf(names))
	return t.rearrange(ctx, slices.Concat(slices.Collect(slices.Chunk(t.batch, 1)), t.State.Batches[t.State.Done+1:]))
}

// awaitDispensable waits until every guest with several replicas would stay protected without the batch.
func (t *turn) awaitDispensable(ctx context.Context) error {
	err := t.awaitReplicas(ctx, func(s *overview.Status) []string { return unprotectedWithout(s, t.batch) })
	t.sets = setsOn(new(t.Run.Status), t.batch)
	return err
}

// awaitCaughtUp is awaitDispensable after the switchovers. Right after a switchover only the replica on the old host is in sync. The
// status shows this with a delay, so a guest also counts as not ready, for a while, until the status shows the switchover's result.
func (t *turn) awaitCaughtUp(ctx context.Context) error {
	began := time.Now()
	return t.awaitReplicas(ctx, func(s *overview.Status) []string {
		names, byName := unprotectedWithout(s, t.batch), s.PairsByName()
		for _, before := range t.sets {
			p := byName[before.Name]
			if p == nil || time.Since(began) >= operation.PairChangeTimeout {
				continue
			}
			if p.Primary == nil || len(p.Secondaries) == 0 || operation.IsOn(p.Primary, t.batch) {
				names = append(names, p.Called())
			}
		}
		return slices.Compact(phrase.InOrder(names))
	})
}

// awaitReplicas waits until notReady, which names the guests with too few replicas in sync outside the batch, returns no names.
func (t *turn) awaitReplicas(ctx context.Context, notReady func(*overview.Status) []string) error {
	return t.awaitNoProblem(ctx, "after %v: %s", 0, func(s *overview.Status) string {
		if names := notReady(s); len(names) > 0 {
			return fmt.Sprintf("too few replicas of %s are in sync on other hosts", phrase.SomeOf(names))
		}
		return ""
	})
}
