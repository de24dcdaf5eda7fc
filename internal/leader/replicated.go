package leader

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// This file has the failover rules for replicated pairs, in which two separate guests replicate at the application level, like
// a database and its standby. The standby's host promotes it by running a program that the operator has provided. Nothing stops
// the old primary, so a failover is automatic only if that primary is known to be off. For mirrored guests and COLO pairs, see
// verdict.go and promotion.go.

// promotionLimit is how long the outcome of a promotion may stay open. The host's own limit,
// promotion.timeout, is shorter.
const promotionLimit = time.Hour + 5*time.Minute

// lostPrimaries returns the replicated pairs that have a secondary, and whose primary is not seen running.
func (d *decision) lostPrimaries() (lost []*ft.Pair) {
	alive := make(map[ft.HostID]bool, len(d.view.Hosts))
	for i := range d.view.Hosts {
		alive[d.view.Hosts[i].Host] = d.view.Hosts[i].State == ft.StateAlive
	}
	for i := range d.view.Snapshot.Pairs {
		p := &d.view.Snapshot.Pairs[i]
		if p.Mechanism.IsMirroredOrCOLO() || len(p.Secondaries) == 0 {
			continue
		}
		if p.Primary == nil || !alive[p.Primary.Host] {
			lost = append(lost, p)
		}
	}
	return lost
}

// isReporting reports whether a host is alive, has sent a recent report, and has a working libvirt, so that its list of guests
// is current. h may be nil.
func isReporting(h *ft.HostView) bool { return hasReported(h) && h.Detail == "" }

// hasReported reports whether a host is alive and has sent a recent report with a list of its guests. Unlike with isReporting,
// the list may be out of date because libvirt has stopped answering. h may be nil.
func hasReported(h *ft.HostView) bool {
	if h == nil || h.State != ft.StateAlive {
		return false
	}
	return h.Known && h.Fresh
}

// primaryAt returns the host on which the primary of a replicated pair runs. It returns an empty string for other kinds of
// pairs, or if no primary is seen.
func primaryAt(p *ft.Pair) ft.HostID {
	if p.Primary == nil || p.Mechanism.IsMirroredOrCOLO() {
		return ""
	}
	return p.Primary.Host
}

// lastPrimary returns where the primary runs or was last seen, by this leader or an earlier one.
func lastPrimary(s State, p *ft.Pair) ft.HostID {
	if host := primaryAt(p); host != "" {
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
		verdict.Safety = safetyBy(errors.New("it has no secondary that is known to be running"))
		return verdict
	}
	verdict.Failover = ft.Failover{
		Pair: p.Name, Domain: p.FirstSecondary().Domain, UUID: p.FirstSecondary().UUID, From: from, To: p.FirstSecondary().Host,
		Generation: record.OutdatedUpTo + 1, RecordRevision: record.Revision, Replicated: true,
	}
	verdict.Safety = safetyBy(checkStandby(s, v, p, *record.FailoverRecord), checkNotServing(a.now, s, p, fromView))
	verdict.ForceReason = earlierPromotionFailure(*record.FailoverRecord)
	if verdict.ForceReason == "" {
		known := certaintyOf(s, from, fromView)
		verdict.ForceReason, verdict.MayBeOn = known.riskText(from), known == hostSilent
	}
	return verdict
}

// checkStandby returns an error if the state of the cluster or of the secondary prevents the failover of a replicated pair.
func checkStandby(s State, v *ft.View, p *ft.Pair, record ft.FailoverRecord) error {
	to := v.Host(p.FirstSecondary().Host)
	switch {
	case !v.Majority:
		return errors.New("the leader has no majority")
	case record.FailoverInProgress():
		return fmt.Errorf("its failover to %s is under way", record.Failover.To)
	case p.Conflict != "":
		return errors.New("ftagent takes no action on it: " + p.Conflict)
	case to == nil || !isReporting(to):
		return fmt.Errorf("%s, the host of its secondary, is not responding", p.FirstSecondary().Host)
	case secondaryMoveInProgress(s.Ledger.Run, p.Name) != nil:
		return errors.New("its secondary is being moved; wait until the move has finished")
	case primaryMoveInProgress(s.Ledger.Run, p.Name) != nil:
		return errors.New("its primary is being moved; wait until it is known where it runs")
	}
	switch g := to.Guest(p.FirstSecondary().UUID); {
	case g == nil || g.State != ft.GuestRunning:
		return fmt.Errorf("its secondary is paused on %s; resume it first", p.FirstSecondary().Host)
	case g.PromotionError != "":
		return errors.New(g.PromotionError)
	case g.Promotion == "":
		return fmt.Errorf("%s has no promotion program for it; see \"Provide a promotion program\" in man 7 ftagent", p.FirstSecondary().Host)
	}
	return nil
}

// checkNotServing returns an error if the primary may still be serving on a host that is not dead. --force does not override
// this check.
func checkNotServing(now time.Time, s State, p *ft.Pair, primaryHost *ft.HostView) error {
	switch {
	case primaryHost == nil || primaryHost.State == ft.StateDead:
		return nil
	case primaryHost.State == ft.StateSuspect:
		return fmt.Errorf("%s is not responding, but has not been declared dead yet", primaryHost.Host)
	case p.Primary != nil:
		return fmt.Errorf("its primary is running on %s", primaryHost.Host)
	case !isReporting(primaryHost):
		return fmt.Errorf("%s is alive, but is not reporting its guests", primaryHost.Host)
	}
	if since, ok := s.GoneSince[p.Name]; !ok || now.Sub(since) < goneConfirmDelay {
		return fmt.Errorf("its primary has just disappeared from %s; try again in a few seconds", primaryHost.Host)
	}
	return nil
}

