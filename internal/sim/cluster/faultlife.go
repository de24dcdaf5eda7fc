package cluster

import (
	"context"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/lease"
)

const (
	countCrashed   = "life: a guest's QEMU crashes"
	countRestarted = "(guests restarted after a crash)"
	countShutDown  = "life: a host shuts down in order"
	countCycled    = "life: an owner shuts a guest down, and starts it"
	countOwnDisk   = "life: a guest's own disk fails"
)

// lifeFaults returns the routine events that a mirrored guest encounters over the years.
func lifeFaults() []faultKind {
	return []faultKind{
		{countCrashed, func(s *Sim) bool { return crashQEMU(s, s.someMirrored()) }},
		{countShutDown, func(s *Sim) bool { return shutDown(s, s.some(running)) }},
		{"life: all hosts shut down in order", shutDownAll},
		{countCycled, func(s *Sim) bool { return cycle(s, s.someMirrored()) }},
		{countOwnDisk, func(s *Sim) bool { return failOwnDisk(s, s.someMirrored()) }},
		{countTrimmed, func(s *Sim) bool { return discard(s, s.someMirrored(), s.someReuse()) }},
		{countDamaged, func(s *Sim) bool { return damage(s, s.someReplica()) }},
	}
}

// crashQEMU terminates a guest's QEMU so that libvirt reports a crash. x may be nil.
func crashQEMU(s *Sim, x *instance) bool {
	if x == nil || x.qemu() == nil {
		return false
	}
	s.trace.add("the QEMU of %s on %s crashes", x.d.g.name, x.at.name)
	s.others(x.d.g, x.at)
	x.dom.Killed = true
	x.kill()
	return true
}

// cycle lets the owner shut a guest down, and start it a little later. The seeds with wrong clocks have no owners.
func cycle(s *Sim, x *instance) bool {
	if x == nil || s.shape.wrongClocks || !s.virsh(x, "shutdown") {
		return false
	}
	off := s.between(100*time.Millisecond, 25*time.Second)
	s.changeLater(x.d.g, off)
	s.after(off, "owner starts", func() {
		if !s.calm && x.at.instance(x.d.g.uuid) == x {
			s.virsh(x, "start")
		}
	})
	return true
}

// failOwnDisk makes the images of a guest fail for as long as its process lives.
func failOwnDisk(s *Sim, x *instance) bool {
	if x == nil || x.qemu() == nil || x.qemu().Run != "running" || x.d.g.protected.shared {
		return false
	}
	s.trace.add("the own disk of %s on %s fails", x.d.g.name, x.at.name)
	s.others(x.d.g, x.at)
	x.qemu().FailDisks()
	s.lockSteps()
	return true
}

func shutDownAll(s *Sim) (some bool) {
	if !s.chance(0.3) { // nothing else can happen for a minute
		return false
	}
	for _, h := range s.hosts {
		some = shutDown(s, h) || some
	}
	return some
}

// shutDown shuts a host down cleanly, in the order of the packaged systemd units, and boots it again later.
func shutDown(s *Sim, h *host) bool {
	if !running(h) || h.agent.shutsDown || h.frozen {
		return false
	}
	s.trace.add("%s shuts down", h.name)
	a := h.agent
	a.shutsDown = true
	a.kick()
	a.run(context.Background(), "prepare-shutdown", func(ctx context.Context) {
		a.prepareShutdown(ctx)
		a.after(s.between(0, 2*time.Second), "guests are shut down", func() {
			for _, x := range h.mirroredInstances() {
				if q := x.qemu(); q != nil && q.Run == "running" && !x.deaf() {
					s.others(x.d.g, h)
					x.stopped, _ = ft.StopShutOff, h.kvm.Quit(context.Background(), x.d.g.uuid) // cannot fail, because the guest is running
					s.changeLater(x.d.g, 10*time.Second)
				}
			}
			a.after(s.between(0, time.Second), "agent is stopped", func() { h.quit(h.powerOff) })
		})
	})
	return true
}

func (h *host) powerOff() {
	h.crash()
	h.left = true
	h.bootLater(h.s.between(3*time.Second, 40*time.Second))
}

func (h *host) mirroredInstances() (all []*instance) {
	for _, d := range h.domains {
		if d.instance != nil && d.instance.mirrored() {
			all = append(all, d.instance)
		}
	}
	return all
}

// prepareShutdown does what the real agent does before a host shuts down. It records which guests run, asks the primaries of
// its replicas to continue without them, and writes the shutdown records of the images.
func (a *agent) prepareShutdown(ctx context.Context) {
	a.product.EndVerifications(ctx)
	a.product.Leases().RecordRunning(a.guests())
	for _, x := range a.mirroredInstances() {
		if x.gone() { // it ended during the previous request
			continue
		}
		m := x.metadata()
		if x.qemu() == nil || !isReplica(m) || !m.Replication.ReplicaRequired {
			continue
		}
		if m.Replication.Peer.Host == "" { // its earlier state was restored, so no guest waits for it
			continue
		}
		r := wire.SecondaryRef{Pair: m.Name, UUID: x.d.g.uuid, Generation: m.Replication.Generation}
		_ = peers{a}.tell(ctx, m.Replication.Peer.Host, "release", lease.CallTimeout, func(ctx context.Context, b *agent) error { // it shuts down anyway
			return b.product.DropReplica(ctx, a.name, r)
		})
	}
	ctx, cancel := clock.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	_ = a.product.RecordImages(ctx) // it shuts down anyway
}
