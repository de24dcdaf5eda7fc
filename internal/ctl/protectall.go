package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"ftagent/internal/api"
	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// protectAll is one run of ftctl protect --all.
type protectAll struct {
	*app
	how      wire.ProtectRequest // for each guest, without its name and host
	yes, dry bool

	cl      Cluster
	all     wire.ProtectAll
	told    int // guests that were already reported as protected
	toldOf  int
	waiting string   // the last printed reason why the next copies do not begin
	notes   sync.Map // what the protection changes for the owner of each guest, by its name
}

func (p *protectAll) run(ctx context.Context, target string) error {
	var err error
	if p.cl, err = p.cluster(); err != nil {
		return err
	}
	if err := p.look(ctx, wire.ProtectAllRequest{Target: target, Kind: p.how.Kind, Separation: p.how.Separation, SeparateBy: p.how.SeparateBy}); err != nil {
		return err
	}
	todo := p.those(wire.ProspectCan)
	s, _ := p.cl.Status(ctx) // without it, the hosts keep the images all the same
	for _, g := range todo {
		if notes, ok := p.notes.Load(g.Guest); ok {
			if err := p.note(g.Guest, append(notes.([]string), newReplicaNotes(s, g.Guest, g.To)...)...); err != nil {
				return err
			}
		}
	}
	takes := p.takes(ctx, todo)
	if p.dry {
		return p.print(p.all, func(g *page) {
			g.protectable(p.all.Guests)
			if len(todo) > 0 {
				g.linef("\n%sdry run: nothing was changed", takes)
			}
		})
	}
	g := p.page(p.people())
	g.protectable(p.all.Guests)
	if takes != "" {
		g.linef("\n%s", strings.TrimSpace(takes))
	}
	if _, err := p.people().Write(g.Bytes()); err != nil {
		return fmt.Errorf("write to standard output: %w", err)
	}
	if len(todo)+len(p.those(wire.ProspectCannot)) == 0 && p.format.text() {
		return nil
	}
	if len(todo) == 0 {
		return p.end(ctx, nil)
	}
	if _, held := surroundings(ctx, p.cl); held != nil {
		return heldBy(held)
	}
	if !p.yes {
		if err := p.confirm(ctx, fmt.Sprintf("Protect %s?", count(len(todo), "guest")), "nothing was changed", "--yes does it without asking"); err != nil {
			return err
		}
	}
	return p.end(ctx, p.carry(ctx, todo))
}

// takes says how long copying some guests takes, when they are copied in groups as carry does; empty if there is
// nothing to copy.
func (p *protectAll) takes(ctx context.Context, todo []*wire.Protectable) string {
	var last ft.Run
	if v, err := p.cl.Run(ctx, currentRun); err == nil {
		last = v.Run
	}
	limit := int64(0)
	if s, err := p.now(ctx); err == nil {
		limit = s.Policy.COLOBandwidthMiB
	}
	speed, from := speedAfter(last, limit, "colo.bandwidth")
	total, steps := int64(0), int64(0)
	for len(todo) > 0 {
		var some []*wire.Protectable
		some, todo = together(todo, p.all.Limits)
		steps += toCopy(some[0]) // the largest one
		for _, g := range some {
			total += toCopy(g)
		}
	}
	if total == 0 {
		return ""
	}
	return fmt.Sprintf("%s to copy: about %s %s\n", much(total), seconds(float64(steps)/float64(speed)), from)
}

// those returns the guests in a state, the largest first, so that guests copied at the same time have similar sizes.
func (p *protectAll) those(state wire.Prospect) []*wire.Protectable {
	var out []*wire.Protectable
	for i := range p.all.Guests {
		if p.all.Guests[i].State == state {
			out = append(out, &p.all.Guests[i])
		}
	}
	slices.SortStableFunc(out, func(a, b *wire.Protectable) int { return cmp.Compare(toCopy(b), toCopy(a)) })
	return out
}

// toCopy returns how much is copied to protect a guest, in MiB. The memory of a mirrored guest is not copied.
func toCopy(g *wire.Protectable) int64 {
	if g.Kind == ft.MechanismMirror {
		return 1024 * g.DiskGiB
	}
	return g.MemoryMiB + 1024*g.DiskGiB
}

// asksAtOnce is how many hosts are asked about their guests at the same time.
const asksAtOnce = 8

// look finds out which guests can be protected, and where. Each guest's host is asked. Guests that their host refuses
// take no room from the others.
func (p *protectAll) look(ctx context.Context, r wire.ProtectAllRequest) error {
	refused := map[string]wire.Protectable{}
	asked := map[string]bool{}
	for {
		all, err := p.cl.ProtectAll(ctx, r)
		if api.IsTooOld(err) {
			return &failure{exitRefused, "the leader's ftagent is too old for --all", "upgrade it, or protect the guests one by one"}
		}
		if err != nil {
			return err
		}
		p.all = all
		var todo []*wire.Protectable
		for i := range p.all.Guests {
			g := &p.all.Guests[i]
			if no, known := refused[g.Guest]; known && g.State == wire.ProspectCannot {
				g.Why, g.Common, g.Remedy = no.Why, no.Common, no.Remedy
			}
			if g.State == wire.ProspectCan && !asked[g.Guest] {
				asked[g.Guest] = true
				todo = append(todo, g)
			}
		}
		p.ask(ctx, todo)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		before := len(refused)
		for _, g := range todo {
			if g.State == wire.ProspectCannot {
				refused[g.Guest] = *g
				r.Without = append(r.Without, g.Guest)
			}
		}
		if len(refused) == before {
			return nil
		}
	}
}

// ask asks the hosts whether their guests can be protected while they run.
func (p *protectAll) ask(ctx context.Context, all []*wire.Protectable) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, asksAtOnce)
	answered := p.counting("the hosts are asked about their guests", len(all))
	defer answered(true)
	for _, g := range all {
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			defer answered(false)
			r := p.of(g)
			r.Check = true
			is, err := p.cl.Protect(ctx, r)
			p.notes.Store(g.Guest, is.Notes)
			switch {
			case err != nil:
				g.State, g.To, g.ToDomain = wire.ProspectCannot, "", ""
				g.Why, g.Remedy = reasonOf(err)
			case is.Restart:
				g.State, g.To, g.ToDomain = wire.ProspectCannot, "", ""
				g.Why = "it needs a new QEMU process: " + whyAnew(is)
				g.Remedy = fmt.Sprintf("ftctl protect %s --restart", g.Guest)
				if is.Migrate != "" {
					g.Remedy = fmt.Sprintf("ftctl protect %s --migrate %s", g.Guest, is.Migrate)
				}
			}
		})
	}
	wg.Wait()
}

func (p *protectAll) of(g *wire.Protectable) wire.ProtectRequest {
	r := p.how
	r.Guest, r.Host, r.Kind = g.Guest, g.Host, g.Kind
	return r
}

// reasonOf splits an error into the reason and what to do about it.
func reasonOf(err error) (why, remedy string) {
	var f *ft.Fault
	if errors.As(err, &f) {
		return f.Text, f.Hint
	}
	return err.Error(), ""
}
