package failover

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/hostloss"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
)

// This file has the part of Step that drives failovers. For each pair (a protected guest with its
// secondaries) it obtains a Verdict. If the verdict allows a failover, the leader either commits one to the ledger, the
// replicated cluster state, or offers it to the operators. promotion.go carries out the failovers that are committed.

// Driver begins or offers the failovers that the verdicts allow.
type Driver struct {
	*round.Round
	promoter *promoter
	fencer   *hostloss.Fencer
	prober   *hostloss.Prober
}

// NewDriver returns a Driver for one Step.
func NewDriver(r *round.Round) *Driver {
	return &Driver{Round: r, promoter: newPromoter(r), fencer: hostloss.NewFencer(r), prober: hostloss.NewProber(r)}
}

// AdvanceFailovers is the failover phase of Step. It fences lost hosts, advances the open failovers, and begins or offers new ones.
// Without a majority it begins nothing, because another leader may exist.
func (d *Driver) AdvanceFailovers() {
	d.trackMajority()
	if !d.PauseText().IsZero() {
		d.State.PausedAt = d.Now
	}
	d.fencer.FenceLostHosts()
	lastProbed := d.State.Probing
	d.State.Offers = nil
	d.State.Waiting = nil
	d.State.Probing = map[ft.HostID]time.Time{}
	d.promoter.continueAttempts()
	if !d.View.Majority {
		d.State.GoneSince = nil
		return
	}
	lost := d.LostPrimaries()
	d.recordStoppedPrimaries(lost)
	d.prober.RecordLastHeartbeats()
	d.prober.ProbeHostsOfUnpairedGuests(lastProbed)
	for _, pair := range d.inStartOrder() { // guests with a higher priority get their targets' memory first
		if a := d.AssessWithMemoryLeft(pair); !a.Record().FailoverInProgress() {
			if a.WantsProbe() {
				d.prober.RequestProbe(a.PrimaryHost(), lastProbed)
			}
			d.recordUnwatched(a)
			d.endForgottenStart(a)
			if a.IsKnownToServe() { // This holds for nearly all guests, and a verdict is expensive.
				continue
			}
			verdict := a.Verdict()
			d.recordWaiting(a, verdict)
			hasBegun := d.beginOrOfferFailover(verdict, a.Record())
			d.PromiseMemory(a, verdict, hasBegun)
		}
	}
	for _, record := range d.State.Ledger.FailoverRecords {
		if record.Replicated && !record.FailoverInProgress() {
			d.recordPrimaryReturned(record)
		}
	}
	for _, p := range lost {
		if a := d.Assess(p.Name); !a.Record().FailoverInProgress() {
			d.beginOrOfferFailover(a.Verdict(), a.Record())
		}
	}
}

// trackMajority records in State.MajoritySince since when this leader has had an uninterrupted majority. The time for which a host has
// been unreachable counts only from then on, because earlier the host may have been reporting to another leader.
func (d *Driver) trackMajority() {
	switch {
	case !d.View.Majority:
		d.State.MajoritySince = time.Time{}
	case d.State.MajoritySince.IsZero():
		d.State.MajoritySince = d.Now
	}
}

// recordStoppedPrimaries records in State.GoneSince since when each primary's host has reported that the primary is not running. It
// checks all mirrored guests and COLO pairs, and the given replicated pairs.
func (d *Driver) recordStoppedPrimaries(replicated []*ft.Pair) {
	gone := map[string]time.Time{}
	markGone := func(pair string) { gone[pair] = cmp.Or(d.State.GoneSince[pair], d.Now) }
	for i := range d.View.Protected {
		if a := d.Assess(d.View.Protected[i].Pair); !a.PrimaryActive() && reported.HasReported(d.View.Host(a.PrimaryHost())) {
			markGone(a.PairName())
		}
	}
	for _, g := range d.View.Deleted {
		markGone(g.Pair)
	}
	for _, p := range replicated {
		if p.Primary == nil && reported.IsReporting(d.View.Host(assess.LastPrimary(d.State, p))) {
			markGone(p.Name)
		}
	}
	d.State.GoneSince = gone
}

