package leader

import (
	"errors"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ledger"
	"ftagent/internal/wire"
)

// FailoverSettings are the leader's [failover] configuration. The agent sets all of them.
type FailoverSettings struct {
	Mode         FailoverMode
	FenceAfter   time.Duration // 0: ft.DefaultFenceAfter
	PromoteAfter time.Duration // 0: ft.DefaultPromoteAfter
	// HasFence reports whether a host can be switched off through its fence devices without an operator;
	// nil: none can.
	HasFence func(ft.HostID) bool
	// ResetAfter is the usual ft.Report.ResetAfter of a host whose watchdog is armed. It is used for hosts that this
	// leader has never heard, because these may have one.
	ResetAfter time.Duration
}

// FailoverMode is who decides about a failover. The zero value is FailoverConfirm.
type FailoverMode uint8

// The modes.
const (
	FailoverConfirm FailoverMode = iota // an operator
	FailoverOff                         // an operator, with --force
	FailoverAuto                        // the leader
)

const (
	// goneFor is how long a primary must be reported as not running before its secondary takes over: two
	// reports.
	goneFor = 10 * time.Second
	// pauseWithin is how long the primary's host may take to halt its guest in a drill.
	pauseWithin = 30 * time.Second
)

func (s FailoverSettings) fenceAfter() time.Duration {
	return orElse(s.FenceAfter, ft.DefaultFenceAfter)
}

func (s FailoverSettings) promoteAfter() time.Duration {
	return orElse(s.PromoteAfter, ft.DefaultPromoteAfter)
}

// failovers goes through the COLO and mirrored pairs. It carries out open failovers, and starts,
// offers or delays others.
func (d *decision) failovers() {
	d.countSilence()
	d.switchOffs()
	d.state.Offers, d.state.Unresolved = nil, map[string]string{}
	if !d.view.Quorum {
		d.state.Gone = nil
		return
	}
	d.noteGone()
	// The view may lack a pair that is being failed over, if this leader has never heard its hosts.
	promoted := map[string]PromotionAsked{}
	for _, w := range d.state.Ledger.Records {
		if asked, ok := d.state.Promoted[w.Pair]; ok && w.Failing() && asked.Count == w.Failover.Count {
			promoted[w.Pair] = asked
		}
	}
	d.state.Promoted = promoted
	for _, w := range d.state.Ledger.Records {
		if w.Failing() && !w.Replicated {
			d.carryFailover(*w.Failover)
		}
	}
	for _, c := range d.view.Protected {
		record := d.state.Ledger.ServeRecord(c.Pair)
		if !record.Failing() {
			d.offer(d.judge(c.Pair), record)
		}
	}
}

// countSilence records since when this leader has had a quorum without interruption. Before that, it
// may not have heard anybody, and another host may have led.
func (d *decision) countSilence() {
	switch {
	case !d.view.Quorum:
		d.state.Leads = time.Time{}
	case d.state.Leads.IsZero():
		d.state.Leads = d.now
	}
}

// noteGone records since when the hosts of primaries have reported that these are not running.
func (d *decision) noteGone() {
	gone := map[string]time.Time{}
	for _, c := range d.view.Protected {
		j := evidence{v: d.view, record: d.state.Ledger.ServeRecord(c.Pair), pair: c.Pair}
		j.look(d.halves(c.Pair))
		hv := d.view.Host(j.primaryHost)
		if !hasTold(hv) || j.primary != nil && j.primary.guest.State.Active() {
			continue
		}
		gone[c.Pair] = d.now
		if at, ok := d.state.Gone[c.Pair]; ok {
			gone[c.Pair] = at
		}
	}
	d.state.Gone = gone
}

