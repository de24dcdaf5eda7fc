package assess

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// This file decides whether a failover may begin. The leader uses the resulting Verdict for automatic failovers, for an
// operator's ftctl failover, and for the status. A pair is a protected guest together with its secondaries, and the target is
// the secondary that would take over. The ledger is the cluster state that Raft replicates, and membership is the gossip
// protocol that sees each host as alive, suspect or dead.

// Verdict says whether a pair can be failed over now.
//
// A failover must pass three kinds of rules. The checks in failoverchecks.go set Safety, and nobody can override them. The
// risks in failoverrisks.go set ForceReason, and an operator can accept them with --force. Confirm and StaysOnHost only keep the leader
// from starting the failover automatically.
type Verdict struct {
	Failover ft.Failover // the proposed failover; To is empty if no secondary could take over

	Safety
	// BecomesSafe is true if the failover is unsafe now, but will become safe without intervention if the primary's host stays lost
	// or the guest stays deleted.
	BecomesSafe bool
	// NoMemory is true if the failover is refused only because the target does not have the memory to start the guest.
	NoMemory bool
	// ForceReason is the reason why the failover needs --force. It is zero if --force is not needed.
	ForceReason ft.Reason
	// MayBeOn is true if the only reason for ForceReason is that the primary's host is not known to be powered off.
	MayBeOn bool
	// Wait is the time until ForceReason stops applying. It is zero if waiting does not help.
	Wait time.Duration
	// CheckAdvice tells the operator what to check before confirming, because the primary is probably but not certainly down. It is
	// zero if the primary is certainly down.
	CheckAdvice ft.Reason
	// Confirm is true if an operator must confirm the failover even in automatic mode, because a mirrored guest would be in
	// split brain if it still ran on its host or as a recovery instance on an archive.
	Confirm bool
	// StaysOnHost is true if a mirrored guest is down on a live host, and is failed over only at an operator's request.
	StaysOnHost bool
	// Changes describes what the failover would change or lose, so that the operator can be told beforehand. It is zero if
	// nothing changes.
	Changes ft.Reason
	// LosslessAdvice advises how to recover the guest with all of its data. It is zero if the failover loses no data, or if there is
	// no alternative.
	LosslessAdvice ft.Reason

	// Alive is true if the primary is serving, as far as the leader knows. No failover is offered then.
	Alive bool
	// Lost is true if the primary's host does not respond, even if membership has not noticed yet.
	Lost bool
	// Deleted is true if the guest was deleted on its host. No failover is offered then, because the deletion may be intended.
	Deleted bool
	// StartFailure is the reason why the guest's own host could not start it. It is nil if no start was withdrawn.
	StartFailure *ft.StartFailure
}

// Judge decides whether a pair can be failed over to its best secondary. The invariant is that two instances of a pair never
// serve at the same time. How the invariant is enforced depends on the pair:
//
//   - A mirrored guest with a required replica cannot complete a write without that replica: see requiredreplicas.go.
//   - A primary that is bound to its secondary (ft.FailoverRecord.Bound) may continue alone only after a ledger entry.
//     The ledger accepts either that entry or the failover, never both.
//   - The primary of a replicated pair must be known to be off: see replicated.go.
//   - Any other primary is paused by its agent fence_after after the host sent its last accepted report. The leader waits
//     for the longer promote_after, counted from when it received that report or became leader, so the pause comes first.
func Judge(now time.Time, s leader.State, v *ft.View, pair string) Verdict {
	return JudgeTo(now, s, v, pair, "")
}

// JudgeTo decides whether a pair can be failed over to its secondary on the host to. If to is empty, JudgeTo chooses the best
// secondary, as Judge does.
func JudgeTo(now time.Time, s leader.State, v *ft.View, pair string, to ft.HostID) Verdict {
	a := (&Cluster{Now: now, State: s, View: v}).Assess(pair)
	if to != "" && a.target != nil && a.target.Host.Host != to {
		a = a.WithTargetOn(to)
		if a == nil {
			return Verdict{Safety: SafetyBy(reasons.NoCurrentReplicaOnHost.With(to))}
		}
	}
	verdict := a.Verdict()
	verdict.BecomesSafe = !verdict.Safe() && !verdict.NoMemory && a.needsOnlyTime()
	return verdict
}

// needsOnlyTime reports whether a failover that is unsafe now will become safe if nothing changes except the time.
func (a *Assessment) needsOnlyTime() bool {
	if a.target == nil {
		return false
	}
	primaryHost := a.view.Host(a.primaryHost)
	if a.IsReplicatedPair() {
		return primaryHost != nil && primaryHost.State == ft.StateSuspect
	}
	if a.checkCluster() != nil {
		return false
	}
	if a.isGoneFromPrimaryHost() || a.startWasWithdrawn() {
		return true
	}
	if a.kernelAnswers() {
		return false
	}
	missedByMembership := primaryHost != nil && primaryHost.State != ft.StateAlive
	return missedByMembership || a.KernelSilent()
}

