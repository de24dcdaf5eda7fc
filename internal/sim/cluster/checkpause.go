package cluster

import (
	"time"

	"ftagent/internal/ft"
)

// These checks ensure that protection does not reduce availability: a healthy guest is never paused or restarted.

const (
	checkLinked Check = "11 nobody pauses while it reaches its secondary"
	checkKernel Check = "11 a host whose kernel answers is not failed over without a fence"
)

// linkedFor is how long a guest must have reached its secondary before its agent must know that.
const linkedFor = 4 * time.Second

// recordLinked records since when a primary has not needed a leader. That is the case while it is bound to its secondary and in
// lock-step, while all of its required replicas respond, or after it was allowed to run without a replica.
func (x *instance) recordLinked() {
	q, m := x.qemu(), x.dom.Metadata()
	linked := q != nil && x.at.up && m != nil && m.Role == ft.RolePrimary
	if linked && x.mirrored() {
		replicas, heard := q.RequiredReplicas()
		linked = heard && (replicas > 0 || x.agreed == m.Replication.Generation)
	} else if linked {
		linked = q.InLockStep() && m.Replication.State == ft.ProtectionProtected && x.agreed == m.Replication.Generation
	}
	switch {
	case !linked:
		x.linked = 0
	case x.linked == 0:
		x.linked = max(1, x.s.now)
	}
}

// checkNeeded checks that a primary that is about to be paused without a leader's request really depends on a leader.
func (s *Sim) checkNeeded(x *instance) {
	w := s.truth.ledger.FailoverRecord(x.d.g.protected.pair)
	x.recordLinked()
	if x.linked == 0 || w.FailoverInProgress() || w.Stale(x.at.name, x.metadata().Replication.Generation) || x.ownersDoing() || x.procs.started == x.qemu() {
		return
	}
	if f := w.Failover; f != nil && f.Ended.After(x.at.clock().Add(-linkedFor)) {
		return
	}
	if since := s.now - max(x.linked, x.at.ableSince); since > linkedFor {
		s.fail(checkLinked, "%s pauses %s, which has needed no leader for %v: %s", x.at.name, x.d.g.name, since, s.whereInstances(x.d.g))
	}
}

// answersFor is how long a host must have been reachable before no earlier probe can still report it as unreachable.
const answersFor = 8 * time.Second

// recordReach records since when each host has been up and connected to all other hosts that are up.
func (s *Sim) recordReach() {
	for _, h := range s.hosts {
		connected := h.up
		for _, o := range s.hosts {
			connected = connected && (!o.up || s.net.Link(h, o) && !s.net.Flawed(h, o))
		}
		switch {
		case !connected:
			h.connectedSince = 0
		case h.connectedSince == 0:
			h.connectedSince = max(1, s.now)
		}
	}
}

// checkFailover checks that a leader does not automatically fail over a mirrored guest whose host is reachable and not fenced.
func (s *Sim) checkFailover(l *lead, f *ft.Failover) {
	if inherited := f.Term != 0; inherited || f.By != "" || f.Planned || f.From == "" || s.truth.ledger.Controls.Fence(f.From) != nil {
		return
	}
	from, to := s.host(f.From), s.host(f.To)
	x := from.instance(f.UUID)
	if x == nil || !x.mirrored() || !x.serves() || !x.isGuest() || from.connectedSince == 0 {
		return
	}
	if since := s.now - max(from.connectedSince, l.a.ableSince); since > answersFor && s.now-l.a.ableAt < time.Second {
		s.fail(checkKernel, "%s fails %s over to %s: %s has answered for %v", l.a.name, f.Pair, to.name, from.name, since)
	}
}
