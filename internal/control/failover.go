package control

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/ledger"
	"ftagent/internal/wire"
)

const (
	// promoteTimeout limits a promotion request. A promotion takes some tenths of a second; after the timeout it is
	// requested again.
	promoteTimeout = 10 * time.Second
	// haltTimeout limits a halt request.
	haltTimeout = 15 * time.Second
)

// promote tells the host of a secondary to promote it. Its report shows whether it serves. Refusals and errors are
// remembered for the next Step.
func (l *Controller) promote(ctx context.Context, h leader.HalfRequest) {
	ctx, cancel := context.WithTimeout(ctx, promoteTimeout)
	defer cancel()
	err := l.peers.Promote(ctx, h.At, h.Request)
	l.unaccepted("promotion", h, err)
	var no *ft.Refusal
	switch {
	case ft.UnknownField(err) == "outdated":
		l.refuses(h, &ft.Refusal{Code: ft.RefusedVersion, Detail: fmt.Sprintf("ftagent on %s is too old to start an outdated replica: upgrade it", h.At)})
	case errors.As(err, &no) && (no.Code == ft.RefusedFenced || no.Code == ft.RefusedNotHere || no.Code == ft.RefusedNotSecondary || no.Code == ft.RefusedPromotion):
		l.refuses(h, no)
	case err != nil && h.Request.Promotion == nil && (no == nil || no.Code != ft.RefusedStaleTerm):
		l.fails(h, err)
	}
	l.Wake()
}

// fails remembers why a guest could not be started on its new host.
func (l *Controller) fails(h leader.HalfRequest, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.replies = l.replies.Failed(h, err)
}

// abandons reports whether a half may not begin to serve, because its failover is being given up.
func (l *Controller) abandons(w ft.ServeRecord, h ft.LeaseHolder) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.newest.Abandons(w, h)
}

// unresolved returns why a failover that is under way waits for its lost host; empty: it does not.
func (l *Controller) unresolved(w ft.ServeRecord) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.newest.Attempt(w).Waits
}

