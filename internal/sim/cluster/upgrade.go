package cluster

import "ftagent/internal/sim/qemusim"

// In some seeds the guests were mirrored by a version without the relay. The agents apply the old rules to them until all hosts
// report relay support, and then convert them.

// upgraded reports whether the hosts say that they know the relay.
func (s *Sim) upgraded() bool { return s.now >= s.shape.upgradeAt }

// failsOpen reports whether a guest still has the graph that acknowledges writes without its replica, and either a replica that answers
// with errors or an agent that could not pause it in time. The old rules do not guarantee its writes then.
func (x *instance) failsOpen() bool {
	if m := x.dom.Metadata(); m == nil || !m.AwaitsRelay() || x.qemu().UsesRelay() {
		return false
	}
	return x.d.g.protected.diskFailed || !x.at.couldPause()
}

// convertedWithMissedWrite records that a converted guest's replica differs from its disks until a verification repairs it.
func (s *Sim) convertedWithMissedWrite(replica *qemusim.QEMU) {
	s.excuse(limitMissedUnheard)
	s.guest(replica.UUID()).protected.damaged = s.now
}
