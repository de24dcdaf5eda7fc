package cluster

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

// Shutdown records let a guest avoid a full copy of its disks after a clean shutdown. The faults in this file change images
// while the guest is shut off. qemusim detects a replica that becomes required although it differs.

const (
	checkOffline Check = "12 a replica is outdated when its guest's images are changed"

	countNoted          = "(resyncs from the notes of a clean end)"
	countChanged        = "life: the images of a guest that is off are changed"
	countChangedReplica = "life: the images of a replica that is off are changed"

	// watchedAfter is how long an agent may take to record the images of a guest that is shut off, or to react to a change in
	// them.
	watchedAfter = 8 * time.Second
)

// guestBoots delays the first write of most guests that start. The others resume from saved memory and write at once. A guest
// that was destroyed has no saved memory, so its firmware always runs first.
func (s *Sim) guestBoots(q *qemusim.QEMU) {
	if m := q.Host().Domain(q.UUID()).Metadata(); s.now == 0 || q.Run != "running" || m == nil || m.Mechanism != ft.MechanismMirror {
		return
	}
	x := s.host(q.Host().Name).instance(q.UUID())
	q.Idle = s.chance(0.8) || s.asWritten() || x != nil && x.stopped == ft.StopDestroyed
	if q.Idle {
		s.after(s.between(20*time.Millisecond, 3*time.Second), "guest has booted", func() { q.Idle, s.stepped = false, true })
	}
}

// changeLater may schedule a user's change to the images of one instance of a guest, within the given time.
func (s *Sim) changeLater(g *guest, within time.Duration) {
	if s.asWritten() || !s.chance(0.4) {
		return
	}
	s.after(s.between(time.Millisecond, within), "images are changed", func() {
		if x, _ := pick(s, s.instances(g)); x != nil && !s.calm {
			s.changeImages(x)
		}
	})
}

// changeImages changes the images of an instance if neither it nor the primary has a process, and reports whether it did. The
// images of a former primary may be changed while the guest runs elsewhere.
func (s *Sim) changeImages(x *instance) bool {
	g, h := x.d.g, &x.d.g.protected.written
	formerPrimary := x.metadata().WasPrimary() && !x.isGuest()
	runs := func(o *instance) bool {
		return o.qemu() != nil && (o == x || o.metadata().Role == ft.RolePrimary && !formerPrimary)
	}
	if slices.ContainsFunc(s.instances(g), runs) || x.lacks() && x.isGuest() || len(x.dom.Definition().Disks) == 0 || h.by == nil {
		return false
	}
	s.trace.add("the images of %s on %s are changed", g.name, x.at.name)
	x.changed = x.at.kvm.ChangeImages(g.uuid)
	if !x.isGuest() {
		s.fig.count(countChangedReplica)
		return true
	}
	s.fig.count(countChanged)
	h.last = x.changed
	h.flushed = x.changed
	h.on = x.at
	h.unsafe = limitChanged
	if off := x.d.since; (x.stopped == ft.StopShutOff || x.stopped == ft.StopCrashed) && s.now-off > watchedAfter {
		s.after(watchedAfter, "is the replica outdated", func() { s.checkOutdated(x, off) })
	}
	return true
}

// checkOutdated checks that no replica can still be started, some time after the images of a guest were changed. off is when
// the guest was shut down.
func (s *Sim) checkOutdated(x *instance, off time.Duration) {
	if x.at.instance(x.d.g.uuid) != x || x.d.since != off || x.dom.Metadata() == nil || !x.at.heardSince(0, s.now-off) {
		return
	}
	for _, o := range s.instances(x.d.g) {
		if o != x && o.mayTakeOverFrom(x) && !s.truth.ledger.FailoverRecord(x.d.g.protected.pair).FailoverInProgress() {
			s.fail(checkOffline, "%s was changed on %s %v ago, and its replica on %s may be started", x.d.g.name, x.at.name, watchedAfter, o.at.name)
		}
	}
}
