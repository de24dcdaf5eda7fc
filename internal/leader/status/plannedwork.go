package status

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/monitor/summary"
)

// Some ordinary actions leave a guest with less protection for a while: a new guest has no replica yet, and a switchover outdates the
// other replicas. This file marks such a guest as Planned. Its status still says what is missing, but it raises no warning.
//
// The rules list what is planned, so anything else counts as a loss. Any failure on the way ends the mark.

// startWindow is how long after its start a guest that is attaching its replicas counts as running. On a busy host that can take
// two minutes, and the status then shows that the guest does not serve yet.
const startWindow = 6 * time.Second

// plannedWorkMax is how long after its request a change may still count as proceeding normally. A host fails a copy that stalls much
// sooner, so this limit catches work that is very slow, or never gets its turn.
const plannedWorkMax = 6 * time.Hour

// markPlannedWork sets GuestStatus.Planned. It also replaces the level "degraded", which would announce a fault.
func (c *statusBuilder) markPlannedWork() {
	guest := &c.guestStatus
	if !c.isUndisturbed() {
		return
	}
	c.dropAlarmOfReplacedReplica()
	lacksReplica := guest.IfLost.Impact == overview.ImpactLost || guest.IfLost.Flaw == overview.FlawReplica
	switch {
	case guest.State == overview.ServiceRunning && c.assessment.Record().ProtectionEnded():
		guest.FirstCopy = false
		c.showAsPlanned(overview.ProtectionLevelNone, reasons.ProtectionEnding.With())
	case lacksReplica && c.isAttachingReplicas():
		c.showAsPlanned(overview.ProtectionLevelSyncing, reasons.ReplicaBeingAttached.With())
	case !c.isMakingProgress():
	case lacksReplica && c.isCopiedForTheFirstTime():
		guest.FirstCopy = true
		c.showAsPlanned(overview.ProtectionLevelSyncing, reasons.FirstReplicaDue.With())
	case lacksReplica && c.healthLags() && c.isCompletingMove():
		c.showAsPlanned(overview.ProtectionLevelSyncing, reasons.NewReplicaUnconfirmed.With())
	case summary.LacksCopy(guest) && (c.isCopiedForTheFirstTime() || c.assessment.Record().FailoverInProgress()):
		guest.Planned = true
	case summary.Short(guest), summary.LacksCopy(guest) && len(guest.Copies) > 1:
		isChanging := c.isGettingMoreReplicas() || c.isMovingReplica() || c.isResyncingAfterSwitchover()
		guest.Planned = isChanging || c.isReconnectingReplica()
	}
}

// recentMove is like lastMove, but also knows of a move that has just ended in the previous run.
func (c *statusBuilder) recentMove() (ft.Move, ft.MoveRun) {
	m, run := c.lastMove()
	if done, exists := c.cluster.State.LastDone[c.pairStatus.Name]; exists && run.Attempt == 0 {
		return done.Move, ft.MoveRun{Phase: ft.MoveDone, Ended: done.Ended}
	}
	return m, run
}

// dropAlarmOfReplacedReplica removes the alarm about the old replica that a move has just replaced, because its removal takes a moment.
// After a switchover, that may be the copy on the guest's previous host.
func (c *statusBuilder) dropAlarmOfReplacedReplica() {
	m, run := c.recentMove()
	if run.Phase != ft.MoveDone || !c.isUnderWayOrJustDone(run) {
		return
	}
	c.dropAlarm(ft.AlarmStaleCopy, m.From)
	if f := c.assessment.Record().Failover; f != nil && f.Switch {
		c.dropAlarm(ft.AlarmStaleCopy, f.From)
	}
}

// showAsPlanned marks the guest as Planned. The level and the reason replace those of a guest that has another level.
func (c *statusBuilder) showAsPlanned(level overview.ProtectionLevel, reason ft.Reason) {
	guest := &c.guestStatus
	guest.Planned = true
	if guest.Protection != level {
		guest.Protection = level
		guest.SetReason(reason)
		guest.SetRecovery(overview.RecoveryStatus{}, ft.Reason{})
		guest.Help = overview.Command{}
		guest.Since = time.Time{}
	}
}

