package cluster

import (
	"strconv"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/contact"
	"ftagent/internal/sim/raftsim"
	"ftagent/internal/sim/vtime"
)

// kick requests a report soon.
func (a *agent) kick() { a.reportAt(max(a.s.now, a.reported+leader.ReportGap)) }

func (a *agent) reportAt(at time.Duration) {
	if a.planned != 0 && a.planned <= at && a.planned >= a.s.now {
		return
	}
	a.planned = at
	a.after(at-a.s.now, "report", func() {
		if a.planned == at {
			a.planned = 0
			a.report()
		}
	})
}

// report observes, publishes and reports, as agent.reporter does. It reads the orders first, and the guests a moment
// later.
func (a *agent) report() {
	s := a.s
	a.reported = s.now
	sent := s.now
	a.told = a.leadership()
	term, orders := a.terms.Highest(), a.orders.Orders()
	took := s.between(time.Millisecond, 30*time.Millisecond)
	if s.chance(0.02) {
		took = s.between(100*time.Millisecond, time.Second)
	}
	a.after(took, "observed", func() {
		r := a.observe()
		r.Orders, r.HighestTerm = orders, term
		a.published(r.Availability)
		next := s.shape.interval
		if contact.MissesHeartbeats(r) {
			next = leader.ReportMissing
		}
		l := a.told
		if l.Leader == "" {
			a.reportAt(s.now + min(next, leader.ReportAgain))
			return
		}
		a.reportAt(s.now + next)
		call(a, s.host(l.Leader), "report", leader.ReportTimeout, func(b *agent) (struct{}, error) {
			if b.lead == nil || !b.lead.Leading() {
				return struct{}{}, raftsim.ErrNotLeader
			}
			return struct{}{}, b.lead.take(r)
		}, func(_ struct{}, err error) {
			if err != nil {
				a.reportAt(s.now + min(next, leader.ReportAgain))
				return
			}
			a.accepted = r.Guests
			if a.product.Protects() {
				a.renewed = max(a.renewed, sent)
				a.product.Leases().Renew(vtime.At(a.rate.Own(sent)))
			}
		})
	})
}

func (a *agent) observe() ft.Report {
	h := a.host
	a.seq++
	r := ft.Report{
		Availability: ft.Availability{Host: h.name, ReportVersion: ft.ReportVersion{Epoch: h.epoch, Seq: a.seq}, ResetAfter: a.watchdog.ResetAfter()},
		Labels:       h.labelsNow(), HighestTerm: a.terms.Highest(), Cordoned: a.isCordoned(), ShutsDown: a.shutsDown, Version: "sim", Ledger: a.ledgerOf(), ResetAfter: a.watchdog.ResetAfter(),
	}
	r.Boot = ft.Boot{ID: strconv.Itoa(h.boots), Ago: a.s.now - a.started}
	if h.frozen {
		r.Availability.Hypervisor = "libvirt does not answer within 5s"
		if a.last != nil {
			r.Guests, r.GuestsKnown = a.last.Guests, true
			r.Availability.Capacity, r.Availability.Free = a.last.Availability.Capacity, a.last.Availability.Free
		}
		return r
	}
	r.Guests, r.GuestsKnown = a.withHealth(h.guests()), true
	r.Availability.Capacity, r.Availability.Held = h.capacity, a.product.Protects() && contact.HoldsWrites(r.Guests, a.accepted, a.product.RequiredReplicas().HasPendingOutdates())
	if a.product.Protects() {
		r.Availability.Stranded = contact.StrandedGuests(r.Guests, a.product.RequiredReplicas().HasPendingOutdate, r.Availability.ReportVersion.Seq)
	}
	r.Availability.Free = h.capacity.Sub(h.used()).Clamp(h.capacity)
	r.SpareMiB = h.space().SpareMiB
	for i := range r.Guests { // A kernel does not count the memory of an old process as available.
		*r.SpareMiB -= r.Guests[i].KeptMiB
	}
	a.last = &r
	return r
}

// publishing is an availability that is being spread by gossip.
type publishing struct {
	at time.Duration
	a  ft.Availability
}

func (h *host) published(a ft.Availability) {
	h.avail = append(h.avail, publishing{h.s.now, a})
	if len(h.avail) > 6 {
		h.avail = h.avail[1:]
	}
}

// availabilitySeenBy returns the availability that gossip has brought to another host by now.
func (h *host) availabilitySeenBy(a *host) (ft.Availability, bool) {
	until := h.s.net.NewsUntil(a, h, 800*time.Millisecond)
	for k := len(h.avail) - 1; k >= 0; k-- {
		if h.avail[k].at <= until {
			return h.avail[k].a, true
		}
	}
	return ft.Availability{}, false
}
