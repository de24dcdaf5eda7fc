package failover

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
)

// This file carries out a failover after it has been committed to the ledger, the replicated cluster state. In each Step the
// leader sends the next request, or ends the failover once the hosts' reports show its outcome. The source (f.From) is the
// guest's old host, and the target (f.To) is the host whose secondary is promoted.
//
// There are two planned kinds. In a drill, the source pauses the guest before the target is promoted. In a switchover, the
// source live-migrates the guest to the target. To "outdate" a replica is to record in the ledger that it may be missing
// writes.

// pauseResendInterval is the time after which a pause or a switchover is requested again.
const pauseResendInterval = 2 * time.Second

// continueAttempts advances each open failover by one step, and discards the attempts of finished failovers. An open failover
// is already committed, so its requests may be sent, repeatedly if necessary. The function iterates over the ledger instead of
// the view, because the view omits pairs whose hosts have never reported to this leader.
func (p *promoter) continueAttempts() {
	attempts := map[string]leader.Attempt{}
	for _, record := range p.State.Ledger.FailoverRecords {
		if !record.FailoverInProgress() {
			continue
		}
		f, attempt := *record.Failover, p.State.Attempt(record)
		attempt.FailoverID = f.ID()
		attempt.WaitReason = ft.Reason{}
		attempt.Queued = false
		switch {
		case !p.View.Majority:
			attempt.FirstAsked = time.Time{} // the time limit counts only while results can be recorded
		case f.Term != p.View.Leadership.Term: // an earlier leader began it, and may have asked the target to promote
			attempt = leader.Attempt{FailoverID: f.ID(), MaybeAsked: true}
			p.Propose(ledger.Entry{Kind: ledger.EntryFailover, Failover: &f})
		case f.Kind() == ft.FailoverByProgram:
			p.continueReplicated(f, &attempt)
		default:
			p.continueFailover(f, &attempt)
		}
		attempts[record.Pair] = attempt
	}
	p.State.Attempts = attempts
}

// continueFailover advances the failover of a mirrored guest or a COLO pair by one step. The invariant is that the old primary
// is never allowed to continue while the target may be serving or may hold newer writes. The order of the cases matters;
// DESIGN.md lists them in a table.
func (p *promoter) continueFailover(f ft.Failover, attempt *leader.Attempt) {
	kind, refusal := f.Kind(), p.State.Replies.Refusal(f)
	switch {
	case f.Restore: // no host is asked to promote anything; the restore defines the guest once this has ended
		p.endAsSucceeded(f)
	case isPromoted(p.View.Host(f.To), f), p.promotedWithoutMetadata(f, attempt):
		p.endAsSucceeded(f)
	case refusal != nil:
		p.endRefusedFailover(f, attempt, refusal)
	case kind == ft.FailoverSwitchover && p.isLostLongEnough(f.From) && p.ranWithoutMetadata(f, attempt):
		attempt.WaitReason = reasons.AwaitsLastWrites.With(f.Called(), f.From, f.To)
	case !WhyTryNextReplica(p.Cluster, f).IsZero() && !p.TargetMayOpenSharedDisks(f):
		p.endAsFailed(f, attempt, WhyTryNextReplica(p.Cluster, f))
	case p.mustAwaitTarget(f, attempt):
		attempt.TargetLost, attempt.WaitReason = true, reasons.AwaitsLastWrites.With(f.Called(), f.To, f.From)
	case p.isLostLongEnough(f.To) && p.ReleasedSharedDisks(f): // a promoted target has paused its guest by now, so the old primary may continue
		p.endAsFailed(f, attempt, reasons.HostLost.With(f.To))
	case p.isLostLongEnough(f.To) && p.endedBeforeHandOver(f):
		p.endAsFailed(f, attempt, reasons.TargetLostGuestStopped.With(f.To, f.From))
	case kind == ft.FailoverSwitchover && p.isLostLongEnough(f.From): // an ordinary failover can then start the replica
		p.endAsFailed(f, attempt, reasons.HostLost.With(f.From))
	case kind == ft.FailoverSwitchover && p.vanishedAfterHandOver(f, attempt):
		p.endAsFailed(f, attempt, reasons.UndefinedOnTarget.With(f.To))
	case kind == ft.FailoverSwitchover, kind == ft.FailoverDrill && attempt.LastAsked.IsZero() && !p.primaryPaused(f):
		p.askToPause(f, attempt)
	case p.considerGivingUp(f, attempt): // the failover is being abandoned, or the guest runs elsewhere
	case AwaitsRepair(p.Cluster, f):
		attempt.WaitReason = reasons.FailoverAwaitsRepair.With(f.Domain, assess.WhyNeitherCanStart(p.View, f))
	case !p.State.StartSlots[f.Pair].NotYet.IsZero(): // other guests must start first
		attempt.WaitReason, attempt.Queued = p.State.StartSlots[f.Pair].NotYet, true
	default:
		attempt.WaitReason = ft.FirstReason(p.pausedWithoutMetadata(f), p.whyAwaitsSharedDisks(f), attempt.WaitReason)
		p.askToPromote(f, attempt)
	}
}

