package cluster

import "slices"

// This file decides when limitByHand applies. It covers only an old copy that its owner has made run, and only until the copy's
// host hears from the leader. What the owner does to the current copy excuses nothing.

// isOldCopy reports whether the guest has left this instance behind: it runs elsewhere, or on its replica's disks.
func (x *instance) isOldCopy() bool {
	return !x.isGuest() || x.qemu() != nil && x.procs.stale == x.qemu()
}

// isRival reports whether the instance is an old copy, or the target of an abandoned failover that its owner has made run. The guest
// may not have run anywhere else since that failover.
func (x *instance) isRival() bool { return x.isOldCopy() || x.ownersDoing() && x.wasGivenUp() }

// mayServeByHand reports whether limitByHand lets the instance serve beside another one.
func (x *instance) mayServeByHand() bool {
	if !x.ownersDoing() || !x.isRival() {
		return false
	}
	hasHeard := x.rivalSince > 0 && x.at.heardSince(x.rivalSince, knownAfter)
	return !hasHeard || x.dom.Metadata() == nil // without metadata, the operator must destroy it
}

// watchOldCopy keeps checking an old copy that serves beside another instance, because its excuse expires without any event.
func (x *instance) watchOldCopy() {
	if !x.serves() || !x.isRival() || len(x.s.servers(x.d.g)) < 2 {
		x.rivalSince = 0
		return
	}
	if x.rivalSince == 0 {
		x.rivalSince = max(1, x.s.now)
	}
	x.s.checkServing(x.d.g)
}

// servers returns the instances of a guest that serve.
func (s *Sim) servers(g *guest) []*instance {
	return slices.DeleteFunc(s.instances(g), func(x *instance) bool { return !x.serves() })
}