// earlierPromotionFailure returns the reason if a promotion has already failed since the primary last served, and otherwise an empty
// string. A failed promotion is not repeated automatically, because running the promotion program twice may do harm.
func earlierPromotionFailure(record ft.FailoverRecord) string {
	f := record.Failover
	if f == nil || f.Phase != ft.FailoverFailed {
		return ""
	}
	// Any further change to the count means that the primary has served since.
	if !record.Replicated || record.Revision != f.RecordRevision+countedByFailover {
		return ""
	}
	return fmt.Sprintf("its promotion on %s has failed: %s", f.To, f.Detail)
}

// countedByFailover is how much one failover adds to FailoverRecord.Revision: one at the start, one at the end.
const countedByFailover = 2

// recordPrimaryReturned records in the ledger (the cluster state) that a primary serves again after a failover was offered or
// has failed.
func (d *decision) recordPrimaryReturned(record ft.FailoverRecord) {
	if !record.Offered && earlierPromotionFailure(record) == "" {
		return
	}
	p := d.pairNow(record.Pair)
	if p == nil || p.Primary == nil || p.Mechanism.IsMirroredOrCOLO() {
		return
	}
	if stateOf(d.view, p.Primary.Host) != ft.StateAlive {
		return
	}
	d.propose(ledger.Entry{Kind: ledger.EntryServe, Instance: &ft.LeaseHolder{Pair: record.Pair, UUID: p.Primary.UUID, Host: p.Primary.Host}})
}

// continueReplicated takes the next step in the failover of a replicated pair. The host runs the promotion once, and returns
// the same outcome no matter how often it is asked, and by whom.
func (d *decision) continueReplicated(f ft.Failover, attempt *Attempt) {
	switch refusal := d.state.Replies.refusal(f); {
	case d.targetIsPrimary(f):
		d.endAsSucceeded(f)
	case refusal != nil:
		d.endRefusedFailover(f, attempt, refusal)
	case d.isLostLongEnough(f.To):
		d.endAsFailed(f, attempt, fmt.Sprintf("%s is lost, too", f.To))
	case !attempt.FirstAsked.IsZero() && d.now.Sub(attempt.FirstAsked) >= promotionLimit:
		d.endAsFailed(f, attempt, fmt.Sprintf("%s has not reported a result within %v", f.To, promotionLimit))
	default:
		d.askToPromote(f, attempt)
	}
}

// targetIsPrimary reports whether the failover's target host reports the former secondary as the pair's active primary.
func (d *decision) targetIsPrimary(f ft.Failover) bool {
	to := d.view.Host(f.To)
	if to == nil || !to.Known {
		return false
	}
	g := to.Guest(f.UUID)
	return isPrimary(g) && g.State.Active() && g.Pair.Name == f.Pair
}

// withoutOldPrimaries removes the old primaries from the instances of a replicated pair, and returns an alarm for each one whose host is
// online again. The ledger names the instance that took over. If that instance is reported, its own metadata must confirm that
// it is the primary.
func withoutOldPrimaries(name string, all []reportedInstance, record ft.FailoverRecord) ([]reportedInstance, []ft.Alarm) {
	if !record.Replicated || record.UUID == "" {
		return all, nil
	}
	isSuccessor := func(s reportedInstance) bool { return s.guest.UUID == record.UUID }
	i := slices.IndexFunc(all, isSuccessor)
	successorIsUnreported := i < 0 && record.Failover != nil && record.Failover.Phase == ft.FailoverDone
	if !successorIsUnreported && (i < 0 || all[i].guest.Pair.Role != ft.RolePrimary) {
		return all, nil
	}
	var current []reportedInstance
	var alarms []ft.Alarm
	for _, s := range all {
		if isSuccessor(s) || s.guest.Pair.Role != ft.RolePrimary {
			current = append(current, s)
			continue
		}
		if s.host.State != ft.StateAlive {
			continue
		}
		stateText := "is shut off"
		if s.guest.State.Active() {
			stateText = "is still running. Stop it, because writes that it accepts are lost"
		}
		var successor ft.Instance
		if i >= 0 {
			successor = *instanceOf(all[i])
		} else {
			successor = ft.Instance{Host: record.Failover.To, Domain: record.Failover.Domain}
		}
		alarms = append(alarms, ft.Alarm{
			Code: ft.AlarmStaleCopy, Host: s.host.Host, Pair: name,
			Text: fmt.Sprintf("%s on %s is the old primary of %s, and %s. Make it a standby for %s, then run ftctl pair set %s --primary %s --secondary %s",
				s.guest.Name, s.host.Host, name, stateText, successor.Host, name, text.Shell(string(successor.Host)+"/"+successor.Domain), text.Shell(string(s.host.Host)+"/"+s.guest.Name)),
		})
	}
	return current, alarms
}