// isPromoted reports whether the target's host reports that its instance has taken over.
func isPromoted(to *ft.HostView, f ft.Failover) bool {
	if to == nil || !to.Known {
		return false
	}
	g := to.Guest(f.UUID)
	if f.Switch && f.Committed {
		// The target of a committed switchover may have received only the definition, with the old host's metadata.
		if reported.IsPrimary(g) && !g.State.Active() {
			return true
		}
	}
	if !reported.IsPrimary(g) || reported.GenerationOf(g) != f.Generation {
		return false
	}
	// the guest serves, or an administrator has paused it since the promotion
	if g.State == ft.GuestRunning || g.Stopped == ft.StopPaused && !f.AwaitsCommit() {
		return true
	}
	// After a switchover the guest may already have stopped or be stuck on the target. It is the primary nevertheless, and the
	// switchover must end, because until then the guest cannot drop its replica.
	return f.Kind() == ft.FailoverSwitchover && (!g.State.Active() || isStuck(g.Health))
}

// promotedWithoutMetadata reports whether a failover must count as successful although the target reports the mirrored guest
// without metadata. No host promotes such a domain, and RecordGuests restores metadata only after the failover has ended.
// Failing the failover would outdate the target, whose disks were in sync and may have newer writes by now.
//
// In a switchover, only the handover shows that they were in sync. Until then the source can write without the target, which
// then declares itself outdated in the metadata that it has lost.
func (p *promoter) promotedWithoutMetadata(f ft.Failover, attempt *leader.Attempt) bool {
	return p.ranWithoutMetadata(f, attempt) && (!f.Switch || !p.mayKeepGuest(f))
}

// mayKeepGuest reports whether the source of a switchover may still have the guest as its primary. A host that an operator has
// given up does not count.
func (p *promoter) mayKeepGuest(f ft.Failover) bool {
	from := p.View.Host(f.From)
	if p.IsForgotten(f.From) && !reported.HasReported(from) {
		return false
	}
	return from == nil || !from.Known || keepsGuest(from, f.UUID)
}

// ranWithoutMetadata reports whether the target reports a mirrored guest without metadata that runs or may have run there, and
// the source does not serve. It does not apply to COLO, because a COLO secondary runs even before it is promoted.
func (p *promoter) ranWithoutMetadata(f ft.Failover, attempt *leader.Attempt) bool {
	to, record := p.View.Host(f.To), p.Record(f.Pair)
	if !assess.OfMirroredGuest(f, record.LastKnown.Settings.Mechanism) || !reported.HasReported(to) {
		return false
	}
	g := to.Guest(f.UUID)
	switch {
	case g == nil || g.Pair != nil:
		return false
	case f.Kind().Planned() && !p.primaryPaused(f) && !reported.HasNotStarted(p.View.Host(f.From), f.UUID): // the source may still serve
		return false
	case g.State.Active(): // a paused domain may be just the replica's process, which libvirt shows like a paused guest
		return g.State == ft.GuestRunning
	}
	return attempt.MaybeAsked && assess.RivalHostOf(p.View, record.Ownership, f) == "" // the guest may have run on the target
}

// keepsGuest reports whether the source of a switchover still has the guest as its primary. The target may then have declared
// itself outdated, and may be missing writes.
func keepsGuest(from *ft.HostView, uuid string) bool {
	return from != nil && reported.IsPrimary(from.Guest(uuid))
}

// endedBeforeHandOver reports whether the guest's process exited on the source of a switchover before the handover. The target
// never resumes such a guest, so the switchover can end without proof that the target is off, even if the guest has shared
// disks.
func (p *promoter) endedBeforeHandOver(f ft.Failover) bool {
	if f.Kind() != ft.FailoverSwitchover || f.Off {
		return false
	}
	from := p.View.Host(f.From)
	return reported.IsDown(from, f.UUID) && keepsGuest(from, f.UUID)
}

