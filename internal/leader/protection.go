package leader

import (
	"cmp"
	"fmt"
	"time"

	"ftagent/internal/ft"
)

// This file decides for the status whether a running guest is protected, syncing, suspended or degraded, and why. Its functions
// only look for a flaw in the failover that the loss of the guest's host would cause, and describe it. ft.IfLost.Protection then
// derives the level. remedy.go adds what would fix a degraded guest.

// findProtection sets the protection level of a running guest, and the reason if it is not fully protected.
func (c *statusBuilder) findProtection() {
	guest, pair := &c.guestStatus, c.pairStatus
	guest.Since = c.protection.Since
	guest.IfLost = c.ifHostIsLost()
	guest.Sync = c.syncProgress()
	guest.FirstCopy = c.isGettingFirstCopy()
	if !c.protection.NextAttempt.IsZero() && !c.status.Paused() {
		guest.Recovery, guest.Until = ft.RecoveryResync, c.protection.NextAttempt
	}
	switch {
	case guest.Reason != "": // findState has already found a problem
		pair.Flaw = ft.FlawReplica
	case pair.Suspended():
		guest.Protection = ft.ProtectionLevelSuspended
		guest.Reason = c.protection.Suspended.String()
		guest.Until = c.protection.Suspended.Until
		return
	case c.protection.State == ft.ProtectionSeeding && pair.Lost == ft.LostNothing:
		guest.Protection, guest.Reason = ft.ProtectionLevelSyncing, cmp.Or(c.protection.Reason, "its replica is not in sync yet")
		guest.Replica = cmp.Or(c.domain.metadata().Next, guest.Replica)
		return
	default:
		pair.Flaw = c.judgeSecondaries()
	}
	guest.IfLost = c.ifHostIsLost()
	guest.Protection = guest.IfLost.Protection()
	pair.Flaw = guest.IfLost.Flaw
}

// ifHostIsLost predicts the loss of the guest's host, with the flaw that has been found so far.
func (c *statusBuilder) ifHostIsLost() ft.IfLost {
	return c.status.IfLost(c.hosts, c.pairStatus, func(h ft.HostID) bool { return h == c.guestStatus.Host })
}

// judgeSecondaries returns the first flaw of the guest's failover, and sets the reason. It begins with the replication health that
// the guest's host reports, and the placement.
func (c *statusBuilder) judgeSecondaries() ft.Flaw {
	guest, pair := &c.guestStatus, c.pairStatus
	// A replicated pair has no Protection, because only its application knows the state of its replication.
	healthy := pair.Protection == nil || c.protection.State == ft.ProtectionProtected || c.protection.State == ft.ProtectionMoving
	switch replica := cmp.Or(guest.Replica, c.domain.metadata().Peer.Host, c.formerPrimaryHost()); {
	case healthy && pair.Status != ft.PairConflict && ft.CountInSync(c.protection.Replicas) > 0: // only a guest with a replica set lists its replicas
		return c.judgeSet()
	case pair.Status != ft.PairConflict && c.stateOf(replica) == ft.StateDead:
		guest.Reason, guest.Cause = fmt.Sprintf("the host of its replica, %s, is dead", replica), replica
	case !healthy && pair.Status != ft.PairConflict:
		c.protectionIsUnreported = c.protection.Reason == "" && pair.Reason == ""
		guest.Reason = cmp.Or(c.protection.Reason, pair.Reason, "its host has not reported yet how it is protected")
		c.blameUnfitDevice()
	case pair.Status == ft.PairNonCompliant:
		guest.Reason = pair.Reason
		return ft.FlawPlacement
	case pair.Status != ft.PairCompliant || pair.Reason != "":
		guest.Reason = pair.Reason
	default:
		return c.judgeTakeover()
	}
	return ft.FlawReplica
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

// judgeTakeover returns the first flaw of the failover of a guest whose secondary is in sync and correctly placed, and sets the
// reason. It returns no flaw if there would be no failover at all, which the guest's IfLost already says.
func (c *statusBuilder) judgeTakeover() ft.Flaw {
	guest, standby := &c.guestStatus, c.replica.guest
	switch impact := guest.IfLost.Impact; {
	case c.standbyIsPaused():
		guest.Reason = fmt.Sprintf("its secondary is paused on %s", guest.Replica)
		return ft.FlawReplica
	case standby.PromotionError != "":
		guest.Reason, guest.Detail = standby.PromotionError, "correct its promotion program on "+string(guest.Replica)
		return ft.FlawReplica
	case impact == ft.ImpactLost:
		guest.Reason = cmp.Or(c.protection.Unready, c.protection.Reason, "nothing could take over now")
	case impact == ft.ImpactNoMajority:
		guest.Reason = fmt.Sprintf("without %s, too few voters are left for a failover", guest.Host)
	case impact == ft.ImpactManual && c.status.Leader == nil:
		guest.Reason = "a snapshot names no promotion program"
	case impact == ft.ImpactManual:
		guest.Reason = fmt.Sprintf("no promotion program on %s", guest.Replica)
	default:
		return c.judgeFailover()
	}
	return ""
}

// judgeFailover returns the first flaw of a failover that would take place, and sets the reason.
func (c *statusBuilder) judgeFailover() ft.Flaw {
	guest := &c.guestStatus
	domain := c.domains[guest.Host]
	if domain != "" && c.status.IfLost(c.hosts, c.pairStatus, func(h ft.HostID) bool { return c.domains[h] == domain }).Impact == ft.ImpactNoMajority {
		guest.Reason = fmt.Sprintf("not protected against the loss of %v %s, which has most of the live voters", c.status.Level, domain)
	}
	for _, judge := range []func() ft.Flaw{c.judgeCapacity, c.judgeRecoveryInstances, c.judgeSetup} {
		if flaw := judge(); flaw != "" {
			return flaw
		}
	}
	return ""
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
