package failover

import (
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
)

// This file decides when the leader abandons an open failover, for example because the guest turns out to run elsewhere or the
// target cannot start it. The target (Failover.To) is the host that was asked to promote its replica. It "withdraws" by
// promising never to start the guest for this failover, after which its replica counts as outdated.

const (
	// FailuresMax is the number of failed promotions after which a failover may be abandoned.
	FailuresMax = 5
	// giveUpDelay is how long a reason to abandon a failover must persist, because a withdrawal costs the guest its replica.
	// Data safety does not depend on this time.
	giveUpDelay = 10 * time.Second
)

// considerGivingUp abandons a failover if there is a lasting reason to. It returns true if no promotion may be requested now,
// because the failover is being abandoned or another host reports the guest as active.
//
// Only the target knows whether it has started the guest or is about to. Ending the failover without asking could make the
// guest run twice. So the leader asks the target to withdraw, and the target's answer ends the failover (see
// endRefusedFailover). If the target refuses to withdraw, the promotion is requested again.
func (p *promoter) considerGivingUp(f ft.Failover, attempt *leader.Attempt) bool {
	rivalHost := assess.RivalHostOf(p.View, p.Record(f.Pair).Ownership, f)
	attempt.Why = p.whyGiveUp(f, attempt, rivalHost)
	switch {
	case attempt.Why.IsZero():
		attempt.GivingUpSince = time.Time{}
		return rivalHost != ""
	case attempt.GivingUpSince.IsZero():
		attempt.GivingUpSince = p.Now
	case p.Now.Sub(attempt.GivingUpSince) < giveUpDelay:
	case !attempt.MaybeAsked: // the target was never asked to start the guest, so it need not withdraw
		p.endAsFailed(f, attempt, attempt.Why)
		return true
	case p.Now.Sub(attempt.WithdrawAsked) >= leader.ResendInterval:
		attempt.WithdrawAsked = p.Now
		p.Request(leader.Action{Withdraw: p.failoverRequest(f, f.To)})
	}
	withdrawRefusal := p.State.Replies.ForFailover(f).WithdrawRefusal
	attempt.WaitReason = reasons.FailoverBeingAbandoned.With(f.Domain, attempt.Why)
	if withdrawRefusal != "" {
		attempt.WaitReason = reasons.WithdrawalRefused.With(attempt.Why, withdrawRefusal, text.Shell(f.Domain), reported.UndefineCommand(ft.Guest{Name: f.Domain}), f.To)
	}
	return rivalHost != "" || withdrawRefusal == ""
}

// whyGiveUp returns why the failover should be abandoned, or no reason. While the old host is lost, the leader keeps
// trying a failing target, because no other host could serve. Once the old host is online again, it is preferred to a target
// that keeps failing. It is also preferred to a target that was lost before it started the guest, because that replica has lost
// the writes that were not flushed.
func (p *promoter) whyGiveUp(f ft.Failover, attempt *leader.Attempt, rivalHost ft.HostID) ft.Reason {
	to, replies := p.View.Host(f.To), p.State.Replies.ForFailover(f)
	switch {
	case rivalHost != "" && reported.HasNotStarted(to, f.UUID):
		return reasons.RunsOnThirdHost.With(rivalHost)
	case deletedDuring(p.Cluster, f):
		return reasons.WasDeletedOn.With(f.From)
	case !WhyTryNextReplica(p.Cluster, f).IsZero(): // another replica should take over, and needs the target to release the shared disks
		return WhyTryNextReplica(p.Cluster, f)
	case f.Kind().Planned() || !hasStartablePrimary(p.View.Host(f.From), f.UUID):
	case attempt.TargetLost && isUnused(to, f.UUID):
		return reasons.TargetLostBeforeStart.With(f.To)
	case replies.Failures >= FailuresMax && reported.IsDown(to, f.UUID):
		return reasons.TargetFailedOldHostBack.With(f.To, replies.LastError, f.From)
	}
	return ft.Reason{}
}

// hasStartablePrimary reports whether a live host has the guest as a primary, and has not reported a failure to start it.
func hasStartablePrimary(hv *ft.HostView, uuid string) bool {
	return reported.HasReported(hv) && reported.IsPrimary(hv.Guest(uuid)) && reported.StartFailureOn(hv, uuid) == nil
}

// failuresBeforeNext is how many promotions may fail while another replica could take over.
const failuresBeforeNext = 2

// deletedDuring reports whether the guest of an open failover was deleted on its old host after the failover had begun. An
// earlier deletion does not count: if the ledger already knew of it, an operator has requested the failover in order to recover
// the guest.
func deletedDuring(c *assess.Cluster, f ft.Failover) bool {
	record := c.State.Ledger.FailoverRecord(f.Pair)
	if f.Kind().Planned() || record.Replicated || record.Diskless { // after a disk failure, an operator may remove the domain and still want the guest
		return false
	}
	return record.LastKnown.Deleted.IsZero() && reported.ReportsDeletion(c.View.Host(f.From), f.UUID)
}

// WhyTryNextReplica returns why an uncommitted failover should be abandoned in favour of another replica, or no reason if it should
// not.
func WhyTryNextReplica(c *assess.Cluster, f ft.Failover) ft.Reason {
	if !f.CannotHaveRun() || f.Kind() != ft.FailoverAfterLoss {
		return ft.Reason{}
	}
	switch replies := c.State.Replies.ForFailover(f); {
	case !c.Assess(f.Pair).HasNextTarget(f):
	case c.TargetMayOpenSharedDisks(f) && !reported.HasNotStarted(c.View.Host(f.To), f.UUID): // the target's paused process has the shared disks open
	case reported.OrDead(c.View.Host(f.To), f.To).State == ft.StateDead:
		return reasons.TargetLostToo.With(f.To)
	case replies.Failures >= failuresBeforeNext, AwaitsRepair(c, f):
		return reasons.TargetFailedToStart.With(f.To, replies.LastError)
	}
	return ft.Reason{}
}
