package main

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

const (
	lostAfter   = 2 * time.Second  // a replica that is silent for so long is outdated
	deadAfter   = 8 * time.Second  // for the membership
	rotateEvery = 10 * time.Second // so a bitmap begins that much before the loss of its replica
	startTime   = 2 * time.Second  // of a guest in a failover, and of a replica before its first byte
)

type host struct {
	name        ft.HostID
	off         bool
	silent, cut time.Time // since when its agent and its replication network are away; zero: they are not
	orders      []ft.OrderStatus
	last        leader.Received
}

type state uint8

const (
	protected  state = iota
	down             // its host is off
	starting         // in a failover
	standalone       // its replica is outdated
	syncing
	uncompared // its replica has caught up after a failover
)

type guest struct {
	name          string
	home, replica *host
	generation    int
	state         state
	since         time.Time
	failedOver    bool // the replica is the images that it has left
	order         string
	left          float64 // bytes to send or to compare

	counts, affected bool
}

func (c *cluster) become(g *guest, s state) { g.state, g.since, c.changed = s, c.now, c.now }

func (c *cluster) powerOff(h *host) {
	h.off, h.silent, h.cut = true, c.now, c.now
	for _, g := range c.guests {
		if g.home == h {
			c.become(g, down)
		}
	}
}

func (c *cluster) boot(h *host) { h.off, h.silent, h.cut = false, time.Time{}, time.Time{} }

// switchOver takes no time. It gives the replica a new generation, so that the ledger accepts the guest's new host.
func (c *cluster) switchOver(g *guest) {
	g.home, g.replica = g.replica, g.home
	g.generation++
	c.ask(ledger.EntryServe, g)
}

func (c *cluster) promote(g *guest) {
	if g.state == down {
		c.become(g, starting)
	}
}

func (c *cluster) take(o ft.Order) {
	g, to := c.guest(o.Move.Pair), c.host(o.Move.To)
	st := ft.OrderStatus{ID: o.ID, Term: o.Term, Phase: ft.OrderMigrating}
	switch {
	case g.state != standalone:
		st.Phase, st.Code = ft.OrderFailed, ft.RefusedBusy
	case !cmp.Or(g.home.cut, to.cut, to.silent).IsZero():
		st.Phase, st.Code = ft.OrderFailed, ft.RefusedUnreachable
	default:
		if g.order, g.left = o.ID, g.left+writeRate*c.now.Sub(g.since).Seconds(); to != g.replica {
			g.replica, g.failedOver, g.left = to, false, guestBytes
		}
		c.become(g, syncing)
	}
	g.home.orders = append(g.home.orders, st)
}

// advance does what a guest's hosts do by themselves.
func (c *cluster) advance(g *guest) {
	switch cut := cmp.Or(g.home.cut, g.replica.cut); {
	case g.state == protected && !cut.IsZero() && c.now.Sub(cut) >= lostAfter:
		g.left = writeRate * rotateEvery.Seconds()
		c.ask(ledger.EntryStandalone, g)
		c.become(g, standalone)
	case g.state == starting && c.now.Sub(g.since) >= startTime:
		g.home, g.replica, g.failedOver, g.left = g.replica, g.home, true, recentBytes
		c.become(g, standalone)
	case g.state == syncing && g.left < 1:
		g.home.orders[slices.IndexFunc(g.home.orders, func(o ft.OrderStatus) bool { return o.ID == g.order })].Phase = ft.OrderDone
		g.generation++
		c.ask(ledger.EntryServe, g)
		if c.become(g, protected); g.failedOver {
			g.state, g.failedOver, g.left = uncompared, false, guestBytes
		}
	case g.state == uncompared && g.left < 1:
		c.become(g, protected)
	}
}

var demand = ft.Resources{CPU: 2, MemoryMiB: 4096, DiskGiB: int64(guestBytes) >> 30}

func (c *cluster) report(h *host) ft.Report {
	const room = 3 * guestsPerHost
	all := ft.Resources{CPU: room * demand.CPU, MemoryMiB: room * demand.MemoryMiB, DiskGiB: room * demand.DiskGiB}
	a := ft.Availability{Host: h.name, Stamp: ft.Stamp{Epoch: 1, Seq: h.last.Report.Availability.Stamp.Seq + 1}, Capacity: all, Free: all, Relay: true}
	var guests []ft.Guest
	for _, g := range c.guests {
		if h != g.home && h != g.replica {
			continue
		}
		half := g.primary()
		if h == g.replica {
			half = g.secondary(c.now)
		}
		if guests = append(guests, half); half.State.Active() {
			a.Free = a.Free.Sub(demand)
		} else {
			a.Free.DiskGiB -= demand.DiskGiB
		}
	}
	return ft.Report{Availability: a, Guests: guests, GuestsKnown: true, Orders: slices.Clone(h.orders), HighestTerm: leadership.Term}
}

// half returns a half of the guest while it is protected.
func (g *guest) half(role ft.Role, peer *host) (ft.Guest, *ft.Replication, *ft.ReplicationHealth) {
	m := &ft.Replication{Generation: g.generation, State: ft.ProtectionProtected, Peer: ft.Peer{Host: peer.name}, Latched: true}
	h := &ft.ReplicationHealth{Mode: role.String(), Protection: ft.ProtectionProtected}
	return ft.Guest{
		UUID: g.name, Name: g.name, State: ft.GuestRunning, Demand: demand, CopyGiB: demand.DiskGiB, Health: h,
		Pair: &ft.PairMark{Name: g.name, Role: role, Mechanism: ft.MechanismMirror, Replication: m},
	}, m, h
}

func (g *guest) primary() ft.Guest {
	is, m, h := g.half(ft.RolePrimary, g.replica)
	switch g.state {
	case standalone:
		m.State, h.Mode, h.Tracked = ft.ProtectionUnprotected, "none", true
	case syncing:
		m.State, h.Mode, m.Next = ft.ProtectionSeeding, "none", g.replica.name
	case protected, down, starting, uncompared:
	}
	if h.Protection = m.State; g.failedOver {
		m.Peer = ft.Peer{}
	}
	return is
}

func (g *guest) secondary(now time.Time) ft.Guest {
	is, m, h := g.half(ft.RoleSecondary, g.home)
	switch g.state {
	case down, starting:
		if apart := now.Sub(g.home.silent); apart >= lostAfter {
			h.Protection, h.Apart, h.PeerSilent = ft.ProtectionDegraded, apart, true
		}
	case standalone:
		is.State, is.Health, m.Outdated = ft.GuestShutOff, nil, true
	case syncing:
		is.State, m.Generation, m.State, h.Protection = ft.GuestIncoming, g.generation+1, ft.ProtectionSeeding, ft.ProtectionSeeding
	case protected, uncompared:
	}
	return is
}
