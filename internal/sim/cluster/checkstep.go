package cluster

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/view"
)

// checkHeld checks that no move begins after an operator's cancel or pause has been committed.
func (s *Sim) checkHeld(run *ft.Run, id string, e ledger.Entry) {
	if run.Cancel != nil && (e.Move <= s.truth.cancelled || !run.Plan.Moves[e.Move-1].Auto) {
		s.fail(checkControls, "the intent of %s is committed after its run was cancelled", id)
	}
	if p := s.truth.ledger.Controls.Pause; p != nil && !p.Over(e.At) {
		s.fail(checkControls, "the intent of %s is committed while %v", id, p)
	}
}

// checkLimitsNow checks the number of open moves against the limits for the cluster and for each host.
func (s *Sim) checkLimitsNow(run *ft.Run) {
	lim := s.policy.Limits
	total := 0
	out := map[ft.HostID]int{}
	in := map[ft.HostID]int{}
	for i, m := range run.Moves {
		if m.Phase == ft.MoveIntent && !m.CatchUp && run.Plan.Moves[i].Kind != ft.KindShrink {
			total++
			p := run.Plan.Moves[i]
			from := p.From
			if from == "" {
				from = run.ExecutingHost(p)
			}
			out[from]++
			in[p.To]++
			if out[from] > lim.HostOut || in[p.To] > lim.HostIn {
				s.fail(checkLimits, "move %d of %s: its host has more moves open than %d out, %d in", m.Move, run.Name(), lim.HostOut, lim.HostIn)
			}
		}
	}
	if total > lim.Cluster {
		s.fail(checkLimits, "%d moves of %s are open: the limit is %d", total, run.Name(), lim.Cluster)
	}
}

// checkDecision checks the decisions of Step against independent rules, on the same view.
func (s *Sim) checkDecision(l *lead, in view.Inputs, v *ft.View, run *ft.Run, actions []leader.Action) {
	open := map[int]bool{}
	for _, m := range run.Moves {
		open[m.Move] = m.Phase == ft.MoveIntent
	}
	for _, a := range actions {
		e := a.Propose
		if e != nil && e.Kind == ledger.EntryIntent && run.Cancelled(e.Move) && run.Moves[slices.IndexFunc(run.Moves, func(r ft.MoveRun) bool { return r.Move == e.Move })].Phase == ft.MoveWaiting {
			s.fail(checkControls, "%s starts move %d of a cancelled run", l.a.name, e.Move)
		}
		if e == nil || e.RunName != run.Name() || e.Kind == ledger.EntryEnd || e.Kind == ledger.EntryRun {
			continue
		}
		i := slices.IndexFunc(run.Plan.Moves, func(m ft.Move) bool { return m.ID == e.Move })
		m := run.Plan.Moves[i]
		switch e.Kind {
		case ledger.EntryResult:
			s.checkVerdict(l, run, m, run.Moves[i], e)
			open[m.ID] = false
		case ledger.EntryIntent:
			if run.Moves[i].Phase == ft.MoveWaiting {
				s.checkBegin(l, in, v, run, m, open)
			}
			open[m.ID] = true
		default: // not about a move
		}
	}
}

// checkRuns checks the plans that the leader starts automatically. They require a settled view and no pause. If no operator
// requested the plan, the cluster must not have just lost many hosts at once.
func (s *Sim) checkRuns(l *lead, in view.Inputs, v *ft.View, actions []leader.Action) {
	for _, a := range actions {
		if a.Propose == nil || a.Propose.Kind != ledger.EntryRun {
			continue
		}
		run := a.Propose.Run
		if slices.ContainsFunc(run.Plan.Moves, func(m ft.Move) bool { return !rejoins(v, m) }) {
			s.checkPlanned(l, in)
		}
		if p := in.Controls.Pause; p != nil && !p.Over(in.Now) {
			s.fail(checkControls, "%s starts a plan by itself while %v", l.a.name, p)
		}
		if run.Plan.Moves[0].Auto && s.shape.settings.Reprotect.Always {
			s.fig.count(countRestored)
			if a.Propose.RunName != "" {
				s.fig.count(countJoined)
			}
		} else if run.By == ft.AutoBy && run.Follows == "" {
			s.fig.count("(plans of the automatic mode)")
			if n := l.lostTogether(30*time.Second, s.truth.asked); n > 1 && 4*n > len(v.Hosts) && s.now-s.truth.asked > time.Minute {
				s.fail(checkBrake, "%s starts an automatic plan: %d of %d hosts were lost at once", l.a.name, n, len(v.Hosts))
			}
		} else {
			s.fig.count("(plans that follow up)")
		}
	}
}

// lostTogether returns the largest number of hosts that became unreachable within the given time of each other. It ignores
// hosts that were lost before known, the time at which an operator last applied a plan.
func (l *lead) lostTogether(within, known time.Duration) int {
	most := 0
	for _, first := range l.lost {
		if first < known {
			continue
		}
		n := 0
		for _, at := range l.lost {
			if at >= first && at-first < within {
				n++
			}
		}
		most = max(most, n)
	}
	return most
}

