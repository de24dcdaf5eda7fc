package assess

import (
	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

// Disks on shared storage are not mirrored: after a failover, the new host (the target) opens the same images as the old one.
// This file determines whether a host may still have them open, so that two processes never write to them at once.

// riskOfSharedDisks returns why a guest with disks on shared storage must not be started elsewhere yet, or no reason. Two
// processes that write to the same disks would corrupt them, so a timeout is not enough: the host must be known to be off. A
// watchdog does not ensure that, because it does not reset a host that has paused its guests.
func (a *Assessment) riskOfSharedDisks() ft.Reason {
	return a.sharedDiskCertainty().risk(a.primaryHost)
}

// sharedDiskCertainty returns what is known about whether the old process may still write to shared disks. It returns certainlyOff if
// the guest has no shared disks or its host is alive.
func (a *Assessment) sharedDiskCertainty() certainty {
	if !reported.OnSharedStorage(a.target.Guest) || !a.hostIsLost() {
		return certainlyOff
	}
	return certaintyOf(*a.state, a.primaryHost, a.view.Host(a.primaryHost))
}

// ReleasedSharedDisks reports whether the lost target of a failover is certain not to write to the guest's shared disks, so that the guest
// may start elsewhere. This is so if there are no shared disks, if the target is known to be off, or if an operator has
// declared it gone.
func (c *Cluster) ReleasedSharedDisks(f ft.Failover) bool {
	return !c.hasSharedDisks(f) || certaintyOf(c.State, f.To, c.View.Host(f.To)) == certainlyOff || c.IsForgotten(f.To)
}

// hasSharedDisks reports whether the guest of a failover has disks on shared storage. It checks the ledger entry, because this
// leader may have no report from the target. It also checks the target's report, because an entry from before an upgrade may not
// record shared disks.
func (c *Cluster) hasSharedDisks(f ft.Failover) bool {
	at := c.View.Host(f.To)
	return f.Shared || at != nil && reported.OnSharedStorage(at.Guest(f.UUID))
}

// TargetMayOpenSharedDisks reports whether the target of a failover can have the guest's shared disks open, now or later. A report
// without a process proves nothing, because libvirt may still carry out a start that it has not answered.
func (c *Cluster) TargetMayOpenSharedDisks(f ft.Failover) bool {
	if !c.hasSharedDisks(f) {
		return false
	}
	return reported.StateOf(c.View, f.To) == ft.StateAlive || !c.ReleasedSharedDisks(f)
}
