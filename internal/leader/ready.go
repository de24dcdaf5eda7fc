package leader

import (
	"fmt"
	"strings"
	"time"

	"ftagent/internal/ft"
)

// A guest's host knows only that it is writing to its secondary. This file adds what the secondary's host reports, such as a
// lack of resources or of a network link, so that a guest is shown as protected only if its secondary could really take over.
// It is part of BuildView.

// whyUnready returns why a secondary's host could not run the guest and serve clients now, or an empty string if it could.
func (s reportedInstance) whyUnready() string {
	switch g := s.guest; {
	case g.Unready != "":
		return fmt.Sprintf("%s could not start the guest, because %s", s.host.Host, g.Unready)
	case len(g.NoLink) > 0:
		return fmt.Sprintf("no client would reach the guest on %s, which has no link on %s", s.host.Host, strings.Join(g.NoLink, ", "))
	}
	return ""
}

func (s reportedInstance) isReady() bool { return s.whyUnready() == "" }

// checkAgainstSecondary corrects the protection that the primary's host reports with what is known from the secondary's host.
// Either instance may be nil.
func (c *pairMaker) checkAgainstSecondary(protection ft.PairProtection, primary, secondary *reportedInstance) ft.PairProtection {
	if primary == nil || primary.guest.Pair.Replication == nil {
		return protection
	}
	metadata := primary.guest.Pair.Replication
	protection.Adapted = primary.guest.Adapted
	isSyncing := primary.has(ft.DiskReplica) && primary.storedState() == ft.Syncing
	if isSyncing && metadata.Next != "" && primary.hostIsAlive() { // Next is the host of the replica that is being created
		protection.State, protection.Reason = ft.ProtectionSeeding, fmt.Sprintf("its replica on %s is not in sync yet", metadata.Next)
		protection.Reason += earlierLossText(c.host(metadata.Next), primary.guest.UUID)
	}
	switch {
	case secondary != nil:
		protection.Unready = secondary.whyUnready()
		protection.WouldAdapt = secondary.guest.Adapted
		protection.LeftOut = secondary.guest.LeftOut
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
func (c *pairMaker) lostReplicaText(primary reportedInstance, host ft.HostID) string {
	hv, health := c.host(host), primary.guest.Health
	if !primary.has(ft.DiskReplica) || !isReporting(hv) || c.record.FailoverInProgress() {
		return ""
	}
	if health != nil && hv.Age > primary.host.Age+health.For {
		return "" // the report may be older than the replica
	}
	switch g := hv.Guest(primary.guest.UUID); {
	case g == nil || g.Pair == nil:
		return fmt.Sprintf("its replica on %s is gone", host)
	case g.Pair.State().Outdated(), primary.listsAsCurrent(reportedInstance{hv, g}) && g.IsReplica() && reportedInstance{hv, g}.staleIn(c.record.ownership):
		return fmt.Sprintf("its replica on %s is outdated", host)
	case !g.State.Active():
		return fmt.Sprintf("its replica on %s has stopped", host)
	}
	return ""
}

// noLinkAlarms returns an alarm if a primary runs on a bridge or interface that has no link. Publish adds the advice.
func (c *pairMaker) noLinkAlarms(primary *reportedInstance) []ft.Alarm {
	if primary == nil || primary.host.State != ft.StateAlive || len(primary.guest.NoLink) == 0 {
		return nil
	}
	message := fmt.Sprintf("no client can reach %s on %s, which has no link on %s", primary.guest.Name, primary.host.Host, strings.Join(primary.guest.NoLink, ", "))
	return []ft.Alarm{{Code: ft.AlarmLink, Host: primary.host.Host, Pair: c.name, Text: message}}
}
