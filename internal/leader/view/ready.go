package view

import (
	"fmt"
	"strings"
	"time"

	"ftagent/internal/ft"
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
		protection.State, protection.Reason = ft.ProtectionSeeding, fmt.Sprintf("its replica on %s is not in sync yet", metadata.Next)
		protection.Reason += earlierLossText(c.host(metadata.Next), primary.Guest.UUID)
	}
	switch {
	case secondary != nil:
		protection.Unready = secondary.WhyUnready()
		protection.WouldAdapt = secondary.Guest.Adapted
		protection.LeftOut = secondary.Guest.LeftOut
	case protection.State == ft.ProtectionProtected:
		protection.Unready = c.lostReplicaText(*primary, metadata.Peer.Host)
	}
	if protection.Unready != "" && (protection.State == ft.ProtectionProtected || protection.State == ft.ProtectionMoving) {
		protection.State = ft.ProtectionDegraded
		protection.Reason = protection.Unready
		protection.Since = time.Time{}
	}
	return withNewerEvidence(c.checkDisks(protection, primary, secondary), primary, secondary)
}

// lostReplicaText describes what has happened to the replica on which a mirrored guest still relies, if the replica's host reports
// it as gone, outdated or stopped. Otherwise it returns an empty string. The result affects only the status: the pair keeps its
// secondary until the guest has dropped it.
func (c *pairMaker) lostReplicaText(primary reported.Instance, host ft.HostID) string {
	hv, health := c.host(host), primary.Guest.Health
	if !primary.Has(ft.DiskReplica) || !reported.IsReporting(hv) || c.record.FailoverInProgress() {
		return ""
	}
	if health != nil && hv.Age > primary.Host.Age+health.For {
		return "" // the report may be older than the replica
	}
	switch g := hv.Guest(primary.Guest.UUID); {
	case g == nil || g.Pair == nil:
		return fmt.Sprintf("its replica on %s is gone", host)
	case g.Pair.State().Outdated(), primary.ListsAsCurrent(reported.Instance{Host: hv, Guest: g}) && g.IsReplica() && reported.Instance{Host: hv, Guest: g}.StaleIn(c.record.Ownership):
		return fmt.Sprintf("its replica on %s is outdated", host)
	case !g.State.Active():
		return fmt.Sprintf("its replica on %s has stopped", host)
	}
	return ""
}

// noLinkAlarms returns an alarm if a primary runs on a bridge or interface that has no link. Publish adds the advice.
func (c *pairMaker) noLinkAlarms(primary *reported.Instance) []ft.Alarm {
	if primary == nil || primary.Host.State != ft.StateAlive || len(primary.Guest.NoLink) == 0 {
		return nil
	}
	message := fmt.Sprintf("no client can reach %s on %s, which has no link on %s", primary.Guest.Name, primary.Host.Host, strings.Join(primary.Guest.NoLink, ", "))
	return []ft.Alarm{{Code: ft.AlarmLink, Host: primary.Host.Host, Pair: c.name, Text: message}}
}