// Verdict selects the rules that apply to the guest, and uses them to decide whether the guest can be failed over now.
func (a *Assessment) Verdict() (verdict Verdict) {
	if a.IsReplicatedPair() {
		return a.judgeReplicated()
	}
	verdict.Alive = a.activeOnLiveHost()
	if a.target == nil {
		verdict.Failover.From, verdict.Safety = a.primaryHost, SafetyBy(a.WhyNoTarget())
		return verdict
	}
	verdict.Failover = a.ProposedFailover()
	verdict.Changes = ft.JoinReasons("; ", a.riskOfIntendedStop(), a.riskOfWaivedConsent(), a.riskOfChangedDisks())
	switch {
	case a.TargetIsRequired() && a.hostIsUnreachable():
		verdict = a.judgeRequired(verdict)
	case a.startWasWithdrawn():
		verdict = a.judgeWithdrawn(verdict)
	default:
		verdict = a.judgeStopped(verdict)
	}
	verdict = a.withHostReturnWait(verdict)
	verdict.Failover.Unsent = a.targetUnsent()
	verdict.Failover.Clean = a.isClean(verdict)
	verdict.Failover.Lossless = a.isLossless(verdict)
	verdict = a.withMemoryChecked(verdict)
	mayLoseData := a.mayLoseData() || !a.riskOfWaivedConsent().IsZero()
	if !verdict.ForceReason.IsZero() && mayLoseData {
		verdict.LosslessAdvice = a.losslessAdvice()
	}
	if restoredElsewhere := WhyNoAutomaticStart(&a.state.Ledger, verdict.Failover.UUID); !restoredElsewhere.IsZero() && !verdict.Alive {
		verdict.Confirm, verdict.CheckAdvice = true, ft.JoinReasons("; ", restoredElsewhere, verdict.CheckAdvice)
	}
	return verdict
}

// hostIsUnreachable reports whether the guest's host is not alive according to membership, does not answer the leader's probe,
// or is up but so cut off that the guest's writes are blocked.
func (a *Assessment) hostIsUnreachable() bool {
	return a.hostIsLost() || a.KernelSilent() || a.isStranded()
}

// judgeStopped completes the verdict for a primary that must be proven to have stopped. The proof can be its host's reports,
// its binding to the secondary, or the time that has passed.
func (a *Assessment) judgeStopped(verdict Verdict) Verdict {
	verdict.Safety = SafetyBy(a.CheckTarget(), a.checkPrimaryStopped())
	verdict.StaysOnHost, verdict.Deleted = a.staysOnHostAfterCrash(), a.isGoneFromPrimaryHost()
	if verdict.Deleted {
		verdict.ForceReason = a.deletionReason("it")
		verdict.CheckAdvice = a.deletionReason(a.view.Snapshot.Called(a.pair))
	}
	if !a.primaryIsBound() {
		verdict = a.judgeUnbound(verdict)
	}
	verdict.ForceReason = ft.JoinReasons("; ", verdict.Changes, verdict.ForceReason, a.riskOfUnseenGuest())
	verdict.MayBeOn = verdict.MayBeOn && verdict.Changes.IsZero() && a.riskOfUnseenGuest().IsZero()
	return verdict
}

// judgeUnbound adds the rules for a primary that could keep serving without its secondary. If several of these rules require
// --force, the verdict gives only the first reason.
func (a *Assessment) judgeUnbound(verdict Verdict) Verdict {
	if a.hostIsLost() { // only the elapsed time shows that the primary has been paused
		if verdict.Safe() {
			verdict.Safety, verdict.ForceReason, verdict.Wait = a.checkWaitedLongEnough()
		}
		verdict.CheckAdvice = a.powerCheckAdvice()
		verdict.Confirm = !verdict.CheckAdvice.IsZero() && a.targetIsDiskReplica()
	}
	if !verdict.ForceReason.IsZero() {
		return verdict
	}
	if wait := a.state.FencingWait(a.now, a.primaryHost); wait > 0 && verdict.Safe() {
		verdict.Wait, verdict.ForceReason = wait, reasons.BeingSwitchedOff.With(a.primaryHost)
		return verdict
	}
	verdict.ForceReason = ft.JoinReasons("; ", a.riskOfLostWrites(), a.riskOfSharedDisks())
	verdict.MayBeOn = a.riskOfLostWrites().IsZero() && a.sharedDiskCertainty() == hostSilent
	return verdict
}

// ProposedFailover returns the ledger record for a failover to the target. If the guest has several replicas, the failover gets
// a new generation (a number above those of all its copies), so that it can mark the other replicas as outdated.
func (a *Assessment) ProposedFailover() ft.Failover {
	target := a.target
	f := ft.Failover{
		Pair: a.pair, Domain: target.Guest.Name, UUID: target.Guest.UUID, From: a.primaryHost, To: target.Host.Host,
		Generation: target.Generation(), RecordRevision: a.record.Revision, Shared: reported.OnSharedStorage(target.Guest),
		Copied: a.targetIsDiskReplica() && target.Metadata().Copied() > 0, Without: a.disksLeftOut(),
	}
	hasReplicaSet := a.record.Replicas > 0
	if hasReplicaSet && a.TargetIsRequired() {
		f.ReplicaGeneration, f.Generation = f.Generation, a.nextGeneration()
	}
	return f
}
