package assess

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// This file has the failover rules for replicated pairs, in which two separate guests replicate at the application level, like
// a database and its standby. The standby's host promotes it by running a program that the operator has provided. Nothing stops
// the old primary, so a failover is automatic only if that primary is known to be off. For mirrored guests and COLO pairs, see
// verdict.go and failover/promotion.go.

// LostPrimaries returns the replicated pairs that have a secondary, and whose primary is not seen running.
func (c *Cluster) LostPrimaries() (lost []*ft.Pair) {
	alive := make(map[ft.HostID]bool, len(c.View.Hosts))
	for i := range c.View.Hosts {
		alive[c.View.Hosts[i].Host] = c.View.Hosts[i].State == ft.StateAlive
	}
	for i := range c.View.Snapshot.Pairs {
		p := &c.View.Snapshot.Pairs[i]
		if p.Mechanism.IsMirroredOrCOLO() || len(p.Secondaries) == 0 {
			continue
		}
		if p.Primary == nil || !alive[p.Primary.Host] {
			lost = append(lost, p)
		}
	}
	return lost
}

// LastPrimary returns where the primary runs or was last seen, by this leader or an earlier one.
func LastPrimary(s leader.State, p *ft.Pair) ft.HostID {
	if host := reported.PrimaryAt(p); host != "" {
		return host
	}
	x, _ := s.Ledger.Compliance.Of(p.Name)
	return x.Primary
}

// judgeReplicated decides whether a replicated pair can be failed over. Both instances are running guests, and nothing pauses a
// primary on an unreachable host. To prevent split brain, the primary must be known to be off, or an operator must confirm that
// with --force.
func (a *Assessment) judgeReplicated() (verdict Verdict) {
	s := *a.state
	v := a.view
	p := a.pairInView
	record := a.record
	from := a.primaryHost
	fromView := v.Host(from)
	verdict.Alive = p.Primary != nil && fromView != nil && fromView.State == ft.StateAlive
	if len(p.Secondaries) == 0 {
		verdict.Safety = SafetyBy(reasons.NoRunningSecondary.With())
		return verdict
	}
	verdict.Failover = ft.Failover{
		Pair: p.Name, Domain: p.FirstSecondary().Domain, UUID: p.FirstSecondary().UUID, From: from, To: p.FirstSecondary().Host,
		Generation: record.OutdatedUpTo + 1, RecordRevision: record.Revision, Replicated: true,
	}
	verdict.Safety = SafetyBy(CheckStandby(s, v, p, *record.FailoverRecord), checkNotServing(a.now, s, p, fromView))
	verdict.ForceReason = EarlierPromotionFailure(*record.FailoverRecord)
	if verdict.ForceReason.IsZero() {
		known := certaintyOf(s, from, fromView)
		verdict.ForceReason, verdict.MayBeOn = known.risk(from), known == hostSilent
	}
	return verdict
}

// CheckStandby returns an error if the state of the cluster or of the secondary prevents the failover of a replicated pair.
func CheckStandby(s leader.State, v *ft.View, p *ft.Pair, record ft.FailoverRecord) error {
	to := v.Host(p.FirstSecondary().Host)
	switch {
	case !v.Majority:
		return reasons.LeaderWithoutMajority.With()
	case record.FailoverInProgress():
		return reasons.FailoverUnderWay.With(record.Failover.To)
	case p.Conflict != "":
		return reasons.ConflictBlocksAction.With(p.Conflict)
	case to == nil || !reported.IsReporting(to):
		return reasons.TargetHostSilent.With(p.FirstSecondary().Host, "secondary")
	case reported.SecondaryMoveInProgress(s.Ledger.Run, p.Name) != nil:
		return reasons.SecondaryBeingMoved.With()
	case reported.PrimaryMoveInProgress(s.Ledger.Run, p.Name) != nil:
		return reasons.PrimaryBeingMoved.With()
	}
	switch g := to.Guest(p.FirstSecondary().UUID); {
	case g == nil || g.State != ft.GuestRunning:
		return reasons.SecondaryNeedsResume.With(p.FirstSecondary().Host)
	case g.PromotionError != "":
		return reasons.PromotionProgramBroken.With(g.PromotionError, to.Host)
	case g.Promotion == "":
		return reasons.PromotionProgramNeeded.With(p.FirstSecondary().Host)
	}
	return nil
}

// checkNotServing returns an error if the primary may still be serving on a host that is not dead. --force does not override
// this check.
func checkNotServing(now time.Time, s leader.State, p *ft.Pair, primaryHost *ft.HostView) error {
	switch {
	case primaryHost == nil || primaryHost.State == ft.StateDead:
		return nil
	case primaryHost.State == ft.StateSuspect:
		return reasons.HostNotDeadYet.With(primaryHost.Host)
	case p.Primary != nil:
		return reasons.PrimaryRuns.With(phrase.Primary(p.Mechanism), primaryHost.Host)
	case !reported.IsReporting(primaryHost):
		return reasons.GuestsNotReported.With(primaryHost.Host)
	}
	if since, ok := s.GoneSince[p.Name]; !ok || now.Sub(since) < goneConfirmDelay {
		return reasons.JustDisappeared.With(phrase.Primary(p.Mechanism), primaryHost.Host)
	}
	return nil
}

// EarlierPromotionFailure returns the reason if a promotion has already failed since the primary last served, and otherwise no
// reason. A failed promotion is not repeated automatically, because running the promotion program twice may do harm.
func EarlierPromotionFailure(record ft.FailoverRecord) ft.Reason {
	f := record.Failover
	if f == nil || f.Phase != ft.FailoverFailed {
		return ft.Reason{}
	}
	// Any further change to the count means that the primary has served since.
	if !record.Replicated || record.Revision != f.RecordRevision+countedByFailover {
		return ft.Reason{}
	}
	return reasons.EarlierPromotionFailed.With(f.To, f.Detail)
}

// countedByFailover is how much one failover adds to FailoverRecord.Revision: one at the start, one at the end.
const countedByFailover = 2
