package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// carry protects guests, a few at a time, until all are done or ctx ends.
func (p *protectAll) carry(ctx context.Context, todo []*wire.Protectable) error {
	p.toldOf = len(todo)
	said := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(said)
		if !terminal(p.people()) { // on a terminal this is shown below the bars
			fmt.Fprintln(p.o.Stderr, "ftctl: interrupted: ending after the running copies")
		}
	})
	defer func() {
		if !stop() {
			<-said // wait, so that the lines do not mix
		}
	}()
	for len(todo) > 0 && ctx.Err() == nil {
		var some []*wire.Protectable
		some, todo = together(todo, p.all.Limits)
		if err := p.protect(ctx, some); err != nil {
			return err
		}
	}
	return nil
}

// together selects the guests that can be copied at the same time within the limits for migrations.
func together(todo []*wire.Protectable, l ft.Limits) (some, rest []*wire.Protectable) {
	out, in := map[ft.HostID]int{}, map[ft.HostID]int{}
	for i, g := range todo {
		if len(some) > 0 && len(some) >= l.Cluster {
			return some, append(rest, todo[i:]...)
		}
		if len(some) > 0 && (out[g.Host] >= l.HostOut || in[g.To] >= l.HostIn) {
			rest = append(rest, g)
			continue
		}
		out[g.Host]++
		in[g.To]++
		some = append(some, g)
	}
	return some, rest
}

// protect copies a few guests. Copies that are running when ctx ends are completed.
func (p *protectAll) protect(ctx context.Context, some []*wire.Protectable) error {
	on := context.WithoutCancel(ctx)
	by := map[string]*wire.Protectable{}
	var wishes []wire.ProtectWish
	for _, g := range some {
		is, err := p.cl.Protect(on, p.of(g))
		switch {
		case err != nil:
			g.State = wire.ProspectFailed
			g.Why, g.Remedy = reasonOf(err)
		case is.Secondary != nil:
			g.State, g.To = wire.ProspectProtected, is.Secondary.Host
		default:
			by[is.Pair] = g
			wishes = append(wishes, wire.ProtectWish{Pair: is.Pair, Host: g.To})
		}
	}
	if len(wishes) == 0 {
		return nil
	}
	begun, err := p.start(ctx, wishes)
	for _, u := range begun.Unresolved { // there was room for them a moment ago
		if g := by[u.Pair]; g != nil {
			g.State, g.Why, g.Remedy = wire.ProspectFailed, u.Reason, u.Remedy
			p.takeBack(on, g)
		}
	}
	if begun.ID == "" {
		for _, g := range by {
			p.takeBack(on, g)
		}
	}
	if err != nil || len(begun.Moves) == 0 {
		return err
	}
	for plan := begun.ID; plan != ""; {
		d := p.progress(ctx)
		v, err := p.follow(on, p.cl, plan, d)
		if err := errors.Join(err, d.close()); err != nil {
			return err
		}
		for i, m := range v.Run.Moves {
			if g := by[v.Run.Plan.Moves[i].Pair]; g != nil {
				become(g, v.Run.Plan.Moves[i], m)
			}
		}
		if v.Run.Outcome == ft.RunCancelled {
			return &failure{exitFailed, fmt.Sprintf("plan %s was cancelled%s", plan, cancelledBy(v.Run.Cancel)), "ftctl protect --all continues with the rest"}
		}
		plan = ""
		next, _, err := p.next(on, p.cl, v.Run)
		if err != nil {
			return err
		}
		if next != nil {
			plan = next.Plan.ID
		}
	}
	return nil
}

// become records the result of the move that protects a guest.
func become(g *wire.Protectable, m ft.Move, r ft.MoveRun) {
	g.Why, g.Remedy = "", ""
	switch r.Phase {
	case ft.MoveDone:
		g.State, g.To = wire.ProspectProtected, m.To
	case ft.MoveFailed, ft.MoveSkipped:
		g.State, g.Why = wire.ProspectFailed, cmp.Or(r.Detail, r.Code)
	case ft.MoveWaiting, ft.MoveIntent: // the plan was cancelled
		g.State = wire.ProspectLeft
	}
}

