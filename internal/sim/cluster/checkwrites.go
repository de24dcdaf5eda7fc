package cluster

import (
	"slices"
	"time"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/sim/vtime"
)

// A mirrored guest must have a single history of writes. qemusim tracks which writes each disk contains. These checks depend on
// nothing else that a fault could change, such as clocks or an agent's ability to act.

const (
	checkLacks   Check = "12 no guest runs from disks that lack an acknowledged write"
	checkWriters Check = "12 never two writers"
	checkLeft    Check = "12 no write is acknowledged without a replica that may be started"

	countTorn = "(guests that went on without their unflushed writes)"
)

// history tracks the last write that was acknowledged to a guest, and the process and host that made it.
type history struct {
	last qemusim.Content
	by   *qemusim.QEMU
	on   *host
	// flushed is the last write that the guest has flushed, at flushedAt. A disk whose process is killed may lose any later
	// write.
	flushed   qemusim.Content
	flushedAt time.Duration
	// unsafe is the documented limit under which the last write may be lost. It is nil if the write is guaranteed.
	unsafe *limit
	// onTarget is true if the last write was made by a process that the owner had started on the target of an open failover.
	onTarget bool
	// strays are the processes whose writes are ignored, because a user started them from old disks or gave up their writes.
	strays map[*qemusim.QEMU]bool
}

// lacks reports whether the disks of a mirrored instance are missing an acknowledged write. Writes that were lost before a
// flush do not count.
func (x *instance) lacks() bool {
	h := &x.d.g.protected.written
	return len(x.dom.Definition().Disks) > 0 && !x.dom.Content().Keeps(h.last, h.flushed)
}

// flushes reports whether the guest flushes after its current write. Depending on the seed, guests flush practically never,
// every 7 seconds, or always.
func (s *Sim) flushes(q *qemusim.QEMU) bool {
	h := &s.guest(q.UUID()).protected.written
	if every := []time.Duration{time.Hour, 7 * time.Second, 0}[s.o.Seed%3]; s.now-h.flushedAt < every {
		return false
	}
	h.flushedAt = s.now
	if h.last.By() == q {
		h.flushed = h.last
	}
	return true
}

// acknowledged checks and records a write that is acknowledged to a guest. before and after are the contents of its disks.
func (s *Sim) acknowledged(q *qemusim.QEMU, before, after qemusim.Content) {
	x := s.instanceOf(q)
	h := &x.d.g.protected.written
	if h.by != nil && !s.continues(x, before) {
		return
	}
	if before != h.last { // the guest has booted from this content
		h.flushed = before
	}
	h.last, h.by, h.on, h.unsafe = after, q, x.at, x.unannounced()
	h.onTarget = x.isStartedTarget()
	for _, o := range s.instances(x.d.g) {
		if o != x && h.unsafe == nil && o.lacks() && (o.mayTakeOverFrom(x) || o.isSiblingOf(x)) {
			s.fail(checkLeft, "%s writes on %s without its replica on %s: %s", x.d.g.name, x.at.name, o.at.name, s.whereInstances(x.d.g))
		}
	}
}

