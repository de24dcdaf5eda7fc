package cluster

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

// A mirrored guest has one history of writes. qemusim says which of them each disk has, and these checks look at nothing else that a
// fault could change: not at clocks, and not at whether an agent could act.

const (
	checkLacks   Check = "12 no guest runs from disks that lack an acknowledged write"
	checkWriters Check = "12 never two writers"
	checkLeft    Check = "12 no write is acknowledged without a replica that may be started"
)

// history is the last write that a guest was told is complete.
type history struct {
	last qemusim.Content
	by   *qemusim.QEMU
	on   *host
	// unsafe is why that write is not guaranteed; empty: it is.
	unsafe string
	// strays are processes whose writes do not count: a person has started them from old disks, or has given their writes up.
	strays map[*qemusim.QEMU]bool
}

// lacks reports whether the disks of a mirrored half lack an acknowledged write.
func (x *half) lacks() bool {
	return len(x.dom.Definition().Disks) > 0 && x.dom.Content() != x.d.g.protected.written.last
}

// acknowledged is called when a guest is told that a write is complete, which has changed its disks from was to is.
func (s *Sim) acknowledged(q *qemusim.QEMU, was, is qemusim.Content) {
	x := s.halfOf(q)
	h := &x.d.g.protected.written
	if h.by != nil && !s.continues(x, was) {
		return
	}
	h.last, h.by, h.on, h.unsafe = is, q, x.at, ""
	switch {
	case x.unannounced():
		h.unsafe = "a person had started the guest with virsh, and no leader knew"
	case x.failsOpen():
		h.unsafe = "the guest still waited for its relay"
	}
	for _, o := range s.halves(x.d.g) {
		if o != x && h.unsafe == "" && o.lacks() && o.mayTakeOverFrom(x) {
			s.fail(checkLeft, "%s writes on %s without its replica on %s: %s", x.d.g.name, x.at.name, o.at.name, s.whereHalves(x.d.g))
		}
	}
}

// continues checks a process that runs, or writes, from disks with this content. It reports whether that process has the guest's history.
func (s *Sim) continues(x *half, from qemusim.Content) bool {
	q, h, w := x.qemu(), &x.d.g.protected.written, s.truth.ledger.ServeRecord(x.d.g.protected.pair)
	named := w.Host == x.at.name && !w.Failing()
	switch {
	case from == h.last:
		return true
	case (h.strays[q] || h.strays[from.By()]) && (!named || x.ownersDoing()):
		h.strays[q] = true
		return false
	case h.strays[q], h.strays[from.By()]:
		s.fig.count("(a guest went on from disks that a person had chosen)")
	case x.procs.started == q && h.by != q && from.By() != q:
		h.strays[q] = true
		return false
	case from == x.changed && from != qemusim.Content{}:
		s.fig.count("(a guest went on from images that somebody had changed)")
	case h.unsafe != "":
		s.fig.count("(writes lost: " + h.unsafe + ")")
	case x.failsOpen() && from.By() == q:
		h.strays[q] = true
		return false
	case h.on.forsaken:
		s.fig.count("(an operator gave up the host with the last writes)")
	case x.insisted():
		s.fig.count("(an operator insisted on a replica that lacks a write)")
	case s.resumedReplica(x.d.g, h.by):
		s.fig.count("(writes lost: the owner had resumed the target of a switchover, and ended it)")
	case from.By() == q:
		s.fail(checkWriters, "%s writes on %s, after it has written on %s: %s", x.d.g.name, x.at.name, h.on.name, s.whereHalves(x.d.g))
	default:
		s.fail(checkLacks, "%s runs on %s, whose disks lack what it has written on %s: %s", x.d.g.name, x.at.name, h.on.name, s.whereHalves(x.d.g))
	}
	delete(h.strays, q)
	h.strays[h.by] = true
	h.last, h.by, h.on, h.unsafe = from, q, x.at, ""
	return true
}

// resumedReplica reports whether a process has run only by its owner's virsh resume, and has ended before it became the primary.
func (s *Sim) resumedReplica(g *guest, q *qemusim.QEMU) bool {
	return slices.ContainsFunc(s.halves(g), func(o *half) bool {
		return q != nil && o.procs.byHand == q && o.qemu() != q && o.metadata().Role == ft.RoleSecondary
	})
}

// insisted reports whether an operator has forced the failover to this half, although the leader has warned him.
func (x *half) insisted() bool {
	f := x.s.truth.ledger.ServeRecord(x.d.g.protected.pair).Failover
	return f != nil && f.To == x.at.name && f.By != "" && f.Detail != ""
}

// unannounced reports whether a person has started this process with virsh, past the ledger, and no leader can have put that right.
func (x *half) unannounced() bool {
	if latched, _ := x.qemu().Latches(); x.procs.started != x.qemu() || latched > 0 {
		return false
	}
	noticed := max(2*knownAfter, x.at.rate.True(2*knownAfter)) // its agent looks by its own clock
	return x.ownersDoing() || !x.at.heardSince(x.startedAt, noticed)
}

// mayTakeOverFrom reports whether this half is a replica of another one that is not outdated: neither by the ledger nor by its own host.
func (x *half) mayTakeOverFrom(p *half) bool {
	m, w := x.metadata(), x.s.truth.ledger.ServeRecord(x.d.g.protected.pair)
	if !isReplica(m) || m.Replication.Outdated || m.Replication.Peer.Host != p.at.name || x.resigned() {
		return false
	}
	return m.Replication.Generation > w.Generation && !(w.Failing() && w.Failover.To == p.at.name && w.Failover.Phase == ft.FailoverIntent)
}

// resigned reports whether the host of a replica has promised never to start it.
func (x *half) resigned() bool {
	m := x.metadata().Replication
	fate, _ := x.at.fates.Load(x.d.g.uuid, m.Peer.Host) // it is in memory
	return fate.Generation == m.Generation && !fate.Sealed
}
