package cluster

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/leader"
	"ftagent/internal/leader/status"
	"ftagent/internal/livemigrate"
	"ftagent/internal/monitor/summary"
)

// The checks in this file add up the true sizes of the guests. They take only the overhead of a waiting replica from the package
// reserve, so that they can find a mistake in its calculation.

const checkReserve Check = "3 protected guests can start after the loss of a fault domain"

// oneFailure reports whether the cluster reserves capacity only for one failure.
func (s *Sim) oneFailure() bool { return s.policy.Reserve == ft.ReserveOneFailure }

// drawReserve chooses policy.reserve. Half of the seeds reserve for one failure, except those with a mutant.
func (s *Sim) drawReserve() {
	if s.o.Seed/4%2 == 1 && s.o.Mutants == (Mutants{}) {
		s.policy.Reserve = ft.ReserveOneFailure
	}
}

// waits reports whether a domain is a replica whose process runs no guest.
func (d *domain) waits() bool {
	if d.instance == nil || !d.state.Active() {
		return false
	}
	m := d.instance.dom.Metadata()
	return m != nil && m.Mechanism == ft.MechanismMirror && m.Role == ft.RoleSecondary
}

// occupied returns what is really in use on a host, where a waiting replica takes only the overhead of its process.
func (h *host) occupied() ft.Resources {
	u := h.used()
	for _, d := range h.domains {
		if d.waits() {
			u = u.Sub(toStart(d.g))
		}
	}
	return u
}

// toStart returns what a guest needs in addition to the overhead of its replica.
func toStart(g *guest) ft.Resources {
	return ft.Resources{CPU: g.demand.CPU, MemoryMiB: g.demand.MemoryMiB - reserve.OverheadMiB}
}

// space returns what the host's agent would observe.
func (h *host) space() livemigrate.Space {
	return livemigrate.Space{
		Capacity: h.capacity, Free: h.capacity.Sub(h.used()).Clamp(h.capacity), Guests: h.guests(), Directory: h,
		SpareMiB: new(max(0, h.capacity.Sub(h.occupied()).MemoryMiB)),
	}
}

// waitsForMemory reports whether the leader refuses to fail a guest over, and the target really has too little memory.
func (s *Sim) waitsForMemory(g *guest) bool {
	l := s.op.leader()
	if l == nil {
		return false
	}
	verdict := l.judge(g.protected.pair).Verdict
	if !verdict.NoMemory {
		return false
	}
	to := s.host(verdict.Failover.To)
	return to.occupied().Add(toStart(g)).MemoryMiB > to.capacity.MemoryMiB
}

// statusOf returns what ftctl status shows about the guests in a leader's view.
func (s *Sim) statusOf(l *lead, v *ft.View) overview.Status {
	return statusAt(l.a.clock(), leader.State{Ledger: s.truth.ledger}, v)
}

func statusAt(now time.Time, state leader.State, v *ft.View) overview.Status {
	s := status.New(v)
	status.Publish(&s, now, state, v)
	return s
}

// checkCapacityToStart checks, once the cluster has settled, that the mirrored guests which the status shows as protected could
// all start after the loss of any one rack.
func (s *Sim) checkCapacityToStart(l *lead, v *ft.View) {
	status := s.statusOf(l, v)
	byRack := map[string][]*guest{}
	for _, g := range status.Guests {
		if g.Kind == ft.MechanismMirror.String() && summary.DisplayStateOf(&g) == summary.Protected {
			rack := s.host(g.Host).labelsNow().Rack
			byRack[rack] = append(byRack[rack], s.guest(g.UUID))
		}
	}
	for _, h := range s.hosts { // in the order of the hosts, so that a seed always fails in the same way
		rack := h.labelsNow().Rack
		if guests := byRack[rack]; !s.canStartAll(guests, rack, map[*host]ft.Resources{}) {
			s.fail(checkReserve, "rack %s has protected guests that do not fit on the hosts of their replicas: %s", rack, sizesOf(guests))
		}
		delete(byRack, rack)
	}
}

// canStartAll tries every way to start the guests from their replicas outside of a lost rack. started is what each host has
// started already.
func (s *Sim) canStartAll(guests []*guest, lostRack string, started map[*host]ft.Resources) bool {
	if len(guests) == 0 {
		return true
	}
	g := guests[0]
	return slices.ContainsFunc(s.instances(g), func(x *instance) bool {
		if !x.d.waits() || x.at.labelsNow().Rack == lostRack {
			return false
		}
		before := started[x.at]
		started[x.at] = before.Add(toStart(g))
		defer func() { started[x.at] = before }()
		return x.at.occupied().Add(started[x.at]).Fits(x.at.capacity) && s.canStartAll(guests[1:], lostRack, started)
	})
}

func sizesOf(guests []*guest) (text string) {
	for _, g := range guests {
		text += fmt.Sprintf("%s (%d MiB) ", g.name, g.demand.MemoryMiB)
	}
	return text
}
