package cluster

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// This file has the additional checks for guests with several replicas. The data checks in checkwrites.go apply to each
// replica.

const (
	countCommitted = "(takeovers committed)"
	countNext      = "(targets given up before their commit)"
	countWhole     = "(guests that end with all of several replicas)"
)

// protectors returns the replicas that a guest writes to, and from which it could be started without a loss.
func (x *instance) protectors() []*instance {
	return slices.DeleteFunc(x.replicas(), func(o *instance) bool {
		return !o.at.up || !o.mayTakeOverFrom(x) || o.lacks() || o.metadata().Replication.Uncompared
	})
}

// protectors returns the replicas that protect the guest's serving instance, or nil if no instance serves.
func (s *Sim) protectors(g *guest) []*instance {
	for _, x := range s.instances(g) {
		if x.serves() {
			return x.protectors()
		}
	}
	return nil
}

// isSiblingOf reports whether x was one of the guest's other replicas when p took over, and could still take over itself.
func (x *instance) isSiblingOf(p *instance) bool {
	m, w := x.metadata(), x.s.truth.ledger.FailoverRecord(x.d.g.protected.pair)
	f := w.Failover
	if f == nil || f.ReplicaGeneration == 0 || f.To != p.at.name || !isReplica(m) {
		return false
	}
	r := m.Replication
	return r.Peer.Host == f.From && r.Generation <= f.Generation && !r.Outdated && !w.Outdated(r.Generation) && !x.selfOutdated()
}

// isHeld reports whether the instance was started paused for a failover and has not run since.
func (x *instance) isHeld() bool { return x.held > 0 && x.held == x.metadata().Replication.Generation }

// checkDropped is called when an agent lets a guest run. If the guest was started paused for a failover, it checks that the
// failover was not abandoned.
func (s *Sim) checkDropped(x *instance) {
	if !x.isHeld() {
		return
	}
	w := s.truth.ledger.FailoverRecord(x.d.g.protected.pair)
	if f := w.Failover; w.Host != x.at.name && (f.To != x.at.name || f.Generation != x.held || !w.FailoverInProgress()) && !x.at.forsaken {
		s.fail(checkStale, "%s runs on %s, whose failover was given up", x.d.g.name, x.at.name)
	}
	s.trace.add("%s: %s runs, generation %d", x.at.name, x.d.g.name, x.held)
	x.held, x.incarnation = 0, s.nextIncarnation(x)
}

// rejoins reports whether a move only brings back a replica that a takeover has outdated. That needs no settled view.
func rejoins(v *ft.View, m ft.Move) bool {
	p, to := ft.PairByName(v.Snapshot.Pairs, m.Pair), v.Host(m.To)
	if !v.Majority || m.Kind != ft.KindProtect || p == nil || p.Replicas == 0 || p.Primary == nil || to == nil || !to.Fresh {
		return false
	}
	g := to.Guest(p.Primary.UUID)
	return g != nil && isReplica(g.Pair) && g.Pair.Replication.Peer.Host != p.Primary.Host
}

// resizesAgain reports whether the next plan continues to change a guest's number of replicas. Each plan changes the number by
// only one.
func resizesAgain(first, next ft.Plan) bool {
	return slices.ContainsFunc(next.Moves, func(m ft.Move) bool {
		return (m.Kind == ft.KindProtect || m.Kind == ft.KindShrink) && slices.ContainsFunc(first.Moves, func(o ft.Move) bool { return o.Pair == m.Pair && o.Kind == m.Kind })
	})
}

// runsEarly reports whether its owner has made a guest run on the target of a takeover that is not committed.
func (x *instance) runsEarly() bool {
	f := x.s.truth.ledger.FailoverRecord(x.d.g.protected.pair).Failover
	return f != nil && f.AwaitsCommit() && f.To == x.at.name && f.Phase != ft.FailoverDone && x.ownersDoing()
}

// mayShare reports whether an order may put a replica into its guest's fault domain: another one is outside, or is still to be made.
func (s *Sim) mayShare(o ft.Order, own ft.Domain) bool {
	others := o.Pair.SecondariesNotOn(o.Move.From)
	return o.Move.From == "" && len(others)+1 < o.Pair.Replicas ||
		slices.ContainsFunc(others, func(h ft.Instance) bool { return s.host(h.Host).labelsNow().Domain(h.Host, o.Level) != own })
}

// miscountedYet describes the protected guests that have too many replicas, or too few although a host could take one.
func (s *Sim) miscountedYet(v *ft.View) (why []string) {
	for _, c := range v.Protected {
		g, want := s.guest(c.UUID), s.truth.ledger.FailoverRecord(c.Pair).Replicas
		has := len(s.protectors(g))
		if want == 0 || has == want || c.Protection.State != ft.ProtectionProtected {
			continue
		}
		plan, _ := planner.Plan(v.Snapshot, planner.Options{Protect: planner.ProtectOptions{Only: true}}) // checkPlan finds an error
		seen := len(ft.PairByName(v.Snapshot.Pairs, c.Pair).Secondaries)
		if s.repaired || has > want || has != seen || slices.ContainsFunc(plan.Moves, func(m ft.Move) bool { return m.Pair == c.Pair }) {
			why = append(why, fmt.Sprintf("%s has %d of %d replicas, and the leader sees %d: %s", g.name, has, want, seen, s.whereInstances(g)))
		}
	}
	return why
}

// checkSet checks, once the cluster has settled, that each replica that the status reports as in sync really protects the
// guest.
func (s *Sim) checkSet(g *guest, reported ft.PairProtection) {
	all := s.protectors(g)
	for _, r := range reported.Replicas {
		if r.InSync && !slices.Contains(all, s.host(r.Host).instance(g.uuid)) {
			s.fail(checkPromised, "the replica of %s on %s counts as in sync: %s", g.name, r.Host, s.whereInstances(g))
		}
	}
}