// trouble returns why the guest of a failover that is under way does not run yet; empty: nothing has failed.
func (l *Controller) trouble(w ft.ServeRecord) string {
	if why := l.unresolved(w); why != "" {
		return why
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.replies.LastError(w)
}

// refuses remembers a definite refusal for the next Step.
func (l *Controller) refuses(h leader.HalfRequest, no *ft.Refusal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.replies = l.replies.Refused(h, no)
}

// halt tells the host of a primary to halt it, or to hand it to its copy. Reports show when it is paused or gone.
func (l *Controller) halt(ctx context.Context, h leader.HalfRequest) {
	ctx, cancel := context.WithTimeout(ctx, haltTimeout)
	defer cancel()
	err := l.peers.Pause(ctx, h.At, h.Request)
	l.unaccepted("halt", h, err)
	if no := new(ft.Refusal); errors.As(err, &no) && (h.Request.To != "" && no.Code != ft.RefusedStaleTerm || no.Code == ft.RefusedMember) {
		l.refuses(h, no)
	}
	l.Wake()
}

func (l *Controller) unaccepted(what string, h leader.HalfRequest, err error) {
	if err != nil {
		l.log.Warn().Err(err).Str("pair", h.Request.Pair).Str("host", string(h.At)).Msg(what + " not accepted")
	}
}

// failoverAlarms returns alarms for pairs that can be failed over, or whose failover does not succeed, and for guests that run twice.
func (l *Controller) failoverAlarms() []ft.Alarm {
	var out []ft.Alarm
	for _, w := range l.Voter.Ledger().Records {
		f := w.Failover
		if why := l.unresolved(w); why != "" {
			out = append(out, ft.Alarm{Code: ft.AlarmFailover, Host: f.To, Pair: w.Pair, Text: why})
		} else if why := l.trouble(w); why != "" {
			out = append(out, ft.Alarm{Code: ft.AlarmFailover, Host: f.From, Pair: w.Pair, Text: fmt.Sprintf("%s does not start on %s: %s; repair the cause there, and the leader starts it", w.Pair, f.To, why)})
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.newest.Offers {
		f := p.Failover
		text := fmt.Sprintf("%s is lost with the primary of %s", f.From, f.Pair)
		if p.Ended {
			text = fmt.Sprintf("the primary of %s has ended on %s", f.Pair, f.From)
		}
		text += fmt.Sprintf(": it can be failed over to %s: ftctl failover %s", f.To, f.Pair)
		if p.Insist != "" {
			text += " --force (" + p.Insist + ")"
		}
		if p.Look != "" {
			text += ". " + p.Look
		}
		out = append(out, ft.Alarm{Code: ft.AlarmFailover, Host: f.From, Pair: f.Pair, Text: text})
	}
	out = append(out, l.newest.Alarms...)
	for _, w := range l.newest.Waiting {
		out = append(out, ft.Alarm{Code: ft.AlarmFailover, Host: w.Host, Text: w.Text})
	}
	return out
}

// judged is a pair as this leader sees it at one moment.
type judged struct {
	view     ft.View
	verdict  leader.Verdict
	is       wire.FailoverView
	outdated ft.Failover // to is.Outdated
}

// judge evaluates a pair by what this leader sees now.
func (l *Controller) judge(pair string) (j judged, err error) {
	j.view = l.view()
	v := &j.view
	if ft.PairByName(v.Snapshot.Pairs, pair) == nil {
		return j, noPair(v, pair)
	}
	l.mu.Lock()
	state := l.newest
	l.mu.Unlock()
	state.Ledger, state.Settings = l.Voter.Ledger(), l.settings()
	p, record := leader.Judge(time.Now(), state, v, pair), state.Ledger.ServeRecord(pair)
	j.verdict, j.is = p, wire.FailoverView{
		Pair: pair, Mode: l.cfg.Failover.Mode, Record: record,
		To: p.Failover.To, Unsafe: p.Unsafe, Insist: p.Insist, Look: p.Look, Changes: p.Changes, Alive: p.Alive, Trouble: l.trouble(record),
	}
	if c := v.ProtectedPair(pair); c != nil {
		j.is.Protection = &c.Protection
		j.is.Outdated, j.outdated = leader.JudgeOutdated(time.Now(), state, v, pair)
	}
	return j, nil
}

// FailoverStatus reports whether a COLO pair can be failed over, and how far a failover is.
func (b API) FailoverStatus(ctx context.Context, pair string) (wire.FailoverView, error) {
	l, err := b.leading()
	if err != nil {
		return wire.FailoverView{}, err
	}
	j, err := l.judge(pair)
	if err != nil {
		return j.is, err
	}
	return l.withOwned(ctx, &j.view, j.is), nil
}

// StartFailover begins a failover at an operator's request. Unsafe ones are refused, even if the operator insists.
func (b API) StartFailover(ctx context.Context, r wire.FailoverRequest) (wire.FailoverView, error) {
	l, err := b.leading()
	if err != nil {
		return wire.FailoverView{}, err
	}
	j, err := l.judge(r.Pair)
	is, p, v := j.is, j.verdict, j.view
	if err != nil || is.Record.Failing() {
		return is, err // it is already under way
	}
	f := p.Failover
	if r.Switch {
		if pair := ft.PairByName(v.Snapshot.Pairs, r.Pair); pair != nil && pair.Mechanism == ft.MechanismMirror {
			f.Switch = true
		}
		if is = l.withOwned(ctx, &v, is); is.Job != "" {
			return is, ft.BusyWith(r.Pair, is.Job)
		}
		r.Drill = true
	}
	if r.Drill {
		if f, err = drilled(&v, f, p, is); err == nil {
			err = b.quiet(r.Pair)
		}
		if err == nil {
			err = b.groupQuiet(&v.Snapshot, r.Pair)
		}
	} else {
		err = is.Refusal(r)
	}
	if err != nil {
		return is, err
	}
	f.Detail = p.Insist
	if !r.Drill && is.UsesOutdated(r) {
		f = j.outdated
		f.Detail = is.Outdated.Loses
		r.Reason = strings.TrimPrefix(r.Reason+"; "+f.Detail, "; ")
	}
	e := ledger.Entry{Kind: ledger.EntryFailover, Stamped: ft.Stamped{By: r.By, Reason: r.Reason}, Failover: &f}
	if err := l.write(ctx, e); err != nil {
		if errors.Is(err, ledger.ErrSuperseded) {
			return is, &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseCatchingUp, Text: err.Error(), Hint: "see ftctl status"}
		}
		return is, unwritten(err, "the failover has begun")
	}
	l.log.Warn().Str("pair", r.Pair).Str("from", string(f.From)).Str("to", string(f.To)).Str("by", r.By).Bool("drill", r.Drill).Msg("failover begins")
	return b.FailoverStatus(ctx, r.Pair)
}

// drilled returns the failover of a protected pair: its primary is halted first, or is handed to its copy while it
// runs.
func drilled(v *ft.View, f ft.Failover, p leader.Verdict, is wire.FailoverView) (ft.Failover, error) {
	f.Planned = true
	what := "drill"
	if f.Switch {
		what = "switch"
	}
	pair, why, cause := ft.PairByName(v.Snapshot.Pairs, is.Pair), "", ft.Cause("")
	switch {
	case v.Unsettled != "":
		why, cause = "the view is not settled: "+v.Unsettled, ft.CauseUnsettled
	case is.Protection == nil:
		why = "it is a replicated pair: to test its promotion, shut down its primary, then use ftctl failover " + is.Pair
	case pair != nil && pair.Mechanism == ft.MechanismMirror && !f.Switch:
		why = "a mirrored guest boots on its other host: to try that, cut the power of its own"
	case !p.Alive || f.To == "":
		why, cause = "its primary or its secondary is missing: "+p.Unsafe, ft.CauseCatchingUp
	case is.Protection.Unready != "":
		why = is.Protection.Unready
	case is.Protection.State != ft.ProtectionProtected:
		why, cause = fmt.Sprintf("it is %v, not protected", is.Protection.State), unprotectedCause(is.Protection.State)
	case f.Generation != is.Protection.Generation:
		why, cause = "its secondary is being moved", ft.CauseInPlan
	}
	if why != "" {
		return f, &ft.Fault{Code: ft.FaultRefused, Cause: cause, Text: fmt.Sprintf("no %s of %s: %s", what, is.Pair, why), Hint: "a " + what + " needs a protected pair: see ftctl status"}
	}
	return f, nil
}

// unprotectedCause says whether waiting helps a pair that is not protected.
func unprotectedCause(p ft.Protection) ft.Cause {
	switch p {
	case ft.ProtectionSeeding, ft.ProtectionMoving:
		return ft.CauseInPlan
	case ft.ProtectionUnknown:
		return ft.CauseCatchingUp
	case ft.ProtectionProtected, ft.ProtectionUnprotected, ft.ProtectionDegraded:
	}
	return ""
}

// groupQuiet returns an error while another member of the pair's group may pause for a moment.
func (b API) groupQuiet(s *ft.Snapshot, pair string) error {
	p, ledger := ft.PairByName(s.Pairs, pair), b.Voter.Ledger()
	if p == nil || p.Primary == nil {
		return nil
	}
	if other := leader.MemberOnTheWay(s, ledger.Run, ledger.Records, p.Primary.UUID); other != "" {
		return &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseInPlan, Text: fmt.Sprintf("%s of the same group is being moved", other), Hint: "try again when it has arrived"}
	}
	return nil
}

// quiet returns an error if a move of the pair is under way or still to come.
func (b API) quiet(pair string) error {
	run := b.Voter.Ledger().Run
	if run == nil || run.Outcome != ft.RunRunning {
		return nil
	}
	for i, m := range run.Plan.Moves {
		if m.Pair == pair && !run.Moves[i].Phase.Ended() {
			return busy(run)
		}
	}
	return nil
}

// MayServe tells a primary whether it may serve, according to the ledger. The answer is written to the ledger before it
// is sent, so that a failover that was decided on earlier finds it there and does not begin.
func (b API) MayServe(ctx context.Context, _ ft.HostID, a wire.LeaseRequest) (wire.LeaseAnswer, error) {
	l, err := b.leading()
	if err != nil {
		return wire.LeaseAnswer{}, err
	}
	record := func() ft.ServeRecord { ledger := b.Voter.Ledger(); return ledger.ServeRecord(a.Half.Pair) }
	if a.Standalone && a.Down { // it would be started with its host
		v := l.view()
		if at := leader.ServedElsewhere(&v, a.Half); at != "" {
			l.log.Warn().Str("pair", a.Half.Pair).Str("host", string(a.Half.Host)).Str("serves", string(at)).Msg("a guest is not started after the host's boot: it serves on another host")
			return wire.LeaseAnswer{May: ft.LeaseWait, Record: record()}, nil
		}
		a.Down = false
	}
	if w := record(); l.abandons(w, a.Half) {
		return wire.LeaseAnswer{May: ft.LeaseWait, Record: w}, nil
	}
	e := leader.Asked(record(), a)
	if e == nil && !a.Down {
		return wire.LeaseAnswer{May: ft.LeaseGranted, Record: record()}, nil
	}
	w := record()
	if e != nil && (w.Failing() || w.Stale(a.Half.Host, a.Half.Generation)) {
		if v := l.view(); leader.KeepsWaiting(w, a, &v) {
			return wire.LeaseAnswer{May: ft.LeaseWait, Record: w}, nil
		}
	}
	if e != nil {
		err = l.write(ctx, *e)
		w = record()
	}
	switch {
	case a.Down:
	case err == nil:
		return wire.LeaseAnswer{May: ft.LeaseGranted, Record: w}, nil
	case !errors.Is(err, ledger.ErrSuperseded):
		return wire.LeaseAnswer{}, unwritten(err, "the primary may serve")
	}
	v := l.view()
	may, ok := leader.Superseded(w, a, &v)
	if !ok {
		return wire.LeaseAnswer{}, &ft.Fault{Code: ft.FaultUnavailable, Text: "a failover of the pair is under way", Hint: "ask again"}
	}
	return wire.LeaseAnswer{May: may, Record: w}, nil
}
