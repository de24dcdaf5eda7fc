package assess

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// This file tells operators, in the status, how a guest that is down will be recovered: automatically, after a wait, or only
// after a command. It decides nothing. It rephrases the Verdict on which the leader acts, or the state of the failover that is
// already open (FailoverRecord.FailoverInProgress).

// Recovery describes for the status how a failover would recover a guest that is down. It only rephrases the verdict, and
// decides nothing. Both results are for overview.GuestStatus.SetRecovery.
func (a *Assessment) Recovery() (status overview.RecoveryStatus, detail ft.Reason) {
	if record := a.record; record.FailoverInProgress() {
		if why := a.state.Trouble(*record.FailoverRecord); !why.IsZero() {
			return overview.RecoveryStatus{Recovery: overview.RecoveryBlocked}, reasons.CannotStartYet.With(record.Failover.To, why)
		}
		waitsFor := a.state.Attempt(*record.FailoverRecord).WaitReason
		return overview.RecoveryStatus{Recovery: overview.RecoveryAutomatic}, ft.FirstReason(waitsFor, reasons.BeingStarted.With(record.Failover.To))
	}
	verdict := a.Verdict()
	if verdict.Failover.To != "" && reported.StateOf(a.view, verdict.Failover.To) != ft.StateDead {
		return a.FailoverRecovery(verdict)
	}
	if old := a.NewestOutdated(); old != nil {
		from := *a
		from.target = old
		return overview.RecoveryStatus{Recovery: overview.RecoveryOutdated, LosslessAdvice: from.losslessAdvice().String()}, from.missingWrites()
	}
	return overview.RecoveryStatus{Recovery: overview.RecoveryNone}, verdict.WhyUnsafe()
}

// FailoverRecovery describes for the status the recovery of a guest whose verdict has a failover target.
func (a *Assessment) FailoverRecovery(verdict Verdict) (status overview.RecoveryStatus, detail ft.Reason) {
	mode, wait := a.state.Settings.Failover.Mode, a.remainingWait(verdict)
	automatic := mode == leader.FailoverAuto && !verdict.Confirm && !a.isClusterPaused()
	status.Recovery = overview.RecoveryConfirm
	detail = ft.FirstReason(verdict.WhyUnsafe(), verdict.ForceReason)
	switch {
	case verdict.NoMemory:
		status.Recovery = overview.RecoveryBlocked
	case wait > 0:
		status.Recovery, status.Until = overview.RecoveryWaits, a.now.Add(wait).Round(time.Second)
		if automatic && (verdict.ForceReason.IsZero() || verdict.Wait > 0) {
			status.Recovery = overview.RecoveryAutomatic
		}
	case automatic && verdict.ForceReason.IsZero() && a.awaitsNextReport():
		status.Recovery, detail = overview.RecoveryAutomatic, reasons.AwaitsConfirmedLoss.With()
	case !verdict.Safe():
		status.Recovery = overview.RecoveryBlocked
	case !verdict.ForceReason.IsZero() || mode == leader.FailoverOff: // the failover needs --force
		status.Recovery = overview.RecoveryForce
		status.LosslessAdvice = verdict.LosslessAdvice.String()
		detail = ft.FirstReason(verdict.ForceReason, reasons.FailoverModeOff.With())
		status.MayBeOn = verdict.MayBeOn
	case automatic:
		status.Recovery = overview.RecoveryAutomatic
	case !verdict.CheckAdvice.IsZero():
		status.Recovery, detail = overview.RecoveryCheck, verdict.CheckAdvice
	case mode == leader.FailoverAuto:
		detail = reasons.NoStartsWhilePaused.With()
	}
	return status, detail
}

// isClusterPaused reports whether an operator's pause of the cluster is in effect.
func (a *Assessment) isClusterPaused() bool {
	pause := a.state.Ledger.Controls.Pause
	return pause != nil && !pause.Over(a.now)
}

// awaitsNextReport reports whether a failover waits only because the replica's host has yet to report the loss of the guest.
func (a *Assessment) awaitsNextReport() bool {
	return !a.IsReplicatedPair() && a.needsOnlyTime() && a.CheckTarget() != nil
}

// remainingWait returns how much longer the failover must wait if nothing changes except the time. The result is zero or negative if
// waiting does not help.
func (a *Assessment) remainingWait(verdict Verdict) time.Duration {
	if verdict.Safe() || a.IsReplicatedPair() || a.CheckTarget() != nil {
		return verdict.Wait
	}
	hv := a.view.Host(a.primaryHost)
	switch since, gone := a.state.GoneSince[a.pair]; {
	case gone && !a.shutOffOnPrimaryHost():
		return goneConfirmDelay - a.now.Sub(since)
	case !a.hostIsLost() || a.hostIsFenced():
		return 0
	case a.TargetIsRequired() && a.target.Guest.State.Active():
		return a.target.Tolerance().FailoverDelay() - a.target.DisconnectedFor()
	case !a.TargetIsRequired() && hv != nil && hv.Left:
		return leader.AgentRestartGrace - a.hostSilence()
	}
	return a.state.LostAfter(a.view, a.primaryHost) - a.hostSilence()
}
