package leader

import "ftagent/internal/ft"

// Disks on shared storage are not mirrored: after a failover, the new host (the target) opens the same images as the old one.
// This file determines whether a host may still have them open, so that two processes never write to them at once.

// riskOfSharedDisks returns why a guest with disks on shared storage must not be started elsewhere yet, or an empty string. Two
// processes that write to the same disks would corrupt them, so a timeout is not enough: the host must be known to be off. A
// watchdog does not ensure that, because it does not reset a host that has paused its guests.
func (a *Assessment) riskOfSharedDisks() string {
	return a.sharedDiskCertainty().riskText(a.primaryHost)
}

// sharedDiskCertainty returns what is known about whether the old process may still write to shared disks. It returns certainlyOff if
// the guest has no shared disks or its host is alive.
func (a *Assessment) sharedDiskCertainty() certainty {
	if !onSharedStorage(a.target.guest) || !a.hostIsLost() {
		return certainlyOff
	}
	return certaintyOf(*a.state, a.primaryHost, a.view.Host(a.primaryHost))
}

// onSharedStorage reports whether an instance has disks on shared storage, which are not mirrored. g may be nil.
func onSharedStorage(g *ft.Guest) bool {
	if g == nil || g.Pair == nil || g.Pair.Replication == nil {
		return false
	}
	return len(g.Pair.Replication.Shared) > 0
}

// releasedSharedDisks reports whether the lost target of a failover is certain not to write to the guest's shared disks, so that the guest
// may start elsewhere. This is so if there are no shared disks, if the target is known to be off, or if an operator has
// declared it gone.
func (d *decision) releasedSharedDisks(f ft.Failover) bool {
	return !d.hasSharedDisks(f) || certaintyOf(d.state, f.To, d.view.Host(f.To)) == certainlyOff || d.isForgotten(f.To)
}

// hasSharedDisks reports whether the guest of a failover has disks on shared storage. It checks the ledger entry, because this
// leader may have no report from the target. It also checks the target's report, because an entry from before an upgrade may not
// record shared disks.
func (d *decision) hasSharedDisks(f ft.Failover) bool {
	at := d.view.Host(f.To)
	return f.Shared || at != nil && onSharedStorage(at.Guest(f.UUID))
}

// targetMayOpenSharedDisks reports whether the target of a failover can have the guest's shared disks open, now or later. A report
// without a process proves nothing, because libvirt may still carry out a start that it has not answered.
func (d *decision) targetMayOpenSharedDisks(f ft.Failover) bool {
	if !d.hasSharedDisks(f) {
		return false
	}
	return stateOf(d.view, f.To) == ft.StateAlive || !d.releasedSharedDisks(f)
}