// offer starts a failover or offers it to the operators, depending on the mode.
func (d *decision) offer(p Verdict, record ft.ServeRecord) {
	if p.Alive || p.Deleted || p.Failover.To == "" || p.Unsafe != "" || p.Wait > 0 {
		return
	}
	p.Failover.Detail = p.Insist
	cause := fmt.Sprintf("%s is lost", p.Failover.From)
	if hv := d.view.Host(p.Failover.From); hv != nil && hv.State != ft.StateDead {
		p.Ended, cause = true, fmt.Sprintf("its primary has ended on %s", p.Failover.From)
	}
	d.state.Offers = append(d.state.Offers, p)
	mode := d.state.Settings.Failover.Mode
	switch {
	case mode == FailoverAuto && p.Insist == "" && !p.Confirm && d.paused() == "":
		d.propose(ledger.Entry{Kind: ledger.EntryFailover, Failover: &p.Failover, Stamped: ft.Stamped{Reason: cause}})
	case mode != FailoverOff && !record.Offered:
		d.propose(ledger.Entry{Kind: ledger.EntryOffer, Failover: &p.Failover})
	}
}

// carryFailover completes an open failover. Its entry is committed, so requests may now be sent, more
// than once if necessary.
func (d *decision) carryFailover(f ft.Failover) {
	if f.Term != d.view.Leadership.Term {
		d.state.Promoted[f.Pair] = PromotionAsked{Count: f.Count}
		d.propose(ledger.Entry{Kind: ledger.EntryFailover, Failover: &f})
		return
	}
	to, from := d.view.Host(f.To), d.view.Host(f.From)
	asked := d.state.Promoted[f.Pair]
	sent := asked.At
	no := d.state.Refused[f.Pair]
	switch {
	case to != nil && d.promoted(to, f):
		d.endFailover(f, ft.FailoverDone, "")
	case no.refuses(f):
		f.Refused = no.Code
		d.endFailover(f, ft.FailoverFailed, no.Detail)
	case d.lostFor(f.To) && d.mayHaveWritten(f), asked.Lost && !hasTold(to) && !d.forgot(f.To):
		d.awaitHeir(f)
	case d.lostFor(f.To) && d.letGo(f):
		// If it was promoted, it has halted itself by now, so the primary may continue.
		d.endFailover(f, ft.FailoverFailed, fmt.Sprintf("%s is lost, too", f.To))
	case f.Switch && d.lostFor(f.From):
		// Whatever happened to its memory, the copy is started as for any lost host.
		d.endFailover(f, ft.FailoverFailed, fmt.Sprintf("%s is lost", f.From))
	case f.Switch:
		d.halt(f)
	case f.Planned && sent.IsZero() && !d.halted(from, f):
		d.halt(f)
	case d.givesUp(to, from, f):
	case d.now.Sub(sent) >= resendAfter:
		d.state.Promoted[f.Pair] = PromotionAsked{f.Count, d.now, asked.Lost}
		d.actions = append(d.actions, Action{Promote: d.request(f, f.To)})
	}
}

// promoted reports whether the host reports the secondary as the serving guest. After a switchover it may have stopped, been
// halted or lost its copy there already. It is the primary all the same, and can leave its copy only after the switchover has ended.
func (d *decision) promoted(h *ft.HostView, f ft.Failover) bool {
	g := h.Guest(f.UUID)
	if !h.Known || g == nil || g.Pair == nil || g.Pair.Role != ft.RolePrimary || g.Pair.Replication == nil || g.Pair.Replication.Generation != f.Generation {
		return false
	}
	waits := g.Health != nil && (g.Health.Stands || g.Health.Protection == ft.ProtectionDegraded && g.Health.For >= 3*pauseAgain)
	return g.State == ft.GuestRunning || g.Stopped == ft.StopPaused || f.Switch && (!g.State.Active() || waits)
}

// endFailover ends a failover. A secondary that may have been asked to serve is obsolete after a failure. Only the agents
// of a switch know whether the guest has moved, so the ledger decides nothing about its halves.
func (d *decision) endFailover(f ft.Failover, phase ft.FailoverPhase, detail string) {
	f.Phase, f.Detail, f.Void = phase, detail, phase == ft.FailoverFailed && (f.Switch || f.Planned && !d.maybeAsked(f))
	// An outdated replica whose host has refused must not cost the guest a current one, whose host may come back.
	f.Void = f.Void || f.Outdated > 0 && phase == ft.FailoverFailed && d.state.Refused[f.Pair].refuses(f)
	f.Swapped = f.Switch && phase == ft.FailoverDone
	d.propose(ledger.Entry{Kind: ledger.EntryFailoverResult, Failover: &f})
}