// isUndisturbed reports whether all hosts of a mirrored guest or COLO pair are alive, and none reports a fault of the guest.
func (c *statusBuilder) isUndisturbed() bool {
	pair, health := c.pairStatus, c.domain.Health()
	if pair.Protection == nil || c.assessment.PairInView() == nil || pair.Status == ft.PairConflict {
		return false
	}
	if health.Hangs || c.protection.DiskFails || c.protection.NeedsForce {
		return false
	}
	// The definitions differ while the two hosts swap their roles.
	hasChanged := c.protection.DefinitionChanges != "" && !c.assessment.Record().FailoverInProgress()
	if c.guestStatus.Cause != "" || hasChanged || !c.replica.IsReady() {
		return false
	}
	hosts := slices.Concat(hostsOfPair(c.cluster, c.assessment.PairInView()), c.assessment.PairInView().Formers())
	return !slices.ContainsFunc(hosts, func(h ft.HostID) bool { return h != "" && c.stateOf(h) != ft.StateAlive })
}

// isMakingProgress reports whether nothing has failed to give the guest a replica, and nothing keeps the leader from trying.
func (c *statusBuilder) isMakingProgress() bool {
	state := &c.cluster.State
	repair := state.Repairs[c.pairStatus.Name]
	_, run := c.lastMove()
	if c.status.Paused() || state.Brake != nil || c.isOverdue() {
		return false
	}
	return repair.Failures == 0 && repair.NoHostReason.IsZero() && c.lastFailure(run) == ""
}

// isOverdue reports whether the latest change to the guest's protection began more than plannedWorkMax ago.
func (c *statusBuilder) isOverdue() bool {
	record := c.assessment.Record()
	times := []time.Time{record.Ownership.Spec.Since, c.cluster.State.Ledger.Request(c.pairStatus.Name).At}
	if m, run := c.lastMove(); m.From != "" {
		times = append(times, run.Started)
	}
	if f := record.Failover; f != nil {
		times = append(times, f.At)
	}
	return c.cluster.Now.Sub(slices.MaxFunc(times, time.Time.Compare)) > plannedWorkMax
}

// hasJustStarted reports whether a mirrored guest was started or resumed on its own host a moment ago. Its agent pauses a new process
// while it attaches the replicas, and the reports about the guest's health lag behind.
func (c *statusBuilder) hasJustStarted() bool {
	record, now := c.assessment.Record(), c.cluster.Now
	if !c.pairStatus.Mechanism.Has(ft.DiskReplica) || c.guestStatus.State != overview.ServiceRunning {
		return false
	}
	if record.LastKnown.Host != c.guestStatus.Host || record.FailoverInProgress() && !record.Failover.Switch {
		return false
	}
	if f := record.Failover; f != nil && !f.Switch && now.Sub(f.Ended).Abs() < startWindow { // A failover has started the guest.
		return false
	}
	startIsUnrecorded := record.LastKnown.Stopped != ft.StopNone
	return startIsUnrecorded || now.Sub(record.LastKnown.Since).Abs() < startWindow
}

// isStarting reports whether the guest has just started, and its host reports nothing that a start does not explain.
func (c *statusBuilder) isStarting() bool {
	health := c.domain.Health()
	hasLostReplica := health.Mode == "primary" && health.Protection == ft.ProtectionDegraded
	isStuck := health.Protection != ft.ProtectionProtected && health.For > startWindow
	return c.hasJustStarted() && !hasLostReplica && !isStuck
}

// isAttachingReplicas reports whether the guest is starting, and has a current replica to attach.
func (c *statusBuilder) isAttachingReplicas() bool {
	return c.isStarting() && c.isUndisturbed() && c.currentReplicas() > 0
}

// isReconnectingReplica reports whether a start or an operation, such as a resize, has interrupted a replica without outdating it.
func (c *statusBuilder) isReconnectingReplica() bool {
	if c.guestStatus.State != overview.ServiceRunning || c.currentReplicas() < c.protection.Wanted {
		return false
	}
	isOfGuest := func(t ledger.Task) bool { return t.Running() && t.Pair == c.pairStatus.Name }
	return c.isAttachingReplicas() || slices.ContainsFunc(c.cluster.State.Ledger.Tasks, isOfGuest)
}

