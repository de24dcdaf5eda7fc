package status

import (
	"cmp"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// This file decides for the status whether a running guest is protected, syncing, suspended or degraded, and why. The judge
// functions look for a flaw in the failover that the loss of the guest's host would cause, and return it without changing the
// status. overview.IfLost.Protection then derives the level. remedy.go adds what would fix a degraded guest.

// finding is the result of a judge function. The zero value means that nothing is wrong.
type finding struct {
	// flaw is empty if the failover has no flaw, or if there would be no failover at all. There may be a reason even then.
	flaw   overview.Flaw
	reason ft.Reason
	cause  ft.HostID // the dead host that is to blame, if any
	remedy ft.Reason
	// command is zero if no single command removes the flaw.
	command overview.Command
	// isUnreported is true if the only problem is that the guest's host has not reported its protection yet.
	isUnreported bool
	// correctsPair is true if the reason also replaces the one in the protection of the pair.
	correctsPair bool
}

// findProtection sets the protection level of a running guest, and the reason if it is not fully protected.
func (c *statusBuilder) findProtection() {
	guest, pair := &c.guestStatus, c.pairStatus
	guest.Since = c.protection.Since
	guest.IfLost = c.ifHostIsLost()
	guest.Sync = c.syncProgress()
	guest.FirstCopy = c.isGettingFirstCopy()
	if !c.protection.NextAttempt.IsZero() && !c.status.Paused() {
		guest.Recovery, guest.Until = overview.RecoveryResync, c.protection.NextAttempt
	}
	switch {
	case guest.Reason != "": // findState has already found a problem
		pair.Flaw = overview.FlawReplica
	case pair.Suspended():
		guest.Protection = overview.ProtectionLevelSuspended
		guest.SetReason(reasons.ProtectionSuspended.With(c.protection.Suspended.String()))
		guest.Until = c.protection.Suspended.Until
		return
	case c.protection.State == ft.ProtectionSeeding && pair.Lost == overview.LostNothing:
		guest.Protection = overview.ProtectionLevelSyncing
		guest.SetReason(ft.FirstReason(c.protection.Why(), reasons.NotInSyncYet.With()))
		guest.Replica = cmp.Or(c.domain.Metadata().Next, guest.Replica)
		return
	default:
		c.recordFinding(c.judgeSecondaries())
	}
	guest.IfLost = c.ifHostIsLost()
	guest.Protection = guest.IfLost.Protection()
	pair.Flaw = guest.IfLost.Flaw
}

// recordFinding writes a finding into the status of the guest and its pair.
func (c *statusBuilder) recordFinding(f finding) {
	guest := &c.guestStatus
	guest.SetReason(f.reason)
	guest.Cause = f.cause
	guest.SetDetail(f.remedy)
	guest.Help = f.command
	c.pairStatus.Flaw = f.flaw
	c.protectionIsUnreported = f.isUnreported
	if f.correctsPair {
		protection := c.protection
		protection.SetReason(f.reason)
		c.pairStatus.Protection = &protection
	}
}

// ifHostIsLost predicts the loss of the guest's host, with the flaw that has been found so far.
func (c *statusBuilder) ifHostIsLost() overview.IfLost {
	return c.status.IfLost(c.hosts, c.pairStatus, func(h ft.HostID) bool { return h == c.guestStatus.Host })
}

// judgeSecondaries returns the first flaw of the guest's failover. It begins with the replication health that the guest's host
// reports, and the placement.
func (c *statusBuilder) judgeSecondaries() finding {
	pair := c.pairStatus
	// A replicated pair has no Protection, because only its application knows the state of its replication.
	healthy := pair.Protection == nil || c.protection.State == ft.ProtectionProtected || c.protection.State == ft.ProtectionMoving
	switch replica := cmp.Or(c.guestStatus.Replica, c.domain.Metadata().Peer.Host, c.formerPrimaryHost()); {
	case healthy && pair.Status != ft.PairConflict && ft.CountInSync(c.protection.Replicas) > 0: // only a guest with a replica set lists its replicas
		return c.judgeSet()
	case pair.Status != ft.PairConflict && c.stateOf(replica) == ft.StateDead:
		return finding{flaw: overview.FlawReplica, reason: reasons.ReplicaHostDead.With(replica), cause: replica}
	case !healthy && pair.Status != ft.PairConflict:
		return c.withUnfitDeviceBlamed(finding{
			flaw:         overview.FlawReplica,
			reason:       ft.FirstReason(c.protection.Why(), c.pairReason(), reasons.ProtectionUnreported.With()),
			isUnreported: c.protection.Reason == "" && pair.Reason == "",
		})
	case pair.Status == ft.PairNonCompliant:
		return finding{flaw: overview.FlawPlacement, reason: c.pairReason()}
	case pair.Status != ft.PairCompliant || pair.Reason != "":
		return finding{flaw: overview.FlawReplica, reason: c.pairReason()}
	}
	return c.judgeTakeover()
}

// pairReason returns what the placement matrix says is wrong with the guest's pair, or no reason.
func (c *statusBuilder) pairReason() ft.Reason {
	switch pair := c.pairStatus; {
	case pair.Reason == "":
		return ft.Reason{}
	case pair.Status == ft.PairNonCompliant:
		return reasons.PairNotCompliant.With(pair.Reason)
	default:
		return reasons.PairIncomplete.With(pair.Reason)
	}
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
	lastKnown := c.assessment.Record().LastKnown
	secondaryIsRecorded := lastKnown.Generation > max(lastKnown.BeganGeneration, lastKnown.EndedGeneration)
	if secondaryIsRecorded || reported.HadSecondarySince(lastKnown, view) {
		return false
	}
	clusterState := &c.cluster.State.Ledger
	request := clusterState.Request(name)
	if request.Open() || c.orders[name] != nil {
		return true
	}
	stored, _ := clusterState.StoredGuest(view.UUID)
	awaitsRequest := request.At.Before(stored.Spec.Since)
	return awaitsRequest && c.cluster.Now.Sub(stored.Spec.Since).Abs() < firstRequestWait
}

// lacksTarget reports whether a failover could not use the replica on which the guest relies, and a late report does not
// explain this.
func (c *statusBuilder) lacksTarget() bool {
	if c.assessment.Target().IsReported() || !c.domain.IsReported() {
		return false
	}
	if c.assessment.Record().FailoverInProgress() || c.orders[c.pairStatus.Name] != nil {
		return false
	}
	if c.assessment.IsSwappingRoles() {
		return false
	}
	// The replica's host must have reported more than ReportLagMax after the guest entered its present state of protection.
	return reported.IsReporting(c.replica.Host) && c.replica.Health().Mode != "" && c.domain.Host.Age+c.domain.Health().For-c.replica.Host.Age > leader.ReportLagMax
}

// formerPrimaryHost returns the host from which a replicated pair was last failed over, or an empty string.
func (c *statusBuilder) formerPrimaryHost() ft.HostID {
	if f := c.assessment.Record().Failover; f != nil && f.Replicated && f.To == c.guestStatus.Host {
		return f.From
	}
	return ""
}

// judgeTakeover returns the first flaw of the failover of a guest whose secondary is in sync and correctly placed. It returns only
// a reason if there would be no failover at all, which the guest's IfLost already says.
func (c *statusBuilder) judgeTakeover() finding {
	guest, standby := &c.guestStatus, c.replica.Guest
	switch impact := guest.IfLost.Impact; {
	case c.standbyIsPaused():
		return finding{flaw: overview.FlawReplica, reason: reasons.SecondaryPaused.With(guest.Replica)}
	case standby.PromotionError != "":
		why := reasons.PromotionProgramBroken.With(standby.PromotionError, guest.Replica)
		return finding{flaw: overview.FlawReplica, reason: why, remedy: remedyOf(why)}
	case impact == overview.ImpactLost:
		return finding{reason: ft.FirstReason(c.protection.WhyUnready, c.protection.Why(), reasons.NothingCouldTakeOver.With())}
	case impact == overview.ImpactNoMajority:
		return finding{reason: reasons.TooFewVotersLeft.With(guest.Host)}
	case impact == overview.ImpactManual && c.status.Leader == nil:
		return finding{reason: reasons.PromotionProgramUnknown.With()}
	case impact == overview.ImpactManual:
		return finding{reason: reasons.NoPromotionProgram.With(guest.Replica)}
	}
	return c.judgeFailover()
}

// judgeFailover returns the first flaw of a failover that would take place. The reason also mentions the risks that are no flaws,
// except beside a running recovery instance.
func (c *statusBuilder) judgeFailover() finding {
	capacity := c.judgeCapacity()
	capacity.reason = ft.JoinReasons("; ", capacity.reason, c.riskOfDomainLoss())
	if capacity.flaw != "" {
		return capacity
	}
	if rival := c.judgeRecoveryInstances(); rival.flaw != "" {
		return rival
	}
	setup := c.judgeSetup()
	setup.reason = ft.JoinReasons("; ", setup.reason, capacity.reason)
	return setup
}

// riskOfDomainLoss says that the loss of the guest's fault domain would leave too few voters, or returns no reason.
func (c *statusBuilder) riskOfDomainLoss() ft.Reason {
	domain := c.domains[c.guestStatus.Host]
	if domain != "" && c.status.IfLost(c.hosts, c.pairStatus, func(h ft.HostID) bool { return c.domains[h] == domain }).Impact == overview.ImpactNoMajority {
		return reasons.DomainHasMostVoters.With(c.status.Level, domain)
	}
	return ft.Reason{}
}

// standbyIsPaused reports whether the secondary of a replicated pair is paused. It returns false for other kinds of pairs, in
// which a paused secondary is normal.
func (c *statusBuilder) standbyIsPaused() bool {
	return !c.pairStatus.Mechanism.IsMirroredOrCOLO() && c.replica.Guest.State == ft.GuestPaused
}

// syncProgress returns the sync progress of the guest's new replica, or nil if none is being created or compared.
func (c *statusBuilder) syncProgress() *overview.GuestSync {
	if c.protection.Uncompared {
		return &overview.GuestSync{Percent: c.domain.Health().Compared}
	}
	o := c.orders[c.pairStatus.Name]
	if o == nil || !c.pairStatus.Mechanism.IsMirroredOrCOLO() {
		return nil
	}
	sync := &overview.GuestSync{Percent: o.Percent()}
	if o.Stage == ft.StageMirroring {
		sync.LeftS = o.Progress.Left().Seconds()
	}
	return sync
}