// vanishedAfterHandOver reports whether the source of a switchover has handed the guest over, and the guest has been missing on
// the target for giveUpDelay, for example after a reinstallation. Neither host would ever end such a switchover. The start of
// the wait is kept in Attempt.GivingUpSince.
func (p *promoter) vanishedAfterHandOver(f ft.Failover, attempt *leader.Attempt) bool {
	from, to := p.View.Host(f.From), p.View.Host(f.To)
	isHandedOver := reported.IsReporting(from) && !keepsGuest(from, f.UUID)
	if !isHandedOver || !reported.IsReporting(to) || to.Guest(f.UUID) != nil {
		attempt.GivingUpSince = time.Time{}
		return false
	}
	if attempt.GivingUpSince.IsZero() {
		attempt.GivingUpSince = p.Now
	}
	return p.Now.Sub(attempt.GivingUpSince) >= giveUpDelay
}

// pausedWithoutMetadata returns instructions for the operator if the target's domain is paused and has no metadata, and
// otherwise no reason. The domain could be the guest or the replica's process, and its host promotes neither.
func (p *promoter) pausedWithoutMetadata(f ft.Failover) ft.Reason {
	to := p.View.Host(f.To)
	if !reported.HasReported(to) {
		return ft.Reason{}
	}
	if g := to.Guest(f.UUID); g == nil || g.Pair != nil || g.State != ft.GuestPaused {
		return ft.Reason{}
	}
	return ft.JoinReasons(". ", reasons.TargetPausedWithoutMetadata.With(f.Domain, f.To), reasons.ResumeOrDestroyTarget.With(f.Domain))
}

// isStuck reports whether an agent has paused a primary, its own disk has failed, or its protection has been degraded for several seconds.
func isStuck(health *ft.ReplicationHealth) bool {
	if health == nil {
		return false
	}
	staysDegraded := health.Protection == ft.ProtectionDegraded && health.For >= 3*pauseResendInterval
	return health.Paused || health.LocalDiskError != "" || staysDegraded
}

// askToPromote asks the target's host to promote its secondary, unless it has just been asked.
func (p *promoter) askToPromote(f ft.Failover, attempt *leader.Attempt) {
	if attempt.FirstAsked.IsZero() {
		attempt.FirstAsked = p.Now
	}
	if p.Now.Sub(attempt.LastAsked) < leader.ResendInterval {
		return
	}
	attempt.MaybeAsked, attempt.LastAsked = true, p.Now
	r := p.failoverRequest(f, f.To)
	if f.Kind() == ft.FailoverByProgram {
		r.Request.Promotion = f.Promotion()
	}
	r.Request.Quiet = p.Assess(f.Pair).ExtraStartDelay(f)
	p.Request(leader.Action{Promote: r})
}

// askToPause asks the primary's host to pause its guest for a drill, or to switch it over. A drill fails if the guest is not
// paused within drillPauseTimeout, unless the secondary may already have been asked to serve. A switchover has no time limit, because
// sending the guest's memory can take long.
func (p *promoter) askToPause(f ft.Failover, attempt *leader.Attempt) {
	drill := f.Kind() == ft.FailoverDrill
	if drill && !attempt.MaybeAsked && p.Ago(f.At) >= drillPauseTimeout {
		p.endAsFailed(f, attempt, reasons.DrillPauseTimedOut.With(f.From, drillPauseTimeout))
		return
	}
	if p.Now.Sub(attempt.PauseAsked) < pauseResendInterval {
		return
	}
	attempt.PauseAsked = p.Now
	r := p.failoverRequest(f, f.From)
	if !drill {
		r.Request.To, r.Request.Off = f.To, f.Off
	}
	p.Request(leader.Action{Pause: r})
}

// primaryPaused reports whether the primary of a drill has stopped serving: it is paused and out of lock-step, it has no
// process, or its host has been lost for so long that it must be paused.
func (p *promoter) primaryPaused(f ft.Failover) bool {
	from := p.View.Host(f.From)
	if from == nil || from.State != ft.StateAlive {
		return p.isLostLongEnough(f.From)
	}
	g := from.Guest(f.UUID)
	if !from.Known || g == nil || !g.State.Active() {
		return from.Known
	}
	return g.State == ft.GuestPaused && g.Health != nil && g.Health.Mode == "none" // QEMU has left lock-step
}

// failoverRequest returns the request about an open failover for the instance on the given host.
func (p *promoter) failoverRequest(f ft.Failover, host ft.HostID) *leader.InstanceRequest {
	pair := f.Pair
	if old := reported.Find(p.Instances(f.Pair), ft.Instance{Host: host, UUID: f.UUID}); old.IsReported() && f.Kind() == ft.FailoverLastResort {
		pair = old.Guest.Pair.Name // a copy from an earlier protection may have another name, and its host would refuse to touch it
	}
	return &leader.InstanceRequest{At: host, Pair: f.Pair, Request: wire.SecondaryRef{
		Term: p.View.Leadership.Term, By: p.View.Leadership.Leader, Order: f.ID(), Pair: pair, UUID: f.UUID, Generation: f.Generation, Outdated: f.OutdatedGeneration,
		Replica: f.ReplicaGeneration,
	}}
}

