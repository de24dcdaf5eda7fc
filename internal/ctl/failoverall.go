package ctl

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
	"ftagent/internal/wire"
)

// failoverAll is one run of ftctl failover --all.
type failoverAll struct {
	*app
	how wire.FailoverRequest // for each pair, without its name
	yes bool
	dry bool
}

// takeover is a pair whose primary is lost, and whether it is failed over.
type takeover struct {
	Pair string    `json:"pair"`           // the pair's name
	From ft.HostID `json:"from,omitempty"` // the lost host of the primary
	To   ft.HostID `json:"to,omitempty"`   // the host whose secondary takes over
	// Why is the reason why the pair is not failed over; left out: it is failed over.
	Why string `json:"why,omitempty"`
	// Look says what to check first, because the guest may still run on the lost host.
	Look string `json:"look,omitempty"`
	// Changes is what the failover changes, such as that it starts a guest that was shut off.
	Changes string `json:"changes,omitempty"`
	// Notes say what the guest leaves on the lost host, such as its snapshots.
	Notes []string `json:"notes,omitempty"`
}

type takeoversAnswer struct {
	Version int        `json:"version"`
	Pairs   []takeover `json:"pairs"` // the pairs whose primary's host is lost, sorted by name
}

func (p *failoverAll) run(ctx context.Context, target string) error {
	cl, err := p.cluster()
	if err != nil {
		return err
	}
	all, err := p.lost(ctx, cl, target)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return p.print(takeoversAnswer{1, []takeover{}}, func(g *page) { g.linef("nothing to do: no pair has lost its primary's host") })
	}
	todo := 0
	for _, t := range all {
		todo += one(t.Why == "")
	}
	g := p.page(p.people())
	g.takeovers(all)
	if _, err := p.people().Write(g.Bytes()); err != nil {
		return fmt.Errorf("write to standard output: %w", err)
	}
	if p.dry {
		return p.print(takeoversAnswer{1, all}, func(g *page) { g.linef("dry run: nothing was changed") })
	}
	if todo > 0 && !p.yes {
		if err := p.confirm(ctx, fmt.Sprintf("Fail %s over?", count(todo, "pair")), "nothing was done", "--yes does it without asking"); err != nil {
			return err
		}
	}
	p.each(ctx, all, func(t *takeover) {
		if t.Why != "" {
			return
		}
		r := p.how
		r.Pair = t.Pair
		v, err := cl.StartFailover(ctx, r)
		if err == nil {
			v, err = p.failedOver(ctx, cl, v)
		}
		if err != nil {
			t.Why = err.Error()
			return
		}
		t.To = v.Record.Failover.To
	})
	return p.end(ctx, all)
}

// end prints the results.
func (p *failoverAll) end(ctx context.Context, all []takeover) error {
	done := 0
	for _, t := range all {
		done += one(t.Why == "")
	}
	err := p.print(takeoversAnswer{1, all}, func(g *page) {
		for _, t := range all {
			if t.Why == "" {
				g.linef("%s serves on %s", t.Pair, t.To)
			} else {
				g.linef("%s was not failed over: %s", t.Pair, t.Why)
			}
		}
		g.linef("%d of %s failed over; ftctl protect --all gives them new secondaries", done, count(len(all), "pair"))
	})
	switch {
	case err != nil:
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	case done < len(all):
		return &failure{exitFailed, fmt.Sprintf("%s not failed over", is(len(all)-done, "pair")), "pairs that only have to wait can be tried again: ftctl failover --all"}
	}
	return nil
}

// lost returns the pairs whose primaries' hosts are lost, with the leader's assessment of each.
func (p *failoverAll) lost(ctx context.Context, cl Cluster, target string) ([]takeover, error) {
	s, err := cl.Status(ctx)
	if err != nil {
		return nil, err
	}
	of := map[ft.HostID]bool{}
	if target != "" {
		snapshot, err := cl.Snapshot(ctx)
		if err != nil {
			return nil, err
		}
		hosts, err := planner.Select(snapshot, target)
		if err != nil {
			return nil, &failure{code: exitUsage, text: "failover: " + err.Error()}
		}
		for _, h := range hosts {
			of[snapshot.Hosts[h].Name] = true
		}
	}
	var all []takeover
	add := func(pair string, from ft.HostID) {
		if (target == "" || of[from]) && !slices.ContainsFunc(all, func(t takeover) bool { return t.Pair == pair }) {
			all = append(all, takeover{Pair: pair, From: from})
		}
	}
	for _, a := range s.Alarms { // for pairs that the leader would fail over
		if a.Code == ft.AlarmFailover && a.Pair != "" {
			add(a.Pair, a.Host)
		}
	}
	for _, l := range s.Pairs { // also the pairs that have to wait, or cannot be failed over
		if (l.Lost == ft.LostPrimary || l.Lost == ft.LostBoth) && l.Primary != nil {
			add(l.Name, l.Primary.Host)
		}
	}
	all = byName(all, func(t *takeover) string { return t.Pair })
	p.each(ctx, all, func(t *takeover) {
		v, err := cl.FailoverStatus(ctx, t.Pair)
		if err != nil {
			t.Why = err.Error()
			return
		}
		t.To, t.Why, t.Look, t.Changes = v.To, whyNotOver(v, p.how), v.Look, v.Changes
		if v.Protection != nil && t.Why == "" {
			t.Notes = v.Protection.LeftOn(t.From)
		}
	})
	return all, ctx.Err()
}

// each calls do for all pairs, some of them at the same time.
func (p *failoverAll) each(ctx context.Context, all []takeover, do func(t *takeover)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, asksAtOnce)
	for i := range all {
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			if ctx.Err() == nil {
				do(&all[i])
			}
		})
	}
	wg.Wait()
}

func (p *page) takeovers(all []takeover) {
	g := p.grid("PAIR", "LOST WITH", "CONTINUES ON", "WHY NOT")
	for _, t := range all {
		to := string(t.To)
		if t.Why != "" {
			to = p.paint(styleBad, "nowhere")
		}
		g.row(t.Pair, string(t.From), to, t.Why)
	}
	g.end()
	var unsure []ft.HostID
	for _, t := range all {
		for _, note := range t.Notes {
			p.linef("%s: %s", t.Pair, note)
		}
		if t.Why == "" && t.Changes != "" {
			p.linef("%s: %s.", t.Pair, t.Changes)
		}
		if t.Why == "" && t.Look != "" && !slices.Contains(unsure, t.From) {
			unsure = append(unsure, t.From)
		}
	}
	for _, h := range inOrder(unsure) {
		p.linef("First check whether %s has power, and whether its guests answer their clients: if only the agent is dead, they may still run. If %s has a fence device, use ftctl fence %s to be certain.", h, h, h)
	}
}