// continues checks a process that runs or writes from disks with the given content. It reports whether that process continues
// the guest's history.
func (s *Sim) continues(x *instance, from qemusim.Content) bool {
	q, h, w := x.qemu(), &x.d.g.protected.written, s.truth.ledger.FailoverRecord(x.d.g.protected.pair)
	named := w.Host == x.at.name && !w.FailoverInProgress()
	switch {
	case from == h.last:
		return true
	case from.Keeps(h.last, h.flushed):
		s.fig.count(countTorn)
		if h.on != x.at {
			s.excuse(limitUnflushed)
		}
		return true
	case (h.strays[q] || h.strays[from.By()]) && (!named || x.ownersDoing()):
		h.strays[q] = true
		return false
	case (h.strays[q] || h.strays[from.By()]) && x.wasRedefinedAsTarget():
		s.excuse(limitRedefined) // leader.promotedWithoutMetadata
	case x.procs.started == q && x.isOldCopy() && from.By() != q:
		s.excuse(limitByHand)
		h.strays[q] = true
		return false
	case from == x.changed && from != qemusim.Content{}:
		s.excuse(limitChangedReplica)
	case h.isExcusedBy(w.Failover):
		s.excuse(h.unsafe)
	case h.on.forsaken:
		s.excuse(limitForgotten)
	case h.onTarget && s.hasEnded(x.d.g, h.by):
		s.excuse(limitEarly)
	case from.By() == q:
		s.fail(checkWriters, "%s writes on %s, after it has written on %s: %s", x.d.g.name, x.at.name, h.on.name, s.whereInstances(x.d.g))
	default:
		s.fail(checkLacks, "%s runs on %s, whose disks lack what it has written on %s: %s", x.d.g.name, x.at.name, h.on.name, s.whereInstances(x.d.g))
	}
	delete(h.strays, q)
	h.strays[h.by] = true
	h.last = from
	h.flushed = from
	if from.By() == q { // its flushes were ignored together with its writes
		h.flushed = qemusim.Content{}
	}
	h.by = q
	h.on = x.at
	h.unsafe = nil
	h.onTarget = false
	return true
}

// isExcusedBy reports whether the limit of the last write applies to the failover f, which may be nil. A write during an open note
// may be lost only if an operator has accepted that.
func (h *history) isExcusedBy(f *ft.Failover) bool {
	switch h.unsafe {
	case limitForced:
		return f != nil && !f.Lossless
	case limitForgotten:
		return h.on.forsaken
	default:
		return h.unsafe != nil
	}
}

// hasEnded reports whether no instance of a guest has the process q any more.
func (s *Sim) hasEnded(g *guest, q *qemusim.QEMU) bool {
	return !slices.ContainsFunc(s.instances(g), func(o *instance) bool { return o.qemu() == q })
}

// isStartedTarget reports whether the owner has started the guest on the target of an open failover, and no leader has approved.
func (x *instance) isStartedTarget() bool {
	if q := x.qemu(); x.procs.started != q || x.procs.byHand != q {
		return false
	}
	w := x.s.truth.ledger.FailoverRecord(x.d.g.protected.pair)
	return w.FailoverInProgress() && w.Failover.To == x.at.name
}

// wasRedefinedAsTarget reports whether the last failover is to this instance, and the owner has redefined it since that began.
func (x *instance) wasRedefinedAsTarget() bool {
	f := x.s.truth.ledger.FailoverRecord(x.d.g.protected.pair).Failover
	return f != nil && f.To == x.at.name && vtime.At(x.definedAt).After(f.At)
}

// mayTakeOverFrom reports whether x is a replica of p that neither the ledger nor its own host has marked outdated.
func (x *instance) mayTakeOverFrom(p *instance) bool {
	m, w := x.metadata(), x.s.truth.ledger.FailoverRecord(x.d.g.protected.pair)
	if !isReplica(m) || m.Replication.Outdated || m.Replication.Peer.Host != p.at.name || x.selfOutdated() {
		return false
	}
	return !w.Outdated(m.Replication.Generation) && !(w.FailoverInProgress() && w.Failover.To == p.at.name && w.Failover.Phase == ft.FailoverIntent)
}

// selfOutdated reports whether the host of a replica has promised never to start it.
func (x *instance) selfOutdated() bool {
	m := x.metadata().Replication
	type promise struct {
		Generation     int
		PrimaryRevoked bool
	}
	// This file is stored before the promise is given. It is in memory, so it can be read.
	stored, _ := statefile.Load[promise](x.at.disk, "fate-"+x.d.g.uuid+"."+string(m.Peer.Host)+".json")
	return stored == promise{Generation: m.Generation}
}
