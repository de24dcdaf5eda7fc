package ledger

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// ErrSuperseded reports an entry about a COLO pair that contradicts a newer one. Read the ledger
// again.
var ErrSuperseded = errors.New("the ledger has a newer decision about the pair")

// ServeRecord returns the ledger's record of a pair.
func (l *Ledger) ServeRecord(pair string) ft.ServeRecord { return ft.ServeRecordOf(l.Records, pair) }

// serving applies an entry to the record of a pair.
func (l *Ledger) serving(e Entry) error {
	switch {
	case e.Kind == EntryForget:
		l.forget(e.Target)
		return nil
	case (e.Kind == EntryServe || e.Kind == EntryStandalone) && e.Half != nil:
		return l.serve(e)
	case (e.Kind == EntryOffer || e.Kind == EntryFailover || e.Kind == EntryFailoverResult) && e.Failover != nil:
		return l.failOver(e)
	}
	return fmt.Errorf("ledger %v: it names no pair", e.Kind)
}

func (l *Ledger) forget(pair string) {
	l.Records = slices.DeleteFunc(slices.Clone(l.Records), func(w ft.ServeRecord) bool { return w.Pair == pair })
}

func (l *Ledger) setRecord(w ft.ServeRecord) {
	all := slices.Clone(l.Records)
	if i, ok := ft.ServeRecordIndex(all, w.Pair); ok {
		all[i] = w
	} else {
		all = slices.Insert(all, i, w)
	}
	l.Records = all
}

// serve lets a primary serve, or records that it runs alone for good.
func (l *Ledger) serve(e Entry) error {
	h, w := e.Half, l.ServeRecord(e.Half.Pair)
	if h.Pair == "" || h.UUID == "" || h.Host == "" {
		return fmt.Errorf("ledger %v: it names no half", e.Kind)
	}
	bound := h.Bound && e.Kind == EntryServe
	if w.Failing() || w.Stale(h.Host, h.Generation) || bound && (w.Count != h.Count || h.Generation <= w.Generation) {
		return fmt.Errorf("ledger %v of %s on %s, generation %d: %w", e.Kind, h.Pair, h.Host, h.Generation, ErrSuperseded)
	}
	if w.Offered && e.Kind == EntryServe {
		l.event(e, ft.Event{Kind: ft.EventFailover, Pair: h.Pair, Host: h.Host, Text: fmt.Sprintf("%s serves on %s: a failover is no longer needed", h.Pair, h.Host)})
	}
	if w.UUID != h.UUID { // another guest has the name now
		w.Guest = ft.GuestNote{}
	}
	w.UUID, w.Host, w.Offered, w.Bound = h.UUID, h.Host, false, 0
	w.Count++
	switch {
	case e.Kind == EntryStandalone:
		l.outdate(&w, h.Generation, e.At)
	case bound: // everything before this generation is over, fenced or not
		w.Bound, w.Generation = h.Generation, max(w.Generation, h.Generation-1)
	}
	l.setRecord(w)
	return nil
}

// failOver offers, starts, takes over or ends a failover.
func (l *Ledger) failOver(e Entry) error {
	f := *e.Failover
	w := l.ServeRecord(f.Pair)
	if f.Pair == "" || f.UUID == "" || f.To == "" || f.Generation < 1 {
		return fmt.Errorf("ledger %v: it names no secondary", e.Kind)
	}
	now := w.Failover
	same := now != nil && now.Phase == ft.FailoverIntent && now.To == f.To && now.Generation == f.Generation
	no := fmt.Errorf("ledger %v of %s to %s, generation %d: %w", e.Kind, f.Pair, f.To, f.Generation, ErrSuperseded)
	ev := ft.Event{Kind: ft.EventFailover, Pair: f.Pair, Host: f.To}
	switch e.Kind {
	case EntryOffer:
		if w.Offered || w.Failing() || w.Count != f.Count {
			return nil // already offered, or out of date
		}
		w.Offered, w.Replicated = true, f.Replicated
		ev.Text = fmt.Sprintf("%s can be failed over to %s: ftctl failover %s", f.Pair, f.To, f.Pair)
		if f.Detail != "" {
			ev.Text += " (" + f.Detail + ")"
		}
	case EntryFailover:
		switch {
		case same && e.Term > now.Term: // another leader takes over
			f = *now
			f.Term = e.Term
			w.Failover = &f
			l.setRecord(w)
			return nil
		case w.Failing(), w.Count != f.Count, f.Generation <= w.Generation:
			return no
		}
		f.Phase, f.Term, f.Stamped, f.Ended = ft.FailoverIntent, e.Term, e.Stamped, time.Time{}
		w.UUID, w.Offered, w.Bound, w.Failover, w.Replicated = f.UUID, false, 0, &f, f.Replicated
		w.Count++
		ev.Outcome, ev.Text = ft.OutcomeBegun, fmt.Sprintf("failover of %s%s to %s begins", f.Pair, f.Whence(), f.To)
		if f.Switch {
			ev.Text = fmt.Sprintf("%s moves from %s to %s, the host of its copy", f.Pair, f.From, f.To)
		}
	default:
		if !same || f.Phase == ft.FailoverIntent {
			return no
		}
		ended := *now
		ended.Phase, ended.Detail, ended.Void, ended.Swapped, ended.Ended = f.Phase, f.Detail, f.Void, f.Swapped, e.At
		ended.Refused = f.Refused
		w.Failover = &ended
		w.Count++
		ev.Outcome, ev.Text = ft.OutcomeFailed, fmt.Sprintf("failover of %s to %s failed: %s", f.Pair, f.To, f.Detail)
		if !f.Void && !f.Swapped { // a failed promotion may have got half-way
			l.outdate(&w, f.Generation, e.At)
		}
		if f.Phase == ft.FailoverDone {
			w.Host = f.To
			if l.Version >= ft.LedgerNewest && !now.Replicated { // voters of the released version do not know it
				w.FormerPrimaries = slices.DeleteFunc(slices.Clone(w.FormerPrimaries), func(h ft.HostID) bool { return h == f.To || h == now.From })
				if now.From != "" && now.From != f.To {
					w.FormerPrimaries = append(w.FormerPrimaries, now.From)
				}
			}
			if f.Swapped {
				w.Served = f.Generation
			}
			ev.Outcome, ev.Text = ft.OutcomeDone, fmt.Sprintf("%s serves on %s after a failover%s", f.Pair, f.To, now.Whence())
		}
		if now.Switch {
			ev.Text = fmt.Sprintf("%s stays on %s: %s", f.Pair, now.From, f.Detail)
			if f.Phase == ft.FailoverDone {
				ev.Text = fmt.Sprintf("%s continues on %s without a restart; its copy is now on %s", f.Pair, f.To, now.From)
			}
		}
	}
	l.setRecord(w)
	l.event(e, ev)
	return nil
}