// currentReplicas counts the reported replicas that are not outdated.
func (c *statusBuilder) currentReplicas() (n int) {
	for r := range c.assessment.Replicas() {
		n += leader.OneIf(r.State.CanTakeOver())
	}
	return n
}

// isCopiedForTheFirstTime reports whether the guest is getting the first replica of its protection, or is about to confirm it.
func (c *statusBuilder) isCopiedForTheFirstTime() bool {
	if c.isGettingFirstCopy() {
		return true
	}
	record := c.assessment.Record()
	first := max(record.LastKnown.BeganGeneration, record.LastKnown.EndedGeneration) + 1
	if c.protection.Generation != first || record.Outdated(first) {
		return false
	}
	m, run := c.recentMove()
	isConfirming := c.guestStatus.Protection == overview.ProtectionLevelSyncing || c.guestStatus.State == overview.ServiceOff || c.healthLags()
	return isConfirming && m.Kind == ft.KindProtect && c.isUnderWayOrJustDone(run)
}

// isGettingMoreReplicas reports whether an operator has asked for more replicas, and none of the missing ones was lost.
func (c *statusBuilder) isGettingMoreReplicas() bool {
	m, run := c.recentMove()
	request := c.cluster.State.Ledger.Request(c.pairStatus.Name)
	isRequested := request.Open() || request.State == ft.RequestMet && !run.Ended.Before(request.At)
	if isRequested && c.lacksOnlyReplicaOf(m, run) {
		return true
	}
	isLost := func(h ft.HostID) bool { return h != m.To || run.Phase != ft.MoveIntent }
	return request.Open() && !slices.ContainsFunc(c.assessment.PairInView().Formers(), isLost)
}

// isCompletingMove reports whether one of the guest's replicas is being moved, or has just been.
func (c *statusBuilder) isCompletingMove() bool {
	m, run := c.recentMove()
	return m.From != "" && c.isUnderWayOrJustDone(run)
}

// isMovingReplica reports whether the guest is missing only the confirmation of a replica that replaces another one.
func (c *statusBuilder) isMovingReplica() bool {
	return c.isCompletingMove() && c.lacksOnlyReplicaOf(c.recentMove())
}

// lacksOnlyReplicaOf reports whether the guest has all of its replicas in sync, except for the one that a move is just completing.
func (c *statusBuilder) lacksOnlyReplicaOf(m ft.Move, run ft.MoveRun) bool {
	others := summary.SetOfGuest(&c.guestStatus).InSync(m.To)
	isLostAgain := run.Phase == ft.MoveDone && c.hasLostReplicaAfter(run.Ended)
	return c.isUnderWayOrJustDone(run) && !isLostAgain && len(others) == c.protection.Wanted-1
}

// hasLostReplicaAfter reports whether the ledger has outdated any replica of the guest after the given time.
func (c *statusBuilder) hasLostReplicaAfter(t time.Time) bool {
	return slices.ContainsFunc(c.assessment.Record().Outdatings, func(o ft.Outdating) bool { return o.At.After(t) })
}

func (c *statusBuilder) isUnderWayOrJustDone(run ft.MoveRun) bool {
	return run.Phase == ft.MoveIntent || run.Phase == ft.MoveDone && c.cluster.Now.Sub(run.Ended).Abs() <= leader.ReportLagMax
}

// isResyncingAfterSwitchover reports whether the guest's last switchover has outdated the replicas that are missing, and the leader is
// replacing them.
func (c *statusBuilder) isResyncingAfterSwitchover() bool {
	record := c.assessment.Record()
	f := record.Failover
	if f == nil || !f.Switch {
		return false
	}
	if record.FailoverInProgress() {
		return true
	}
	if f.End() != ft.EndSwapped || c.hasLostReplicaAfter(f.Ended.Add(leader.ReportLagMax)) {
		return false
	}
	m, run := c.recentMove()
	return c.isReprotectedByLeader() || c.lacksOnlyReplicaOf(m, run) || assess.RecentSwitchover(c.cluster.Now, *record.FailoverRecord) != nil
}
