package cluster

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/sim/qemusim"
)

// These checks cover the state machine in package ft. Each one compares the agents' behaviour with the rules of ft, and
// compares those rules with the independent answers in truestates.go.
const (
	checkTransition Check = "11 metadata change only as the table of transitions allows"
	checkStates     Check = "11 the states of the halves agree"
)

// checkWrite checks the transition when an agent replaces an instance's pair metadata. The agent validated it against the
// metadata that it had read, which may be stale; this check uses the metadata that is actually overwritten.
func (s *Sim) checkWrite(h *qemusim.Host, before, after *ft.PairMetadata) {
	if before == nil || after == nil { // a pair begins or ends
		return
	}
	if from, to := before.State(), after.State(); !after.Mechanism.CanBecome(from, to) {
		s.fail(checkTransition, "%s takes its half of %s (%v) from %v to %v", h.Name, after.Name, after.Mechanism, from, to)
	}
	if after.State() == ft.ReplicaOutdated && before.State() == ft.ReplicaInvalid {
		s.checkRestored(h, after.Name)
	}
	if err := checkNoFalseClaim(before, after); err != nil {
		s.fail(checkTransition, "%s rewrites its half of %s: %v", h.Name, after.Name, err)
	}
	s.checkStrayWrite(h, before, after)
	if before.Role == ft.RolePrimary && isReplica(after) {
		s.script.reaches(momentHandOver)
	}
	if isReplica(after) && !isReplica(before) && s.now > 0 {
		s.script.reaches(momentInSync)
	}
}

// checkAgreement checks, once the cluster has settled, each guest that the leader reports as protected. According to the true
// ledger, metadata and QEMU state, exactly one instance must be Protected, and a secondary that it names must be able to take
// over.
func (s *Sim) checkAgreement(l *lead) {
	v := l.View()
	s.checkCapacityToStart(l, &v)
	for _, pair := range v.Protected {
		if pair.Protection.State != ft.ProtectionProtected {
			continue
		}
		g, record := s.guest(pair.UUID), s.truth.ledger.FailoverRecord(pair.Pair)
		if err := s.checkTrulyProtected(g); err != nil {
			s.fail(checkStates, "%s is called protected, but %v: %s", pair.Pair, err, s.whereInstances(g))
		}
		var protected [][]int // for each Protected instance, the generations of its current replicas
		var targets []int
		for _, x := range s.instances(g) {
			m, health := x.metadata(), &ft.ReplicationHealth{Mode: x.mode(), Protection: ft.ProtectionUnprotected}
			if x.inSync() {
				health.Protection = ft.ProtectionProtected
			}
			switch state := ft.StateOf(s.ruling(record, x.at.name, m), *m, ft.Observation{Host: x.at.name, Guest: x.d.state, Health: health}); {
			case state == ft.Protected:
				protected = append(protected, m.Replication.Replicas().Current().Generations())
			case state.CanTakeOver():
				targets = append(targets, m.Replication.Generation)
			}
		}
		if len(protected) != 1 || !slices.ContainsFunc(protected[0], func(g int) bool { return slices.Contains(targets, g) }) {
			s.fail(checkStates, "%s is Protected in generations %v, and those that can take over are %v: %s", pair.Pair, protected, targets, s.whereInstances(g))
		}
	}
}

// ruling returns the true ledger's ruling on an instance, assuming that the instance's host has reported it. No failover begins
// before that report.
func (s *Sim) ruling(w ft.FailoverRecord, at ft.HostID, m *ft.PairMetadata) ft.Ruling {
	generation := m.Replication.Generation
	report := ownership.Sighting{Host: at, Role: m.Role, Generation: generation, InSync: m.Role == ft.RoleSecondary}
	if m.Mechanism.Has(ft.DiskReplica) {
		report.Source = m.Replication.Peer.Host
	}
	if peer := m.Replication.Peer.Host; s.countsOn(peer, w.UUID, at, generation) {
		report.NamedBy = peer
	}
	g := s.truth.ledger.Guest(w.UUID, w.Pair, []ownership.Sighting{report})
	if m.Role == ft.RolePrimary {
		return ft.Ruling{Record: w, Stale: g.Superseded(at, generation)}
	}
	return ft.Ruling{Record: w, Stale: g.MayTakeOver(at, generation) != nil}
}

// countsOn reports whether the guest's primary on one host names the replica of a generation on another host as current.
func (s *Sim) countsOn(primaryHost ft.HostID, uuid string, at ft.HostID, generation int) bool {
	return slices.ContainsFunc(s.hosts, func(h *host) bool {
		if h.name != primaryHost || h.instance(uuid) == nil {
			return false
		}
		m := h.instance(uuid).dom.Metadata()
		return m != nil && m.Role == ft.RolePrimary && m.Replication.Replicas().Current().On(at).Generation == generation
	})
}

// checkRestored checks the disks of a replica whose metadata claim its earlier state again.
func (s *Sim) checkRestored(h *qemusim.Host, pair string) {
	for _, x := range s.host(h.Name).mirroredInstances() {
		if x.metadata().Name == pair && x.dom.IsMixed() {
			s.fail(checkTransition, "%s claims an earlier state of %s, but its disks are a mixture", h.Name, pair)
		}
	}
}