// endAsSucceeded ends a failover whose target serves the guest.
func (p *promoter) endAsSucceeded(f ft.Failover) {
	end := ft.EndPromoted
	if f.Kind() == ft.FailoverSwitchover && !arrivedWithoutReplica(p.View.Host(f.To), f) {
		end = ft.EndSwapped
	}
	// The old host of an unprotected guest may have removed the metadata. It could then not tell that its copy is stale, and would run it.
	if f.OutdatedGeneration > 0 && p.Record(f.Pair).ProtectionEnded() {
		p.Propose(leader.Retirement(f.UUID, f.Generation-1, f.From))
	}
	p.endFailover(f, end, ft.Reason{})
}

// arrivedWithoutReplica reports whether the guest of a switchover has written on the target before the source's disks became its
// replica. That happens if someone resumes it there too early. The source may never hear of it, so the entry that ends the
// switchover must also outdate those disks.
func arrivedWithoutReplica(to *ft.HostView, f ft.Failover) bool {
	if !reported.HasReported(to) {
		return false
	}
	g := to.Guest(f.UUID)
	return reported.IsPrimary(g) && g.Pair.State() == ft.NeedsResync
}

// endAsFailed ends a failover whose target does not serve. The failover normally ends as failed, which outdates the target because it
// may have been partly promoted. A drill whose target was never asked to serve ends as void, which outdates nothing. A
// switchover also ends as void, because only its two hosts know where the guest is.
func (p *promoter) endAsFailed(f ft.Failover, attempt *leader.Attempt, why ft.Reason) {
	end := ft.EndFailed
	if kind := f.Kind(); kind == ft.FailoverSwitchover || kind == ft.FailoverDrill && !attempt.MaybeAsked {
		end = ft.EndVoid
	}
	p.endFailover(f, end, why)
}

// endRefusedFailover ends a failover after a host has definitely refused it. A failover to an outdated replica ends as void, because
// failing it would also outdate a current replica whose host may still return.
func (p *promoter) endRefusedFailover(f ft.Failover, attempt *leader.Attempt, refusal *ft.Refusal) {
	if refusal.Code == ft.RefusedEnded { // the guest has run on the target, so its old host must not resume it
		p.endAsSucceeded(f)
		return
	}
	f.Refused = refusal.Code
	switch {
	case refusal.Code == ft.RefusedWithdrawn:
		p.endAsFailed(f, attempt, ft.FirstReason(attempt.Why, ft.Verbatim(refusal.Detail), reasons.TargetHasWithdrawn.With(f.To)))
	case f.Kind() == ft.FailoverLastResort:
		p.endFailover(f, ft.EndVoid, ft.Verbatim(refusal.Detail))
	default:
		p.endAsFailed(f, attempt, ft.Verbatim(refusal.Detail))
	}
}

// endFailover proposes the ledger entry with the result of a failover. A failover whose target was lost on the way does not
// count as clean.
func (p *promoter) endFailover(f ft.Failover, end ft.FailoverEnd, detail ft.Reason) {
	f = f.WithEnd(end, detail.String())
	f.Deleted = end == ft.EndPromoted && deletedDuring(p.Cluster, f)
	f.Clean = f.Clean && !p.State.Attempt(p.State.Ledger.FailoverRecord(f.Pair)).TargetLost
	p.Propose(ledger.Entry{Kind: ledger.EntryFailoverResult, Failover: &f})
}

// drillPauseTimeout is how long the primary's host may take to pause its guest in a drill.
const drillPauseTimeout = 30 * time.Second

// promoter carries the open failovers through to their ends.
type promoter struct {
	*round.Round
}

// newPromoter returns a promoter for one Step.
func newPromoter(r *round.Round) *promoter {
	return &promoter{Round: r}
}

// isLostLongEnough reports whether a host is dead, and has not reported to this leader for so long that none of its guests can still be
// serving.
func (p *promoter) isLostLongEnough(h ft.HostID) bool {
	if hv := p.View.Host(h); hv != nil && hv.State != ft.StateDead {
		return false
	}
	return p.State.SilenceOf(p.Now, p.View, h) >= p.State.LostAfter(p.View, h)
}
