package cluster

import (
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
)

// checkSettled fails the run because the cluster has not settled long after the last fault, and reports what is still pending.
func (s *Sim) checkSettled() {
	if l := s.op.leader(); l != nil && len(s.unprotectedYet(l)) > 0 && !s.running() {
		s.fail(checkRestored, "%v after the last fault: %s", settleWithin, strings.Join(s.unprotectedYet(l), "; "))
	}
	s.fail(checkLive, "%v after the last fault: %s", settleWithin, strings.Join(s.open(), "; "))
}

// running reports whether a plan is being carried out.
func (s *Sim) running() bool {
	r := s.truth.ledger.Run
	return r != nil && r.Outcome == ft.RunRunning
}

// open describes what operator.finish is still waiting for. The result is never empty.
func (s *Sim) open() (why []string) {
	add := func(format string, args ...any) { why = append(why, fmt.Sprintf(format, args...)) }
	if r := s.truth.ledger.Run; s.running() {
		add("run %s has not ended", r.Name())
		for i, m := range r.Moves {
			if !m.Phase.Ended() {
				add("move %d (%v) is %v, attempt %d%s", m.Move, r.Plan.Moves[i], m.Phase, m.Attempt, s.leaderSees(r, i))
			}
		}
	}
	for _, j := range s.jobs {
		add("%s migrates still", j.g.name)
	}
	for _, w := range s.truth.ledger.FailoverRecords {
		if w.FailoverInProgress() {
			add("the failover of %s to %s has not ended", w.Pair, w.Failover.To)
		}
	}
	l := s.op.leader()
	if l == nil {
		add("nobody leads")
	} else {
		if v := l.View(); !v.Unsettled.IsZero() {
			add("the view is not settled: %s", v.Unsettled)
		}
		why = slices.Concat(why, s.unprotectedYet(l), s.unrepairedYet(), s.replaysLeft())
		if voters := s.votersOpen(l); voters != "" {
			add("%s", voters)
		}
	}
	for _, g := range s.guests {
		if g.protected != nil && len(slices.DeleteFunc(s.instances(g), func(x *instance) bool { return !x.serves() })) > 1 {
			add("%s is in split brain without an alarm: %s", g.name, s.whereInstances(g))
		}
		if g.protected != nil && !s.served(g) && !s.hopeless(g) {
			says := ""
			if l != nil {
				verdict := l.judge(g.protected.pair).Verdict
				says = "the leader says: " + ft.FirstReason(verdict.WhyUnsafe(), verdict.ForceReason).String()
			}
			add("%s does not serve: %s%s", g.name, s.whereInstances(g), says)
		}
	}
	if why == nil {
		add("the operator has not finished, and nothing is open: its controls are %+v", s.truth.ledger.Controls)
	}
	return why
}

// leaderSees describes what the leader knows of the hosts involved in a move.
func (s *Sim) leaderSees(r *ft.Run, i int) string {
	l := s.op.leader()
	if l == nil || r.Moves[i].Phase != ft.MoveIntent {
		return ""
	}
	v := l.View()
	m, text := r.Plan.Moves[i], ""
	for _, h := range []ft.HostID{r.ExecutingHost(m), m.From, m.To} {
		if h == "" {
			continue
		}
		hv := v.Host(h)
		if hv == nil {
			text += fmt.Sprintf(", %s is no member", h)
			continue
		}
		text += fmt.Sprintf(", %s is %v", h, hv.State)
		for _, p := range r.Pairs {
			if p.Name == m.Pair {
				if g := hv.Guest(uuidOf(p)); g != nil {
					text += fmt.Sprintf(" and has the guest %v", g.State)
				}
			}
		}
		if st := hv.Order(ft.OrderID(r, m.ID, r.Moves[i].Attempt)); st != nil {
			text += fmt.Sprintf(" and the order %v", st.Phase)
		}
	}
	return text
}

// checkRest runs the final checks when no work is left, and traces the orders that agents still consider open.
func (s *Sim) checkRest() {
	s.checkServed()
	for _, h := range s.hosts {
		if h.agent == nil {
			continue
		}
		for _, o := range h.agent.orders.Orders() {
			if t := s.truth.orders[o.ID]; !o.Phase.Ended() && t != nil && t.closed != ft.MoveIntent && t.starts > 0 {
				s.trace.add("%s still has order %s: %v", h.name, o.ID, o.Phase)
			}
		}
	}
}
