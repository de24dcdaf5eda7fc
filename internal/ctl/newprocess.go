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

// whyAnew returns why a guest needs another QEMU process. An older agent does not say.
func whyAnew(is wire.Protecting) string {
	return cmp.Or(is.Why, "its disk comes from libvirt, not from a quorum")
}

// anotherProcess returns the error for a guest that needs another QEMU process, with a hint how to get one.
func anotherProcess(is wire.Protecting) error {
	hint := fmt.Sprintf("ftctl protect %s --restart shuts it down and starts it", is.Pair)
	switch {
	case is.Migrate != "":
		hint = fmt.Sprintf("ftctl protect %s --migrate %s migrates it live; %s", is.Pair, is.Migrate, hint)
	case is.Stays != "":
		hint += "; a live migration is not possible: " + is.Stays
	}
	return &failure{exitRefused, fmt.Sprintf("%s on %s needs a new QEMU process: %s; nothing was changed", is.Pair, is.Host, whyAnew(is)), hint}
}

// pass migrates a guest, so that it can then be protected while it runs.
func (p *protecting) pass(ctx context.Context, cl Cluster, is wire.Protecting) error {
	plan, err := proposeSettled(ctx, cl, wire.PlanRequest{Migrate: p.migrate, By: p.o.By})
	if ft.UnknownField(err) != "" {
		return &failure{exitRefused, "the leader's ftagent is too old to migrate a guest first; nothing was changed", "upgrade it, or use --restart"}
	}
	if err != nil {
		return err
	}
	if p.dry && !p.format.text() {
		return p.print(plan, nil)
	}
	hosts, held := surroundings(ctx, cl)
	if err := p.showPlan(plan, hosts, held); err != nil {
		return err
	}
	if p.dry {
		return p.print(plan, func(g *page) { g.linef("then it is protected; dry run: nothing was changed") })
	}
	if err := heldBy(held); err != nil {
		return err
	}
	if !p.how.yes {
		question := fmt.Sprintf("Migrate %s as shown, then make it a COLO pair?", is.Pair)
		if err := p.confirm(ctx, question, "nothing was changed", "--yes does it without asking"); err != nil {
			return err
		}
	}
	if err := cl.Apply(ctx, plan.ID, wire.ApplyRequest{By: p.o.By}); err != nil {
		return p.applied(ctx, plan.ID, err)
	}
	d := p.display(p.people())
	v, err := p.follow(ctx, cl, plan.ID, d)
	if err = errors.Join(err, d.close()); err != nil {
		return p.left(ctx, plan.ID, err)
	}
	if err := passed(v.Run, is.Host); err != nil {
		return err
	}
	return p.seenAnew(ctx, cl)
}

// passed returns an error if the migration of a guest that was on this host did not succeed.
func passed(r ft.Run, at ft.HostID) error {
	for i, m := range r.Moves {
		if m.Phase == ft.MoveDone {
			at = r.Plan.Moves[i].To
			continue
		}
		name := r.Plan.Moves[i].Domain
		why := cmp.Or(m.Detail, m.Code, r.Outcome.String())
		return &failure{exitFailed, fmt.Sprintf("%s was not migrated to %s: %s; it is on %s and unprotected", name, r.Plan.Moves[i].To, why, at), "ftctl protect " + name + " shows what can be done now"}
	}
	return nil
}

// seenAnew waits until the leader has seen the guest's new process.
func (p *protecting) seenAnew(ctx context.Context, cl Cluster) error {
	wait, cancel := context.WithTimeout(ctx, pairWithin)
	defer cancel()
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	check := p.request
	check.Check = true
	for {
		is, err := cl.Protect(ctx, check)
		if err == nil && !is.Restart {
			return nil
		}
		select {
		case <-wait.Done():
			if err == nil {
				return anotherProcess(is)
			}
			return err
		case <-tick.C:
		}
	}
}
