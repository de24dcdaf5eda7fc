package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

// cluster is the hosts and their leader, which is on none of them.
type cluster struct {
	now     time.Time
	hosts   []*host
	guests  []*guest
	leader  leader.State
	ledger  ledger.Ledger
	changed time.Time // when something last happened
	alive   int
	settled time.Time // since when so many hosts are alive

	began time.Time
	result
	err error // the first
}

var (
	epoch      = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	leadership = ft.Leadership{Leader: "witness", Term: 1}
)

func newCluster(hosts, guestsEach int) *cluster {
	c := &cluster{now: epoch}
	c.leader.Settings = leader.Settings{
		Failover:  leader.FailoverSettings{Mode: leader.FailoverAuto},
		Reprotect: leader.Reprotection{Always: true, RebuildAfter: 10 * time.Minute},
		Start:     leader.StartSettings{Timeout: 5 * time.Minute},
	}
	c.commit(ledger.Entry{Kind: ledger.EntryLedger, Version: ft.LedgerNewest, Ledger: &ledger.Ledger{}})
	for i := range hosts {
		c.hosts = append(c.hosts, &host{name: ft.HostID(fmt.Sprintf("h%02d", i))})
	}
	for i, h := range c.hosts {
		for n := range guestsEach {
			g := &guest{name: fmt.Sprintf("%s-%02d", h.name, n), home: h, replica: c.hosts[(i+1+n%(hosts-1))%hosts], generation: 1}
			c.guests = append(c.guests, g)
			c.ask(ledger.EntryServe, g)
		}
	}
	return c
}

func (c *cluster) commit(e ledger.Entry) {
	e.Term, e.Leader, e.At = leadership.Term, leadership.Leader, c.now
	if c.err = cmp.Or(c.err, c.ledger.Apply(e.Term, e)); e.Kind != ledger.EntryObserved {
		c.changed = c.now
	}
}

// ask commits what a guest's host asks the leader for.
func (c *cluster) ask(kind ledger.EntryKind, g *guest) {
	c.commit(ledger.Entry{Kind: kind, Half: &ft.LeaseHolder{Pair: g.name, UUID: g.name, Host: g.home.name, Generation: g.generation}})
}

func (c *cluster) host(name ft.HostID) *host {
	return c.hosts[slices.IndexFunc(c.hosts, func(h *host) bool { return h.name == name })]
}

func (c *cluster) guest(name string) *guest {
	return c.guests[slices.IndexFunc(c.guests, func(g *guest) bool { return g.name == name })]
}

func (c *cluster) pass(d time.Duration) {
	c.changed = c.now
	for end := c.now.Add(d); c.now.Before(end); {
		c.tick(end.Sub(c.now))
	}
	c.changed = c.now
}

func (c *cluster) awaitProtection() {
	for c.err == nil && slices.ContainsFunc(c.guests, func(g *guest) bool { return g.counts && g.state != protected }) {
		if c.tick(time.Hour); c.now.Sub(c.began) > 30*24*time.Hour {
			c.err = errors.New("some guests are not protected after a month")
		}
	}
}

// restAfter is longer than the short timers of leader and hosts.
const restAfter = 11 * time.Second

// tick lets a second pass or, in a cluster at rest, the time until a transfer or the wait of a guest ends.
func (c *cluster) tick(most time.Duration) {
	for c.step() && c.err == nil { // as in the agent, each change of the ledger is followed by a step
	}
	if c.now.Sub(c.changed) < restAfter {
		most = time.Second
	}
	for _, w := range c.leader.Repairs {
		if w.Until.After(c.now) {
			most = min(most, w.Until.Sub(c.now))
		}
	}
	c.now = c.now.Add(c.transfer(most))
	for _, g := range c.guests {
		if g.counts && g.state != protected {
			if c.protected = c.now.Sub(c.began); g.state != uncompared {
				c.caughtUp = c.protected
			}
			if !g.affected {
				g.affected = true
				c.result.guests++
			}
		}
		c.advance(g)
	}
}

// step carries out one leader.Step, and reports whether that has changed the ledger.
func (c *cluster) step() (committed bool) {
	var actions []leader.Action
	c.leader.Ledger = c.ledger.Clone()
	c.leader, actions = leader.Step(c.now, c.leader, c.view())
	for _, a := range actions {
		switch {
		case a.Propose != nil:
			c.commit(*a.Propose)
			committed = true
		case a.Probe != "":
			c.leader.Probes = c.leader.Probes.With(a.Probe, c.now, c.host(a.Probe).off)
		case a.Promote != nil:
			c.promote(c.guest(a.Promote.Request.Pair))
		case a.Order != nil:
			c.take(*a.Order)
		default:
			c.err = cmp.Or(c.err, fmt.Errorf("the hosts do not model %+v", a))
		}
	}
	return committed
}

func (c *cluster) view() ft.View {
	l, alive := &c.ledger, 0
	in := leader.Inputs{
		Now: c.now, Leadership: leadership, Leads: epoch, Policy: ft.DefaultPolicy(), Settle: leader.SettleFor, MaxAge: 15 * time.Second, Quorum: true,
		Run: l.Run, Record: l.Record, Controls: l.Controls, Records: l.Records,
	}
	for _, h := range c.hosts {
		m := ft.Member{Host: h.name, Labels: ft.Labels{Rack: string(h.name)}}
		switch {
		case h.silent.IsZero():
			h.last = leader.Received{At: c.now, Report: c.report(h)}
		case !h.off, c.now.Sub(h.silent) >= deadAfter:
			m.State, m.Left = ft.StateDead, !h.off
		}
		if m.State == ft.StateAlive {
			alive++
		}
		in.Members, in.Reports = append(in.Members, m), append(in.Reports, h.last)
	}
	if alive != c.alive {
		c.alive, c.settled = alive, c.now
	}
	in.MembersSince = c.settled
	return leader.BuildView(in)
}