// start makes the leader copy guests that have just become primaries, as soon as it sees them and nothing else prevents
// it. A plan without an id means that nothing has begun.
func (p *protectAll) start(ctx context.Context, wishes []wire.ProtectWish) (ft.Plan, error) {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for since := time.Now(); ; {
		plan, err := p.cl.Propose(ctx, wire.PlanRequest{ProtectAll: wishes, By: p.o.By})
		if err == nil && len(plan.Moves) == 0 && len(plan.Unresolved) > 0 {
			return plan, nil
		}
		if err == nil && len(plan.Moves) > 0 {
			if err = p.cl.Apply(ctx, plan.ID, wire.ApplyRequest{By: p.o.By}); err == nil {
				return plan, nil
			}
			if ctx.Err() != nil || !refused(err) {
				return plan, p.applied(ctx, plan.ID, err)
			}
		}
		switch {
		case ctx.Err() != nil:
			return ft.Plan{}, nil
		case refused(err): // a pause, another plan, a new host: these end by themselves
			since = time.Now()
			p.waits(err)
		case err != nil && !soon(err):
			return ft.Plan{}, err
		case time.Since(since) > pairWithin:
			return ft.Plan{}, &failure{exitUnavailable, "the leader has no report of these guests yet", "run it again: ftctl protect --all"}
		}
		select {
		case <-ctx.Done():
			return ft.Plan{}, nil
		case <-tick.C:
		}
	}
}

func refused(err error) bool {
	var f *ft.Fault
	return errors.As(err, &f) && f.Code == ft.FaultRefused
}

// waits prints once why the next copies do not begin.
func (p *protectAll) waits(err error) {
	if text := err.Error(); text != p.waiting {
		p.waiting = text
		_ = tellf(p.people(), "the next ones start later: %s\n", text)
	}
}

// takeBack unmarks a guest whose copy has not begun. The leader may not have seen yet that the guest is marked. If this
// fails, status shows a pair without a secondary.
func (p *protectAll) takeBack(ctx context.Context, g *wire.Protectable) {
	for since := time.Now(); !g.Paired && p.cl.UnsetPair(ctx, ft.PairName(g.Guest)) != nil && time.Since(since) < pairWithin; {
		<-time.After(lookEvery)
	}
}

// progress shows the running copies by the names of their guests.
func (p *protectAll) progress(ctx context.Context) display {
	say := func(s step) string {
		if s.phase == ft.MoveDone {
			p.told++
			return fmt.Sprintf("%s is protected on %s (%d of %d)", s.move.Domain, s.move.To, p.told, p.toldOf)
		}
		return fmt.Sprintf("%s to %s: %s", s.move.Domain, s.move.To, cmp.Or(s.copying, s.text))
	}
	d := p.display(p.people())
	switch d := d.(type) {
	case *bars:
		d.say = say
		d.foot = func(r ft.RunSummary) string {
			if ctx.Err() != nil {
				return "ending after these; press Ctrl-C again to leave them to the cluster"
			}
			return fmt.Sprintf("%d of %s protected, %d under way   (Ctrl-C starts no more)", p.told, count(p.toldOf, "guest"), r.Running)
		}
	case *lines:
		d.say = say
	}
	return d
}

// end prints the results, and returns an error if a guest is not protected.
func (p *protectAll) end(ctx context.Context, err error) error {
	n := map[wire.Prospect]int{}
	for i := range p.all.Guests {
		g := &p.all.Guests[i]
		if g.State == wire.ProspectCan {
			g.State = wire.ProspectLeft
		}
		n[g.State]++
	}
	people := p.people()
	for _, g := range p.those(wire.ProspectFailed) {
		_ = tellf(people, "%s on %s was not protected: %s\n", g.Guest, g.Host, g.Why)
	}
	text := count(n[wire.ProspectProtected], "guest") + " protected"
	for _, x := range []struct {
		state wire.Prospect
		what  string
	}{{wire.ProspectFailed, "failed"}, {wire.ProspectCannot, "cannot be"}, {wire.ProspectLeft, "left"}} {
		if n[x.state] > 0 {
			text += fmt.Sprintf(", %d %s", n[x.state], x.what)
		}
	}
	if p.format.text() {
		fmt.Fprintln(people, text)
	} else if err := p.print(p.all, nil); err != nil {
		return err
	}
	switch {
	case err != nil:
		return err
	case ctx.Err() != nil:
		return &failure{exitInterrupted, "interrupted: " + text, "ftctl protect --all continues with the rest"}
	case n[wire.ProspectFailed]+n[wire.ProspectCannot]+n[wire.ProspectLeft] > 0:
		return &failure{code: exitFailed, text: "not every running guest is protected", hint: "ftctl protect --all --dry-run shows why; ftctl protect --all tries again"}
	}
	return nil
}
