package view

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// checkDisks degrades the protection of a pair whose replica is missing a disk. It compares the disks itself, because the
// health that the guest's host reports can be older than the guest's definition.
func (c *pairMaker) checkDisks(protection ft.PairProtection, primary, secondary *reported.Instance) ft.PairProtection {
	if protection.State != ft.ProtectionProtected && protection.State != ft.ProtectionDegraded {
		return protection
	}
	reference, replicaHost := *primary, primary.Metadata().Peer.Host // while no host confirms the replica, the guest's metadata say what it has
	if secondary != nil {
		reference, replicaHost = *secondary, secondary.Host.Host
	}
	changes := reported.DiskChanges(c.record.LastKnown.Disks, primary, []reported.Instance{reference}).For(*reference.Metadata())
	switch {
	case protection.State == ft.ProtectionDegraded:
	case len(changes.Added) > 0:
		protection = asDegraded(protection, reasons.ReplicaMissingNewDisks.With(replicaHost, ft.NameDisks(changes.Added)))
	case changes.Moved:
		protection = asDegraded(protection, reasons.SharedDiskChanged.With())
	}
	protection.NeedsForce = len(changes.Added) > 0 || changes.Moved
	if protection.NeedsForce {
		protection.SetReason(ft.JoinReasons("; ", protection.Why(), reasons.FailoverWouldNeedForce.With(replicaHost)))
	}
	return protection
}

// asDegraded returns the protection with its state set to degraded for the given reason.
func asDegraded(protection ft.PairProtection, why ft.Reason) ft.PairProtection {
	protection.State = ft.ProtectionDegraded
	protection.SetReason(why)
	protection.Since = time.Time{}
	return protection
}