// maybeAsked reports whether the secondary may have been asked to serve, by this leader or an earlier one.
func (d *decision) maybeAsked(f ft.Failover) bool {
	_, asked := d.state.Promoted[f.Pair]
	return asked
}

// halt asks the primary's host to halt its guest for a drill, or to move it to its copy. There is no time limit for copying
// memory, nor for a primary whose secondary may be about to serve.
func (d *decision) halt(f ft.Failover) {
	if !f.Switch && !d.maybeAsked(f) && d.ago(f.At) >= pauseWithin {
		d.endFailover(f, ft.FailoverFailed, fmt.Sprintf("%s has not paused its guest within %v", f.From, pauseWithin))
		return
	}
	if at, ok := d.state.Halts[f.Pair]; ok && d.now.Sub(at) < pauseAgain {
		return
	}
	halts := map[string]time.Time{f.Pair: d.now}
	for p, at := range d.state.Halts {
		if p != f.Pair && d.now.Sub(at) < pauseWithin {
			halts[p] = at
		}
	}
	d.state.Halts = halts
	r := d.request(f, f.From)
	if f.Switch {
		r.Request.To = f.To
	}
	d.actions = append(d.actions, Action{Pause: r})
}

// pauseAgain is the time after which a halt is requested again.
const pauseAgain = 2 * time.Second

// halted reports whether the primary in a drill is paused and no longer in COLO, or must have been
// halted because its host is lost.
func (d *decision) halted(from *ft.HostView, f ft.Failover) bool {
	if from == nil || from.State != ft.StateAlive {
		return d.lostFor(f.From)
	}
	g := from.Guest(f.UUID)
	if !from.Known || g == nil || !g.State.Active() {
		return from.Known
	}
	return g.State == ft.GuestPaused && g.Health != nil && g.Health.Mode == "none"
}

// Settled reports whether a primary that has asked to leave its secondary need not ask again. If an answer
// was lost, which it notes in lost, the ledger may say that the secondary is obsolete. From then on only the
// leader's own answer settles the question.
func Settled(err error, lost *bool) bool {
	no, f := new(ft.Refusal), new(ft.Fault)
	if err == nil || errors.As(err, &no) {
		return true
	}
	*lost = *lost || !errors.As(err, &f) || !f.Undone
	return !*lost
}

// KeepsWaiting reports whether a primary that asks whether it may serve is paused and stays so. Then the
// answer needs no entry in the ledger. A paused primary asks every second, for as long as its failover is
// under way or the host that took over is lost.
func KeepsWaiting(w ft.ServeRecord, a wire.LeaseRequest, v *ft.View) bool {
	if a.Standalone || a.Down || !w.Failing() && !w.Stale(a.Half.Host, a.Half.Generation) {
		return false
	}
	hv := v.Host(a.Half.Host)
	if hv == nil || !hv.Known {
		return false
	}
	g := hv.Guest(a.Half.UUID)
	may, ok := Superseded(w, a, v)
	return g != nil && g.State == ft.GuestPaused && ok && may == ft.LeaseWait
}

// lostFor reports whether a host is dead, and has not been heard by this leader for so long that no
// guest there can still be serving.
func (d *decision) lostFor(h ft.HostID) bool {
	if hv := d.view.Host(h); hv != nil && hv.State != ft.StateDead {
		return false
	}
	return d.state.SilenceOf(d.now, d.view, h) >= d.state.lostAfter(d.view, h)
}

func (d *decision) request(f ft.Failover, at ft.HostID) *HalfRequest {
	return &HalfRequest{At: at, Count: f.Count, Request: wire.SecondaryRef{
		Term: d.view.Leadership.Term, By: d.view.Leadership.Leader, Pair: f.Pair, UUID: f.UUID, Generation: f.Generation, Outdated: f.Outdated,
	}}
}
