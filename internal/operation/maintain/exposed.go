package maintain

import (
	"cmp"
	"context"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/replicas"
)

// This file is the step of a maintenance round that restores protection after a batch of hosts is back. Replicas that no other
// host could take went down with the batch, and their guests (Saved.Exposed) ran without them.

// pairsWithReplicaOn returns the pair names of the mirrored and COLO guests that have a secondary on one of the hosts. It does
// not require the state "protected", because a guest that has just been switched over may not have reached that state yet.
func pairsWithReplicaOn(s *overview.Status, hosts []ft.HostID) (names []string) {
	for i := range s.Pairs {
		if p := &s.Pairs[i]; summary.SetOf(p).On(hosts...) && p.Protection != nil && p.Protection.Unready == "" {
			names = append(names, p.Name)
		}
	}
	return names
}

// isRestored reports whether a guest has regained the protection that it lost while the batch was down. A guest with several
// replicas may have been short of one before, so it is enough that all its existing replicas are in sync and one of them is in
// the batch.
func isRestored(p *overview.PairStatus, batch []ft.HostID) bool {
	if set := summary.SetOf(p); set.Wanted > 1 {
		return !set.Short() || len(set.InSync()) == len(set.All) && set.On(batch...)
	}
	return len(p.Secondaries) > 0 && p.Protection != nil && p.Protection.State == ft.ProtectionProtected
}

// protectAgain waits until the guests whose replicas went down with the batch are protected again, because until then they cannot be
// moved off their own hosts. It requests a replica for each guest that is missing one. After the round's time limit it gives up
// without an error, and the round later stops at the host of the unprotected guest.
func (t *turn) protectAgain(ctx context.Context) error {
	r := t.Run
	t.protectingSince = cmp.Or(t.protectingSince, time.Now())
	var missing *overview.PairStatus
	isReady, err := t.await(ctx, t.waitTimeout()-time.Since(t.protectingSince), func() bool {
		byName := r.Status.PairsByName()
		r.Saved.Exposed = slices.DeleteFunc(r.Saved.Exposed, func(name string) bool {
			p := byName[name]
			return p == nil || p.Primary == nil || isRestored(p, t.batch)
		})
		for _, name := range r.Saved.Exposed {
			set := summary.SetOf(byName[name])
			isLeftToLeader := operation.RunningPlan(r.Status) != "" || slices.Contains(t.requested, name) || len(set.All) >= set.Wanted
			if !isLeftToLeader {
				missing = byName[name]
				return true
			}
		}
		return len(r.Saved.Exposed) == 0
	})
	if !isReady && err == nil {
		t.Log("not protected again: %s", phrase.SomeOf(r.Saved.Exposed))
	}
	if missing == nil || err != nil {
		return err
	}
	t.requested = append(t.requested, missing.Name)
	if set := summary.SetOf(missing); set.Wanted > 1 {
		t.Log("%s has %v, and is waiting for a resync", missing.Called(), set)
	} else {
		t.Log("%s is getting a new replica", missing.Called())
	}
	defer quieten(r, t.Log)()
	if err := replicas.AddSecondary(ctx, t.Leader, r, ft.ReplicaSpec{Pair: missing.Name}); err != nil {
		t.Log("%s", firstLine(err))
	}
	return errUnfinished
}