// beginOrOfferFailover acts on a verdict that allows a failover. In automatic mode it proposes the failover, unless the verdict needs an
// operator. Otherwise it records an offer for the operators, unless failovers are turned off.
func (d *Driver) beginOrOfferFailover(verdict assess.Verdict, record *reported.Record) (hasBegun bool) {
	if verdict.Failover.To == "" || !verdict.Safe() || verdict.Wait > 0 {
		return false
	}
	if d.State.AwaitsArchives { // a recovery instance of the guest may be running on an archive
		return false
	}
	if verdict.Alive || verdict.Deleted || verdict.StaysOnHost {
		return false
	}
	verdict.Failover.Detail = verdict.ForceReason.String()
	offer := leader.Offer{
		Failover: verdict.Failover, StartFailure: verdict.StartFailure,
		ForceReason: verdict.ForceReason, CheckAdvice: verdict.CheckAdvice, LosslessAdvice: verdict.LosslessAdvice,
	}
	cause := reasons.HostLost.With(verdict.Failover.From)
	if hv := d.View.Host(verdict.Failover.From); hv != nil && hv.State != ft.StateDead && !verdict.Lost {
		offer.Ended = true
		cause = reasons.StoppedUnexpectedly.With(verdict.Failover.From)
		if g := hv.Guest(verdict.Failover.UUID); g != nil && g.Breakdown != ft.BreakdownNone {
			cause = ft.Verbatim(g.Breakdown.Text(verdict.Failover.From))
		}
	}
	if verdict.StartFailure != nil {
		cause = ft.Verbatim(verdict.StartFailure.Text(verdict.Failover.From))
	}
	d.State.Offers = append(d.State.Offers, offer)
	mode := d.State.Settings.Failover.Mode
	switch {
	case d.State.Automatic(d.Now) && verdict.ForceReason.IsZero() && !verdict.Confirm:
		d.Propose(ledger.Entry{Kind: ledger.EntryFailover, Failover: &verdict.Failover, AuditInfo: ft.AuditInfo{Reason: cause.String()}})
		return true
	case mode != leader.FailoverOff && !record.Offered:
		d.Propose(ledger.Entry{Kind: ledger.EntryOffer, Failover: &verdict.Failover})
	}
	return false
}

// recordUnwatched stores in the ledger what only the replica's host has learned about a guest. The leader and that host would both
// forget it when they restart.
func (d *Driver) recordUnwatched(a *assess.Assessment) {
	if lastKnown := a.LearnedFromTarget(); lastKnown != nil {
		d.Propose(ledger.Entry{Kind: ledger.EntryObserved, LastKnown: []ft.LastKnownChange{{Pair: a.PairName(), UUID: a.Record().UUID, LastKnown: *lastKnown}}})
	}
}

// inStartOrder returns the names of the mirrored and COLO guests, with the highest priority first.
func (d *Driver) inStartOrder() []string {
	names := make([]string, len(d.View.Protected))
	for i := range d.View.Protected {
		names[i] = d.View.Protected[i].Pair
	}
	slices.SortFunc(names, assess.StartOrders(d.State.Ledger.FailoverRecords).Compare)
	return names
}

// endForgottenStart ends an old note of a guest whose writes wait for its replica again. The request of the guest's host may
// have been lost, and the guest would then never be failed over automatically.
func (d *Driver) endForgottenStart(a *assess.Assessment) {
	note := a.Record().StartNote
	if !note.IsOpen() || d.Now.Sub(note.At).Abs() < assess.StartNoteAge {
		return
	}
	if note.Resize && !reported.IsReporting(d.View.Host(a.Record().Host)) { // The heartbeats continue in a gap that a dead agent has left open.
		return
	}
	if a.Target().IsReported() && a.Target().GetsHeartbeats() {
		note.Ended = true
		d.Propose(ledger.NoteStart(ft.LeaseHolder{Pair: a.PairName(), UUID: a.Record().UUID, Host: a.Record().Host, StartNote: note}))
	}
}
