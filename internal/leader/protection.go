package leader

import (
	"cmp"
	"fmt"
	"time"

	"ftagent/internal/ft"
)

// This file decides for the status whether a running guest is protected, syncing, suspended or degraded, and why. It starts
// from the replication health that the guest's host reports, and also checks that the secondary is well placed and could really
// take over. remedy.go then adds what would fix a degraded guest.

// findProtection sets the protection level of a running guest, and the reason if it is not fully protected. The guest stays
// degraded unless one of the cases raises its level.
func (c *statusBuilder) findProtection() {
	guest, pair := &c.guestStatus, c.pairStatus
	guest.Since = c.protection.Since
	guest.IfLost = c.status.IfLost(c.hosts, pair, func(h ft.HostID) bool { return h == guest.Host })
	guest.Sync = c.syncProgress()
	guest.FirstCopy = c.isGettingFirstCopy()
	if !c.protection.NextAttempt.IsZero() && !c.status.Paused() {
		guest.Recovery, guest.Until = ft.RecoveryResync, c.protection.NextAttempt
	}
	// A replicated pair has no Protection, because only its application knows the state of its replication.
	healthy := pair.Protection == nil || c.protection.State == ft.ProtectionProtected || c.protection.State == ft.ProtectionMoving
	switch replica := cmp.Or(guest.Replica, c.domain.metadata().Peer.Host, c.formerPrimaryHost()); {
	case guest.Reason != "": // findState has already found a problem
	case pair.Suspended():
		guest.Protection = ft.ProtectionLevelSuspended
		guest.Reason = c.protection.Suspended.String()
		guest.Until = c.protection.Suspended.Until
	case c.protection.State == ft.ProtectionSeeding && pair.Lost == ft.LostNothing:
		guest.Protection, guest.Reason = ft.ProtectionLevelSyncing, cmp.Or(c.protection.Reason, "its replica is not in sync yet")
		guest.Replica = cmp.Or(c.domain.metadata().Next, guest.Replica)
	case healthy && pair.Status != ft.PairConflict && ft.CountInSync(c.protection.Replicas) > 0: // only a guest with a replica set lists its replicas
		c.judgeSet()
	case pair.Status != ft.PairConflict && c.stateOf(replica) == ft.StateDead:
		guest.Reason, guest.Cause = fmt.Sprintf("the host of its replica, %s, is dead", replica), replica
	case !healthy && pair.Status != ft.PairConflict:
		c.protectionIsUnreported = c.protection.Reason == "" && pair.Reason == ""
		guest.Reason = cmp.Or(c.protection.Reason, pair.Reason, "its host has not reported yet how it is protected")
	case pair.Status != ft.PairCompliant || pair.Reason != "":
		guest.Reason = pair.Reason
	default:
		c.setLevelByTakeover()
	}
	c.judgeCapacity()
}

// firstRequestWait is how long after the start of a guest's protection the request for its first replica may still arrive.
const firstRequestWait = time.Minute

// isGettingFirstCopy reports whether a guest has had no secondary since its protection began, and one is being created. It
// returns false once the leader has given up, because the guest then needs an operator.
func (c *statusBuilder) isGettingFirstCopy() bool {
	name := c.pairStatus.Name
	view := c.views[name]
	if view == nil || c.pairStatus.Status == ft.PairConflict {
		return false
	}
	lastKnown := c.assessment.record.LastKnown
	secondaryIsRecorded := lastKnown.Generation > max(lastKnown.BeganGeneration, lastKnown.EndedGeneration)
	if secondaryIsRecorded || hadSecondarySince(lastKnown, view) {
		return false
	}
	clusterState := &c.decision.state.Ledger
	request := clusterState.Request(name)
	if request.Open() || c.orders[name] != nil {
		return true
	}
	stored, _ := clusterState.StoredGuest(view.UUID)
	awaitsRequest := request.At.Before(stored.Spec.Since)
	return awaitsRequest && c.decision.now.Sub(stored.Spec.Since).Abs() < firstRequestWait
}

// reportLagMax is how long the reports of a guest's host and its replica's host may disagree about a change, such as the
// replica becoming in sync.
const reportLagMax = 5 * time.Second

// lacksTarget reports whether a failover could not use the replica on which the guest relies, and a late report does not
// explain this.
func (c *statusBuilder) lacksTarget() bool {
	if c.assessment.target != nil || !c.domain.isReported() {
		return false
	}
	if c.assessment.record.FailoverInProgress() || c.orders[c.pairStatus.Name] != nil {
		return false
	}
	if c.assessment.isSwappingRoles() {
		return false
	}
	// The replica's host must have reported more than reportLagMax after the guest entered its present state of protection.
	return isReporting(c.replica.host) && c.replica.health().Mode != "" && c.domain.host.Age+c.domain.health().For-c.replica.host.Age > reportLagMax
}

// formerPrimaryHost returns the host from which a replicated pair was last failed over, or an empty string.
func (c *statusBuilder) formerPrimaryHost() ft.HostID {
	if f := c.assessment.record.Failover; f != nil && f.Replicated && f.To == c.guestStatus.Host {
		return f.From
	}
	return ""
}

// setLevelByTakeover sets the protection level of a guest whose secondary is correctly placed. The level depends on whether the
// secondary would take over automatically.
func (c *statusBuilder) setLevelByTakeover() {
	guest, standby := &c.guestStatus, &c.replica.guest
	switch impact := guest.IfLost.Impact; {
	case c.standbyIsPaused():
		guest.Reason = fmt.Sprintf("its secondary is paused on %s", guest.Replica)
	case standby.PromotionError != "":
		guest.Reason, guest.Detail = standby.PromotionError, "correct its promotion program on "+string(guest.Replica)
	case impact == ft.ImpactNoMajority:
		guest.Reason = fmt.Sprintf("without %s, too few voters are left for a failover", guest.Host)
	case impact == ft.ImpactManual && c.status.Leader == nil:
		guest.Protection, guest.Reason = ft.ProtectionLevelStandbyOnly, "a snapshot names no promotion program"
	case impact == ft.ImpactManual:
		guest.Protection, guest.Reason = ft.ProtectionLevelStandbyOnly, fmt.Sprintf("no promotion program on %s", guest.Replica)
	default:
		guest.Protection = ft.ProtectionLevelProtected
		domain := c.domains[guest.Host]
		if domain != "" && c.status.IfLost(c.hosts, c.pairStatus, func(h ft.HostID) bool { return c.domains[h] == domain }).Impact == ft.ImpactNoMajority {
			guest.Reason = fmt.Sprintf("not protected against the loss of %v %s, which has most of the live voters", c.status.Level, domain)
		}
	}
}

// standbyIsPaused reports whether the secondary of a replicated pair is paused. It returns false for other kinds of pairs, in
// which a paused secondary is normal.
func (c *statusBuilder) standbyIsPaused() bool {
	return !c.pairStatus.Mechanism.IsMirroredOrCOLO() && c.replica.guest.State == ft.GuestPaused
}

// syncProgress returns the sync progress of the guest's new replica, or nil if none is being created or compared.
func (c *statusBuilder) syncProgress() *ft.GuestSync {
	if c.protection.Uncompared {
		return &ft.GuestSync{Percent: c.domain.health().Compared}
	}
	o := c.orders[c.pairStatus.Name]
	if o == nil || !c.pairStatus.Mechanism.IsMirroredOrCOLO() {
		return nil
	}
	sync := &ft.GuestSync{Percent: o.Percent()}
	if o.Stage == ft.StageMirroring {
		sync.LeftS = o.Progress.Left().Seconds()
	}
	return sync
}
