package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// everything also drains the guests that serve. A COLO or mirrored one moves to the host of its secondary, and leaves a
// secondary behind, which is then drained. If both halves of a pair are on the drained hosts, the secondary moves first.
// Others on shared storage are migrated live.
func (d *drain) everything(ctx context.Context) error {
	c, err := d.cluster()
	if err != nil {
		return err
	}
	hosts, err := d.hosts(ctx)
	if err != nil {
		return err
	}
	first, later, err := d.goers(ctx, c, hosts)
	if err != nil {
		return err
	}
	others, err := d.leaving(ctx, c, hosts, true)
	if err != nil {
		return err
	}
	for _, p := range slices.Concat(first, later) {
		to := "to the host of its secondary"
		if p.Secondary != nil && !slices.ContainsFunc(later, func(l ft.PairLine) bool { return l.Name == p.Name }) {
			to = "to " + string(p.Secondary.Host)
		}
		if err := tellf(d.people(), "%s moves from %s %s without stopping\n", p.Name, p.Primary.Host, to); err != nil {
			return err
		}
		if v := ownedNow(ctx, c, p); v.Protection != nil {
			p.Protection = v.Protection
		}
		if err := d.noteEmptying(p, hosts); err != nil {
			return err
		}
	}
	if err := d.tellLeaving(others); err != nil {
		return err
	}
	if d.dry {
		d.all = true
		return d.run(ctx)
	}
	if !d.yes {
		if err := d.confirm(ctx, "Move them, and all secondaries?", "nothing was done", "--yes does it without asking"); err != nil {
			return err
		}
	}
	d.yes, d.wait = true, true
	if err := d.close(ctx, c); err != nil {
		return err
	}
	if len(later) > 0 {
		if err := d.leave(ctx, c); err != nil {
			return err
		}
		if first, later, err = d.goers(ctx, c, hosts); err != nil {
			return err
		}
	}
	kept := d.trade(ctx, c, first)
	if k := (*keeps)(nil); kept != nil && !errors.As(kept, &k) {
		return kept // otherwise the others leave all the same
	}
	if d.stay, err = d.emigrate(ctx, c, hosts); err != nil {
		return err
	}
	if err := d.leave(ctx, c); kept != nil || err != nil || len(later) == 0 {
		return cmp.Or(kept, err)
	}
	return &failure{exitFailed, fmt.Sprintf("%s stays on %s: its secondary is there, too", later[0].Name, d.target), "ftctl explain " + later[0].Name}
}

// leave drains the secondaries. If the leader has already begun automatically, its plan is watched, and then a new plan
// is made for the rest.
func (d *drain) leave(ctx context.Context, c Cluster) error {
	for {
		err := d.run(ctx)
		if f := new(failure); !errors.As(err, &f) || f.code != exitRefused {
			return err
		}
		s, asked := c.Status(ctx)
		if asked != nil || s.Run == nil || s.Run.Outcome != ft.RunRunning {
			return err
		}
		if err := d.watch(ctx, c, s.Run.Plan); ctx.Err() != nil {
			return err
		}
	}
}

// hosts returns the hosts to be drained.
func (d *drain) hosts(ctx context.Context) ([]ft.HostID, error) {
	s, err := d.now(ctx)
	if err != nil {
		return nil, err
	}
	all, err := planner.Select(s, d.target)
	if err != nil {
		return nil, &failure{code: exitUsage, text: "drain: " + err.Error()}
	}
	out := make([]ft.HostID, len(all))
	for i, h := range all {
		out[i] = s.Hosts[h].Name
	}
	return out, nil
}

// tellLeaving prints which guests are migrated, and which cannot be. plan may be nil.
func (d *drain) tellLeaving(plan *ft.Plan) error {
	if plan == nil {
		return nil
	}
	for _, m := range plan.Moves {
		if err := tellf(d.people(), "%s moves from %s to %s without stopping\n", m.Domain, m.From, m.To); err != nil {
			return err
		}
	}
	for _, u := range plan.Unresolved {
		if err := tellf(d.people(), "%s stays: %s\n", guestOf(u.Pair), u.Reason); err != nil {
			return err
		}
	}
	return nil
}

// goers returns the pairs whose primaries can leave the hosts now, and those whose secondaries must leave first.
func (d *drain) goers(ctx context.Context, c Cluster, hosts []ft.HostID) (now, later []ft.PairLine, err error) {
	s, err := c.Status(ctx)
	if err != nil {
		return nil, nil, err
	}
	on := func(h *ft.HalfStatus) bool { return h != nil && slices.Contains(hosts, h.Host) }
	for _, p := range s.Pairs {
		switch {
		case !p.Mechanism.OneGuest() || !on(p.Primary) || p.Secondary == nil:
		case on(p.Secondary):
			later = append(later, p)
		default:
			now = append(now, p)
		}
	}
	return now, later, nil
}