// checkVerdict checks that the leader's result for an order is true. This matters only if the result is committed: a
// deposed leader may believe anything.
func (s *Sim) checkVerdict(l *lead, run *ft.Run, m ft.Move, r ft.MoveRun, e *ledger.Entry) {
	id := ft.OrderID(run, m.ID, r.Attempt)
	t := s.truth.orders[id]
	if r.Phase != ft.MoveIntent || t == nil {
		return
	}
	g := s.guestOf(run, m.Pair)
	byOthers := g == nil || g.others >= t.begun
	claim := claim{e.Term, e.RunName, e.Move, e.Phase}
	delete(s.truth.claims, claim)
	wrong := func(format string, args ...any) { s.truth.claims[claim] = fmt.Sprintf(format, args...) }
	switch {
	case g.protected != nil && (e.Phase != ft.MoveDone || t.switched > 0 || byOthers):
		// The executing host reseeds automatically, so the guest may be protected although the move failed.
	case e.Phase == ft.MoveDone && t.switched == 0 && !byOthers:
		wrong("%s says that %s is done: the guest has not gone", l.a.name, id)
	case e.Phase != ft.MoveDone && t.switched > 0 && !(g.others >= t.at):
		wrong("%s says that %s is %v (%s): the guest has gone to %s", l.a.name, id, e.Phase, e.Detail, m.To)
	case e.Phase != ft.MoveDone && g != nil && s.jobOf(id) != nil:
		wrong("%s says that %s is %v (%s): the guest is on its way", l.a.name, id, e.Phase, e.Detail)
	}
}

// checkBegin checks that this move may start, given the leader's view.
func (s *Sim) checkBegin(l *lead, in view.Inputs, v *ft.View, run *ft.Run, m ft.Move, open map[int]bool) {
	if why := s.unsettled(l, in); why != "" && !rejoins(v, m) {
		s.fail(checkView, "%s starts move %d of %s: %s", l.a.name, m.ID, run.Name(), why)
	}
	var pair *ft.Pair
	for i := range v.Snapshot.Pairs {
		if v.Snapshot.Pairs[i].Name == m.Pair {
			pair = &v.Snapshot.Pairs[i]
		}
	}
	if pair == nil || pair.Primary == nil || m.From == "" && len(pair.Secondaries) >= pair.Wanted() || m.From != "" && !pair.HasSecondaryOn(m.From) {
		s.fail(checkApart, "%s starts move %d of %s, whose pair it does not see", l.a.name, m.ID, run.Name())
		return
	}
	if n := seenActive(in, uuidOf(*pair)); n > 1 && !pair.Mechanism.IsMirroredOrCOLO() {
		s.fail(checkFrozen, "%s starts move %d of %s: its guest is reported by %d hosts", l.a.name, m.ID, run.Name(), n)
	}
	for _, h := range v.Snapshot.Hosts {
		if h.Name == m.To && m.Kind != ft.KindShrink {
			s.checkFits(l, v, run, m, h, pair.Demand, open)
		}
	}
}

// checkFits checks the free capacity of the destination, counting every open move to that host that it does not report yet.
func (s *Sim) checkFits(l *lead, v *ft.View, run *ft.Run, m ft.Move, to ft.Host, demand ft.Resources, open map[int]bool) {
	if to.State != ft.StateAlive || to.Cordoned {
		s.fail(checkApart, "%s starts move %d of %s to %s, which is %v, cordoned %v", l.a.name, m.ID, run.Name(), to.Name, to.State, to.Cordoned)
	}
	free := to.Free
	for _, o := range run.Plan.Moves {
		if o.To != m.To || !open[o.ID] || o.Kind == ft.KindShrink {
			continue
		}
		for _, p := range run.Pairs {
			if p.Name == o.Pair {
				if g := v.Host(o.To).Guest(uuidOf(p)); g == nil || !g.State.Active() {
					free = free.Sub(p.Demand)
				}
			}
		}
	}
	if s.oneFailure() { // Free counts replicas in full. checkArrival checks the memory that is really in use.
		demand, free = demand.WithoutCompute(), free.WithoutCompute()
	}
	if short := demand.Short(free); short != "" {
		s.fail(checkCapacity, "%s starts move %d of %s to %s: %s with the open moves counted", l.a.name, m.ID, run.Name(), m.To, short)
	}
}

// seenActive counts the live hosts that report a guest as active.
func seenActive(in view.Inputs, uuid string) int {
	n := 0
	for _, r := range in.Reports {
		alive := slices.ContainsFunc(in.Members, func(m ft.Member) bool {
			return m.Host == r.Report.Availability.Host && m.State == ft.StateAlive && !m.Left
		})
		for _, g := range r.Report.Guests {
			if alive && g.UUID == uuid && g.State.Active() && g.State != ft.GuestIncoming {
				n++
			}
		}
	}
	return n
}

// unsettled returns why no plan may be made from the leader's inputs, by independent rules.
func (s *Sim) unsettled(l *lead, in view.Inputs) string {
	if !in.Majority {
		return "no majority"
	}
	for _, m := range in.Members {
		if m.State != ft.StateAlive || m.Left {
			continue
		}
		fresh := slices.ContainsFunc(in.Reports, func(r view.Received) bool {
			// A host whose libvirt is unavailable does not block planning.
			known := r.Report.GuestsKnown || r.Report.Availability.Hypervisor != ""
			return r.Report.Availability.Host == m.Host && known && in.Now.Sub(r.At) <= in.MaxAge
		})
		holds := slices.ContainsFunc(in.Availabilities, func(a ft.Availability) bool { return a.Host == m.Host && (a.Held || a.Stranded != "") })
		if !fresh && !holds {
			return fmt.Sprintf("%s has not reported", m.Host)
		}
	}
	if in.Now.Sub(in.MembersSince) < leader.SettleFor {
		return "hosts came or went just now"
	}
	return ""
}

// checkPlanned is called when a plan is made or applied.
func (s *Sim) checkPlanned(l *lead, in view.Inputs) {
	if why := s.unsettled(l, in); why != "" {
		s.fail(checkView, "%s plans: %s", l.a.name, why)
	}
}
