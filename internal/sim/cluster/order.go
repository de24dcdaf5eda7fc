package cluster

import (
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
)

// The operator sets priorities and start dependencies for guests. These may delay a start by at most start.timeout.

const (
	checkTurn Check = "13 nobody waits for its turn for ever"

	countWaited = "(starts that waited for their turn)"

	// turnLate is how long after the timeout a leader may still delay a guest's start.
	turnLate = 5 * time.Second
)

// reorder gives a random guest a random priority and random start dependencies.
func (p *operator) reorder(l *lead) {
	s := p.s
	w, _ := pick(s, l.a.voter.Ledger.FailoverRecords)
	order := ft.StartOrder{Priority: s.rng.IntN(3) - 1}
	for _, o := range l.a.voter.Ledger.FailoverRecords {
		if o.Pair != w.Pair && len(order.After) < 2 && s.chance(0.4) {
			order.After = append(order.After, o.Pair)
		}
	}
	p.setOrder(l, w.Pair, order)
}

// setOrder corresponds to ftctl protect --priority --after, and reports whether that is accepted.
func (p *operator) setOrder(l *lead, pair string, order ft.StartOrder) bool {
	known := &l.a.voter.Ledger
	slices.Sort(order.After)
	if known.FailoverRecord(pair).Revision == 0 || assess.StartOrders(known.FailoverRecords).Check(pair, order, strings.Clone) != nil {
		return false
	}
	p.s.trace.add("%s: operator gives %s %v", l.a.name, pair, order)
	p.s.fig.count("operator: protect --priority --after")
	l.write(ledger.Entry{Kind: ledger.EntryObserved, Starts: []ft.StartChange{{Pair: pair, Start: order}}}, nil)
	return true
}

// checkTurns checks after each step of a leader that no start has been delayed beyond the timeout. It measures the delays
// independently of the leader.
func (l *lead) checkTurns(next leader.State) {
	s, previous := l.a.s, l.queued
	l.queued = map[string]time.Duration{}
	for _, w := range next.Ledger.FailoverRecords {
		why := next.StartSlots[w.Pair].NotYet
		if why.IsZero() {
			continue
		}
		since, waits := previous[w.Pair]
		if !waits {
			since = s.now
			s.fig.count(countWaited)
		}
		l.queued[w.Pair] = since
		if s.now-since > s.shape.settings.Start.Timeout+turnLate {
			s.fail(checkTurn, "%s has waited for %v: %s", w.Pair, s.now-since, why)
		}
	}
}
