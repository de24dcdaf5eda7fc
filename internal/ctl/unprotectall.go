package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// unprotectAll is one run of ftctl unprotect --all.
type unprotectAll struct {
	*app
	yes, dry bool
	cl       Cluster
}

func (u *unprotectAll) run(ctx context.Context, target string) error {
	var err error
	if u.cl, err = u.cluster(); err != nil {
		return err
	}
	s, err := u.cl.Status(ctx)
	if err != nil {
		return err
	}
	todo, err := protectedOn(s, target)
	if err != nil {
		return err
	}
	if len(todo) == 0 {
		return u.end(s, todo, "nothing to do: no guest is protected")
	}
	g := u.page(u.people())
	g.pairs(todo)
	if _, err := u.people().Write(g.Bytes()); err != nil {
		return fmt.Errorf("write to standard output: %w", err)
	}
	if err := u.restartAfter(todo...); err != nil {
		return err
	}
	for _, l := range todo {
		if err := u.noteRemoval(l, ft.Move{}); err != nil {
			return err
		}
	}
	if u.dry {
		return u.end(s, todo, "dry run: nothing was changed")
	}
	if err := heldBy(s.Controls); err != nil {
		return err
	}
	if !u.yes {
		if err := u.confirm(ctx, fmt.Sprintf("Delete the copies of %s?", count(len(todo), "guest")), "nothing was changed", "--yes does it without asking"); err != nil {
			return err
		}
	}
	left := []ft.PairLine{}
	for i, l := range todo {
		if err = u.one(ctx, l); ctx.Err() != nil {
			left = append(left, todo[i:]...)
			break
		}
		text := fmt.Sprintf("%s is an ordinary guest again (%d of %d)", l.Name, i+1, len(todo))
		if err != nil {
			left = append(left, l)
			text = fmt.Sprintf("%s is still a pair: %v", l.Name, err)
		}
		if err := tellf(u.people(), "%s\n", text); err != nil {
			return err
		}
	}
	text := fmt.Sprintf("%d of %s ended", len(todo)-len(left), count(len(todo), "pair"))
	if err := u.end(s, left, text); err != nil {
		return err
	}
	const again = "ftctl unprotect --all continues with the rest"
	switch {
	case ctx.Err() != nil:
		return &failure{exitInterrupted, "interrupted: " + text, again}
	case len(left) > 0:
		return &failure{exitFailed, "some guests are still pairs", again}
	}
	return nil
}

// end prints the last line, or with -o the pairs that are left.
func (u *unprotectAll) end(s ft.Status, left []ft.PairLine, text string) error {
	return u.print(pairsAnswer{s.Version, s.Level, left}, func(p *page) { p.linef("%s", text) })
}

// protectedOn returns the pairs that ftctl protect has made, by name. With a target, only those whose guests run there.
func protectedOn(s ft.Status, target string) ([]ft.PairLine, error) {
	var hosts []ft.HostStatus
	if target != "" {
		var err error
		if hosts, err = hostsIn(s, target); err != nil {
			return nil, &failure{code: exitUsage, text: "unprotect: " + err.Error()}
		}
	}
	out := []ft.PairLine{}
	for _, l := range byPair(s.Pairs) {
		on := func(h ft.HostStatus) bool { return l.Primary != nil && l.Primary.Host == h.Name }
		if l.Mechanism.OneGuest() && (target == "" || slices.ContainsFunc(hosts, on)) {
			out = append(out, l)
		}
	}
	return out, nil
}

// one ends a pair. It waits for a backup, for hosts that have just come or gone, and for a plan that is about to end.
func (u *unprotectAll) one(ctx context.Context, l ft.PairLine) error {
	if _, err := u.pastJob(ctx, u.cl, l); err != nil {
		return err
	}
	pair := l.Name
	for began := time.Now(); ; {
		plan, err := u.cl.Propose(ctx, wire.PlanRequest{Unprotect: pair, By: u.o.By})
		if err == nil && len(plan.Moves) == 0 { // there is no secondary: only the mark must be removed
			return u.cl.UnsetPair(ctx, pair)
		}
		if err == nil {
			if err = u.cl.Apply(ctx, plan.ID, wire.ApplyRequest{By: u.o.By}); err == nil {
				return u.ended(ctx, plan.ID)
			}
		}
		if !refused(err) || time.Since(began) > settlesWithin {
			return err
		}
		if err := sleep(ctx, lookEvery); err != nil {
			return err
		}
	}
}

// ended waits for the end of a plan that ends one pair.
func (u *unprotectAll) ended(ctx context.Context, plan string) error {
	v, err := u.follow(ctx, u.cl, plan, unseen{})
	if err != nil {
		return err
	}
	for _, m := range v.Run.Moves {
		if m.Phase != ft.MoveDone {
			return errors.New(cmp.Or(m.Detail, m.Code, "plan "+plan+" was cancelled"))
		}
	}
	return nil
}

// unseen is a display that shows nothing.
type unseen struct{}

func (unseen) show(wire.RunView) error { return nil }
func (unseen) close() error            { return nil }
