package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// askHosts asks the hosts of each move for objections to it, as ftctl preflight does. If a host cannot be asked, this
// counts as an objection to its moves.
func (a *app) askHosts(ctx context.Context, c Cluster, plan *ft.Plan) error {
	var moves []ft.Move
	for _, m := range plan.Moves {
		if m.From != "" && m.To != "" { // otherwise a secondary is made or removed
			moves = append(moves, m)
		}
	}
	plan.Preflight = make([]ft.Preflight, len(moves))
	var wg sync.WaitGroup
	slots := make(chan struct{}, asksAtOnce)
	for i, m := range moves {
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			f, err := c.Preflight(ctx, wire.PreflightRequest{Pair: m.Pair, To: m.To})
			if err != nil {
				f = ft.Preflight{Version: 1, Pair: m.Pair, Domain: m.Domain, From: m.From, To: m.To,
					Checks: []ft.Check{{Code: ft.RefusedUnreachable, Result: ft.CheckFails, Host: m.From, Text: err.Error()}}}
			}
			if len(m.After) > 0 {
				f = later(f)
			}
			f.Move = m.ID
			plan.Preflight[i] = f
		})
	}
	wg.Wait()
	return ctx.Err()
}

// unasked reports whether a host did not answer, and nothing else speaks against the move.
func unasked(f *ft.Preflight) bool {
	return f.Fails() && !slices.ContainsFunc(f.Checks, func(c ft.Check) bool { return c.Result == ft.CheckFails && c.Code != ft.RefusedUnreachable })
}

// later weakens the objections to a move that waits for others: the earlier moves make the room, and free the huge
// pages, that are missing now.
func later(f ft.Preflight) ft.Preflight {
	checks := make([]ft.Check, len(f.Checks))
	for i, c := range f.Checks {
		if c.Result == ft.CheckFails && (c.Code == ft.RefusedRoom || c.Code == ft.RefusedPages) {
			c.Result, c.Text = ft.CheckWarning, "before the moves on which it depends: "+c.Text
		}
		checks[i] = c
	}
	f.Checks = checks
	return f
}

// refusals lists the moves of a plan that would be refused, with the reasons.
func (p *page) refusals(plan *ft.Plan) {
	if len(plan.Preflight) == 0 {
		return
	}
	refused, silent, warnings := 0, 0, 0
	for i := range plan.Preflight {
		f := &plan.Preflight[i]
		refused, silent = refused+one(f.Fails() && !unasked(f)), silent+one(unasked(f))
		for _, c := range plan.Preflight[i].Checks {
			warnings += one(c.Result == ft.CheckWarning)
		}
	}
	if refused+silent == 0 {
		text := fmt.Sprintf("%s: no objections to %s", p.paint(styleGood, "THE HOSTS WERE ASKED"), count(len(plan.Preflight), "move"))
		if warnings > 0 {
			text += "; " + count(warnings, "warning") + " (ftctl preflight PAIR HOST)"
		}
		p.parf(4, "%s", text)
		return
	}
	p.objections(plan.Preflight, "WOULD BE REFUSED", refused, func(f *ft.Preflight) bool { return !unasked(f) })
	p.objections(plan.Preflight, "NOT ASKED, BECAUSE A HOST DOES NOT ANSWER", silent, unasked)
}

// objections lists those of n moves.
func (p *page) objections(all []ft.Preflight, title string, n int, of func(*ft.Preflight) bool) {
	if n == 0 {
		return
	}
	p.parf(4, "%s: %d of %s", p.paint(styleBad, title), n, count(len(all), "move"))
	for i := range all {
		f := &all[i]
		if !of(f) {
			continue
		}
		for _, c := range f.Checks {
			if c.Result == ft.CheckFails {
				p.parf(8, "    move %d, %s %s → %s: %s: %s", f.Move, f.Pair, f.From, f.To, c.Code, cmp.Or(c.Text, "it says no"))
			}
		}
	}
}

func one(b bool) int {
	if b {
		return 1
	}
	return 0
}
