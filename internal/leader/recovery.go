package leader

import (
	"cmp"
	"fmt"
	"time"

	"ftagent/internal/ft"
)

// This file tells operators, in the status, how a guest that is down will be recovered: automatically, after a wait, or only
// after a command. It decides nothing. It rephrases the Verdict on which the leader acts, or the state of the failover that is
// already open (FailoverRecord.FailoverInProgress).

// findRecovery sets how a guest that is down will be recovered, or what the operator must do.
func (c *statusBuilder) findRecovery() {
	guest := &c.guestStatus
	stoppedOnLiveHost := c.domain.isReported() && c.stateOf(guest.Host) == ft.StateAlive && !c.assessment.record.FailoverInProgress()
	if c.assessment.record.Diskless { // the guest cannot be started on its host, whose images are stale
		stoppedOnLiveHost = false
	}
	switch failure := startFailureOn(c.assessment.view.Host(c.assessment.record.Host), guest.UUID); {
	case failure != nil:
		c.findStartRecovery(*failure)
	case guest.Recovery != "": // findState has already set the recovery
	case stoppedOnLiveHost && c.protection.Crashes.Remedy != ft.RemedyNone && !c.protection.Crashes.NeedsOperator():
		guest.Recovery = ft.RecoveryAutomatic
	case stoppedOnLiveHost && c.isStartedByFtctl():
		guest.Recovery, guest.Help.Line = ft.RecoveryRepair, startCommand(guest.Name)
	case stoppedOnLiveHost && (c.pairStatus.Mechanism.Has(ft.DiskReplica) || len(c.pairStatus.Secondaries) == 0):
		guest.Recovery, guest.Help = ft.RecoveryRepair, virshStart(c.domain)
	case c.status.Leader != nil && !c.assessment.record.FailoverInProgress() && c.pairStatus.FailureImpact(c.hasSecondary()) == ft.ImpactManual:
		guest.Recovery = ft.RecoveryManual
	case c.assessment.pairInView != nil:
		guest.RecoveryStatus = c.decision.recovery(c.assessment)
	case !c.hasSecondary(): // without a view there is no verdict
		guest.Recovery = ft.RecoveryNone
	default:
		guest.Recovery = ft.RecoveryCheck
	}
}

// isStartedByFtctl reports whether ftctl start works for the guest. Unlike virsh start, it falls back to a replica if the host
// cannot start the guest.
func (c *statusBuilder) isStartedByFtctl() bool {
	return c.pairStatus.Mechanism.Has(ft.DiskReplica) && c.assessment.primary != nil && !c.assessment.primaryActive()
}

// hasSecondary reports whether the guest has a secondary on a host that is not dead.
func (c *statusBuilder) hasSecondary() bool {
	return c.guestStatus.Replica != "" && c.stateOf(c.guestStatus.Replica) != ft.StateDead
}

// recovery describes for the status how a failover would recover a guest that is down. It only rephrases the verdict, and
// decides nothing.
func (d *decision) recovery(a *Assessment) ft.RecoveryStatus {
	if record := a.record; record.FailoverInProgress() {
		if why := d.state.Trouble(*record.FailoverRecord); why != "" {
			return ft.RecoveryStatus{Recovery: ft.RecoveryBlocked, Detail: fmt.Sprintf("it cannot start on %s yet: %s", record.Failover.To, why)}
		}
		waitsFor := d.state.Attempt(*record.FailoverRecord).WaitReason
		return ft.RecoveryStatus{Recovery: ft.RecoveryAutomatic, Detail: cmp.Or(waitsFor, "it is being started on "+string(record.Failover.To))}
	}
	verdict := a.verdict()
	if verdict.Failover.To != "" && stateOf(d.view, verdict.Failover.To) != ft.StateDead {
		return d.failoverRecovery(a, verdict)
	}
	if old := a.newestOutdated(); old != nil {
		from := *a
		from.target = old
		return ft.RecoveryStatus{Recovery: ft.RecoveryOutdated, LosslessAdvice: from.losslessAdvice(), Detail: from.missingWritesText()}
	}
	return ft.RecoveryStatus{Recovery: ft.RecoveryNone, Detail: verdict.WhyUnsafe()}
}

// Trouble returns why the guest of an open failover is not running yet. It returns an empty string if nothing has gone wrong.
func (s State) Trouble(record ft.FailoverRecord) string {
	if attempt := s.Attempt(record); attempt.WaitReason != "" && !attempt.Queued {
		return attempt.WaitReason
	}
	return s.Replies.LastError(record)
}

// failoverRecovery describes for the status the recovery of a guest whose verdict has a failover target.
func (d *decision) failoverRecovery(a *Assessment, verdict Verdict) ft.RecoveryStatus {
	mode, wait := d.state.Settings.Failover.Mode, a.remainingWait(verdict)
	automatic := mode == FailoverAuto && !verdict.Confirm && d.pauseText() == ""
	status := ft.RecoveryStatus{Recovery: ft.RecoveryConfirm, Detail: cmp.Or(verdict.WhyUnsafe(), verdict.ForceReason)}
	switch {
	case verdict.NoMemory:
		status.Recovery = ft.RecoveryBlocked
	case wait > 0:
		status.Recovery, status.Until = ft.RecoveryWaits, d.now.Add(wait).Round(time.Second)
		if automatic && (verdict.ForceReason == "" || verdict.Wait > 0) {
			status.Recovery = ft.RecoveryAutomatic
		}
	case automatic && verdict.ForceReason == "" && a.awaitsNextReport():
		status.Recovery, status.Detail = ft.RecoveryAutomatic, "the failover will start when the loss is confirmed"
	case !verdict.Safe():
		status.Recovery = ft.RecoveryBlocked
	case verdict.ForceReason != "" || mode == FailoverOff: // the failover needs --force
		status.Recovery = ft.RecoveryForce
		status.LosslessAdvice = verdict.LosslessAdvice
		status.Detail = cmp.Or(verdict.ForceReason, "failover.mode is off")
		status.MayBeOn = verdict.MayBeOn
	case automatic:
		status.Recovery = ft.RecoveryAutomatic
	case verdict.CheckAdvice != "":
		status.Recovery, status.Detail = ft.RecoveryCheck, verdict.CheckAdvice
	case mode == FailoverAuto:
		status.Detail = "the leader does not start guests while the cluster is paused"
	}
	return status
}

// awaitsNextReport reports whether a failover waits only because the replica's host has yet to report the loss of the guest.
func (a *Assessment) awaitsNextReport() bool {
	return !a.isReplicatedPair() && a.needsOnlyTime() && a.checkTarget() != nil
}

// remainingWait returns how much longer the failover must wait if nothing changes except the time. The result is zero or negative if
// waiting does not help.
func (a *Assessment) remainingWait(verdict Verdict) time.Duration {
	if verdict.Safe() || a.isReplicatedPair() || a.checkTarget() != nil {
		return verdict.Wait
	}
	hv := a.view.Host(a.primaryHost)
	switch since, gone := a.state.GoneSince[a.pair]; {
	case gone && !a.shutOffOnPrimaryHost():
		return goneConfirmDelay - a.now.Sub(since)
	case !a.hostIsLost() || a.hostIsFenced():
		return 0
	case a.targetIsRequired() && a.target.guest.State.Active():
		return a.target.tolerance().FailoverDelay() - a.target.disconnectedFor()
	case !a.targetIsRequired() && hv != nil && hv.Left:
		return agentRestartGrace - a.hostSilence()
	}
	return a.state.lostAfter(a.view, a.primaryHost) - a.hostSilence()
}
