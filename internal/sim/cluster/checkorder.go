package cluster

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/sim/netsim"
)

// checkTaken is called when the source has accepted an order's term.
func (s *Sim) checkTaken(a *agent, o ft.Order) {
	if o.Term < a.seen {
		s.fail(checkTerm, "%s took order %s of term %d after it had seen term %d", a.name, o.ID, o.Term, a.seen)
	}
}

// checkOrder is called when an order leaves the leader.
func (s *Sim) checkOrder(l *lead, o ft.Order) {
	t := s.truth.orders[o.ID]
	if t == nil || !slices.Contains(t.terms, o.Term) {
		s.fail(checkIntent, "%s sends order %s of term %d: the ledger has no such intent", l.a.name, o.ID, o.Term)
		return
	}
	if s.truth.orphan != 0 {
		s.fig.Ordered = append(s.fig.Ordered, s.now-s.truth.orphan)
		s.truth.orphan = 0
	}
}

// checkStart is called when libvirt is asked to migrate, before anything has changed.
func (s *Sim) checkStart(h *host, d *domain, dst *host, c *carried) {
	o, g := c.o, d.g
	t := s.truth.orders[o.ID]
	if t == nil {
		s.fail(checkIntent, "%s begins order %s: the ledger has no such intent", h.name, o.ID)
		return
	}
	t.starts++
	if (g.pair == nil || g.pair.Role != ft.RoleSecondary || g.pair.Name != o.Move.Pair) && g.others < c.begun {
		s.fail(checkRole, "%s migrates %s, which is no secondary of %s", h.name, g.name, o.Move.Pair)
	}
	if o.Term < c.a.seen {
		s.fail(checkTerm, "%s begins order %s of term %d after it had seen term %d", h.name, o.ID, o.Term, c.a.seen)
	}
	if s.migrating(g) {
		s.fail(checkOneMove, "%s begins order %s while %s is being migrated", h.name, o.ID, g.name)
	}
	if t.switched > 0 {
		s.fail(checkOnce, "%s begins order %s, which has been carried out", h.name, o.ID)
	}
	if t.closed != ft.MoveIntent {
		s.fail(checkResult, "%s begins order %s, which the ledger has closed as %v", h.name, o.ID, t.closed)
	}
	s.checkKnown(h, dst, c)
}

// checkKnown compares the start of a migration with what the source could know: where the primary was when its host
// answered, and the labels as the source knew them then.
func (s *Sim) checkKnown(h, dst *host, c *carried) {
	o := c.o
	p := s.host(o.Pair.Primary.Host)
	if c.primary != p && !s.doubledPair(o.Move.Pair) {
		where := ft.HostID("no host")
		if c.primary != nil {
			where = c.primary.name
		}
		s.fail(checkApart, "%s begins order %s: when asked, the primary ran on %s, not on %s", h.name, o.ID, where, p.name)
		return
	}
	at := c.judged[0].Domain(p.name, o.Level)
	from := h.labelsNow().Domain(h.name, o.Level)
	to := c.judged[1].Domain(dst.name, o.Level)
	if dst == p || at == to && (!o.Relay || from != at) && !s.relabelled(h, c.asked-time.Second) {
		s.fail(checkApart, "%s begins order %s to %s in %s, where the primary is on %s in %s", h.name, o.ID, dst.name, to, p.name, at)
	}
}

func (s *Sim) relabelled(h *host, since time.Duration) bool {
	return len(h.labels) > 1 && h.labels[len(h.labels)-1].at >= since
}

// checkArrival is called when a guest starts to arrive.
func (s *Sim) checkArrival(dst *host, g *guest, c *carried) {
	t := &s.truth
	t.released(dst, c.o.ID)
	if dst.cordoned && dst.cordonedAt < c.granted && dst.name == c.o.Move.To {
		s.fail(checkApart, "%s begins to arrive on %s, which was cordoned when it was asked", g.name, dst.name)
	}
	if dst.name != c.o.Move.To { // a secondary seeded again on its old host, without a reservation
		t.loaded[dst.index] = s.now
	}
	used := dst.used()
	if s.oneFailure() {
		if c.o.Pair.Mechanism == ft.MechanismMirror { // a shortage must not cost a guest its replica
			return
		}
		used = dst.occupied()
	}
	if short := used.Sub(dst.capacity); short.MemoryMiB > 0 || short.CPU > 0 {
		switch {
		case dst.name != c.o.Move.To:
			s.excuse(limitNoCapacity)
		case t.loaded[dst.index] < c.granted && !c.inPlace:
			s.fail(checkCapacity, "%s begins to arrive on %s, which is %d MiB over its capacity", g.name, dst.name, short.MemoryMiB)
		}
	}
}

// checkSwitch is called when a guest is about to run at its destination.
func (s *Sim) checkSwitch(j *job) {
	c := j.order
	o := c.o
	t := s.truth.orders[o.ID]
	t.switched++
	t.at = s.now
	if t.switched > 1 {
		s.fail(checkOnce, "order %s is carried out for the second time", o.ID)
	}
	if t.closed == ft.MoveFailed || t.closed == ft.MoveSkipped || t.closed == ft.MoveWaiting {
		s.fail(checkResult, "order %s is carried out; the ledger has closed it as %v", o.ID, t.closed)
	}
	p := s.primaryOf(o.Move.Pair)
	if p == nil || j.g.pair == nil || s.doubledPair(o.Move.Pair) {
		return
	}
	level := max(s.policy.Separation, j.g.pair.Separation)
	at := p.labelsNow().Domain(p.name, level)
	from := j.src.labelsNow().Domain(j.src.name, level)
	to := j.dst.labelsNow().Domain(j.dst.name, level)
	if at != to && p != j.dst || p != j.dst && o.Relay && from == at {
		return
	}
	// Excuse the move if an external change was too recent for the source host to know about.
	since := c.asked - labelLag - netsim.DeadAfter - 5*time.Second
	for _, g := range s.guests {
		if g.pair != nil && g.pair.Name == o.Move.Pair && g.others >= c.begun {
			s.excuse(limitLabels)
			return
		}
	}
	if s.relabelled(p, since) || s.relabelled(j.dst, since) || s.relabelled(j.src, since) {
		s.excuse(limitLabels)
		return
	}
	s.fail(checkApart, "order %s takes %s to %s in %s, where its primary is on %s in %s", o.ID, j.g.name, j.dst.name, to, p.name, at)
}
