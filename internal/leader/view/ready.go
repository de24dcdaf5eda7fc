package view

import (
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// A guest's host knows only that it is writing to its secondary. This file adds what the secondary's host reports, such as a
// lack of resources or of a network link, so that a guest is shown as protected only if its secondary could really take over.
// It is part of Build.

// checkAgainstSecondary corrects the protection that the primary's host reports with what is known from the secondary's host.
// Either instance may be nil.
func (c *pairMaker) checkAgainstSecondary(protection ft.PairProtection, primary, secondary *reported.Instance) ft.PairProtection {
	if primary == nil || primary.Guest.Pair.Replication == nil {
		return protection
	}
	metadata := primary.Guest.Pair.Replication
	protection.Adapted = primary.Guest.Adapted
	isSyncing := primary.Has(ft.DiskReplica) && primary.StoredState() == ft.Syncing
	if isSyncing && metadata.Next != "" && primary.HostIsAlive() { // Next is the host of the replica that is being created
		protection.State = ft.ProtectionSeeding
		protection.SetReason(c.whySyncing(metadata.Next, primary.Guest.UUID))
	}
	switch {
	case secondary != nil:
		protection.SetUnready(secondary.WhyUnready())
		protection.WouldAdapt = secondary.Guest.Adapted
		protection.LeftOut = secondary.Guest.LeftOut
	case protection.State == ft.ProtectionProtected:
		protection.SetUnready(c.whyReplicaLost(*primary, metadata.Peer.Host))
	}
	if !protection.WhyUnready.IsZero() && (protection.State == ft.ProtectionProtected || protection.State == ft.ProtectionMoving) {
		protection = asDegraded(protection, protection.WhyUnready)
	}
	return withNewerEvidence(c.checkDisks(protection, primary, secondary), primary, secondary)
}

// whyReplicaLost describes what has happened to the replica on which a mirrored guest still relies, if the replica's host reports
// it as gone, outdated or stopped. Otherwise it returns no reason. The result affects only the status: the pair keeps its
// secondary until the guest has dropped it.
func (c *pairMaker) whyReplicaLost(primary reported.Instance, host ft.HostID) ft.Reason {
	hv, health := c.host(host), primary.Guest.Health
	if !primary.Has(ft.DiskReplica) || !reported.IsReporting(hv) || c.record.FailoverInProgress() {
		return ft.Reason{}
	}
	if health != nil && hv.Age > primary.Host.Age+health.For {
		return ft.Reason{} // the report may be older than the replica
	}
	switch g := hv.Guest(primary.Guest.UUID); {
	case g == nil || g.Pair == nil:
		return reasons.ReplicaGone.With(host)
	case g.Pair.State().Outdated(), primary.ListsAsCurrent(reported.Instance{Host: hv, Guest: g}) && g.IsReplica() && reported.Instance{Host: hv, Guest: g}.StaleIn(c.record.Ownership):
		return reasons.ReplicaOutdatedOn.With(host)
	case !g.State.Active():
		return reasons.ReplicaStopped.With(host)
	}
	return ft.Reason{}
}

// noLinkAlarms returns an alarm if a primary runs on a bridge or interface that has no link. Publish adds the advice.
func (c *pairMaker) noLinkAlarms(primary *reported.Instance) []ft.Alarm {
	if primary == nil || primary.Host.State != ft.StateAlive || len(primary.Guest.NoLink) == 0 {
		return nil
	}
	message := reasons.GuestWithoutLink.With(primary.Guest.Name, primary.Host.Host, strings.Join(primary.Guest.NoLink, ", ")).String()
	return []ft.Alarm{{Code: ft.AlarmLink, Host: primary.Host.Host, Pair: c.name, Text: message}}
}
