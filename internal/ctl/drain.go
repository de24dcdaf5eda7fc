package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"ftagent/internal/ft"
	"ftagent/internal/ledger"
	"ftagent/internal/planner"
	"ftagent/internal/wire"
)

// drain is one run of the command.
type drain struct {
	rebalance
	reason string
	abort  bool
	force  bool
	guests bool // the guests that serve leave, too
	target string
	stay   []ft.Problem // those that could not
}

const drainLong = `Closes a host or a fault domain (LEVEL=NAME, such as rack=fd2 or rack=dc1/fd2) to new
secondaries, then moves away those that are there. The plan is shown first, and you are
asked. The hosts stay closed until "ftctl drain --abort".

Primaries stay and are listed with what to do about them. With --primaries, all guests
leave without stopping, as far as possible: mirrored and COLO guests move to the hosts of
their secondaries (see "ftctl switch"). Others, whether they are in a pair or not, are
migrated live if their disks are on shared storage.

If no plan can start now, the hosts are closed anyway and the exit code is 5. The leader
moves the secondaries as soon as it can. "ftctl status" shows what is left, and when the
hosts may be switched off.

--abort opens the hosts again and cancels the drain's plan. Running migrations finish.`

func (a *app) drainCommand() *cobra.Command {
	d := &drain{rebalance: rebalance{app: a}}
	c := &cobra.Command{
		Use:   "drain HOST|LEVEL=NAME",
		Short: "Move all secondaries away from a host or a fault domain",
		Long:  drainLong,
		Example: `  ftctl drain host-b --dry-run
  ftctl drain rack=fd2 --reason "new power supply" --yes
  ftctl drain host-b --primaries
  ftctl drain --abort rack=fd2`,
		Args:              oneArg("HOST or LEVEL=NAME"),
		Annotations:       map[string]string{offline: "yes"}, // with --dry-run; otherwise it is refused below
		ValidArgsFunction: a.complete(drainTargets),
	}
	f := c.Flags()
	f.SortFlags = false
	f.BoolVar(&d.dry, "dry-run", false, "only show the plan; close and move nothing")
	d.hearFlag(f)
	f.BoolVar(&d.guests, "primaries", false, "also move the guests that serve there, without stopping them")
	f.BoolVar(&d.abort, "abort", false, "open the hosts again, and cancel the drain's plan")
	f.BoolVar(&d.force, "abort-running", false, "with --abort: also abort running migrations")
	reasonFlag(c, &d.reason)
	d.carryFlags(f)
	return a.runs(c, func(ctx context.Context, args []string) error {
		d.target = args[0]
		if err := d.mayHear(c); err != nil {
			return err
		}
		switch {
		case d.abort && d.dry:
			return usage(c, "--abort and --dry-run: give one of them")
		case d.abort && d.guests:
			return usage(c, "--abort and --primaries: give one of them")
		case a.snapshot != "" && d.guests:
			return usage(c, "--snapshot: a file has no guests that could go")
		case d.force && !d.abort:
			return usage(c, "--abort-running goes with --abort")
		case a.snapshot != "" && !d.dry:
			return usage(c, "--snapshot: a file has no guests to move; add --dry-run")
		case d.abort:
			return a.operate(ctx, wire.Operation{Do: ledger.EntryUndrain, Target: d.target, Reason: d.reason, Abort: d.force})
		}
		if d.guests {
			return d.everything(ctx)
		}
		return d.run(ctx)
	})
}

func (d *drain) run(ctx context.Context) error {
	s, err := d.now(ctx)
	if err != nil {
		return err
	}
	hosts, err := planner.Select(s, d.target)
	if err != nil {
		return &failure{code: exitUsage, text: "drain: " + err.Error()}
	}
	request := wire.PlanRequest{Drain: []string{d.target}, DrainOnly: true}
	if s.Policy.Approach == ft.ApproachSwap || s.Policy.Approach == ft.ApproachMove {
		request.Approach = new(ft.ApproachAuto) // swap and move do not support draining
	}
	if d.dry {
		return d.dryRun(ctx, request)
	}
	c, err := d.cluster()
	if err != nil {
		return err
	}
	plan, all, held, err := d.proposeOnline(ctx, c, request)
	var f *ft.Fault
	if errors.As(err, &f) && f.Code == ft.FaultRefused {
		return d.later(ctx, c, err) // for example because the view is not settled
	}
	if err != nil {
		return err
	}
	if err := d.showPlan(plan, all, held); err != nil {
		return err
	}
	if err := heldBy(held); err != nil {
		return d.later(ctx, c, err)
	}
	if err := d.tellCopying(ctx, c, plan); err != nil {
		return err
	}
	if len(plan.Moves) > 0 && !d.yes {
		if err := d.ask(ctx, len(plan.Moves)); err != nil {
			return err
		}
	}
	if err := d.close(ctx, c); err != nil {
		return err
	}
	how := d.carry
	how.yes = true // it was asked above
	if len(plan.Moves) > 0 {
		err = d.start(ctx, c, plan, how)
	} else {
		err = d.nothing(plan)
	}
	if errors.As(err, &f) && f.Code == ft.FaultRefused {
		return d.open(err)
	}
	if !d.wait || ctx.Err() != nil {
		return err
	}
	if told := d.answer(ctx, c); err != nil || told != nil { // also if a move has failed
		return cmp.Or(err, told)
	}
	return stays(plan, s, hosts, d.target)
}

// answer prints whether the hosts may be switched off now.
func (d *drain) answer(ctx context.Context, c Cluster) error {
	s, err := c.Status(ctx)
	if err != nil || s.Controls == nil {
		return ctx.Err() // the drain is done, and ftctl status has the answer too
	}
	s.CountHalves()
	p := d.page(d.people())
	p.drained = d.drainedOf(ctx, &s)
	p.controls(&ft.Controls{Drains: s.Controls.Drains}, &s)
	_, err = io.WriteString(d.people(), p.String())
	return err
}

// close records the drain, which keeps guests away.
func (d *drain) close(ctx context.Context, c Cluster) error {
	is, err := d.say(ctx, c, wire.Operation{Do: ledger.EntryDrain, Target: d.target, Reason: d.reason})
	if err == nil {
		err = tellf(d.people(), "%s\n", is.Text)
	}
	return err
}

// later records the drain although no plan can be made or started now.
func (d *drain) later(ctx context.Context, c Cluster, why error) error {
	if err := d.close(ctx, c); err != nil {
		return err
	}
	return d.open(why)
}

// open returns the error for a drain that is recorded while the secondaries have not left yet.
func (d *drain) open(why error) error {
	hint := fmt.Sprintf("they move as soon as possible, and ftctl status shows when; to undo this, use ftctl drain --abort %s", d.target)
	return &postponed{failure{exitRefused, fmt.Sprintf("%s takes no more secondaries, but those there have not left: %v", d.target, why), hint}, why}
}

// postponed is the failure of a drain whose plan the leader has refused for now. It keeps the leader's fault.
type postponed struct {
	failure
	why error
}

func (p *postponed) Unwrap() []error { return []error{&p.failure, p.why} }

// stayed is the failure of a drain for which no plan has a place for all that should leave.
type stayed struct{ failure }

func (s *stayed) Unwrap() error { return &s.failure }

// stays returns an error if secondaries or members of groups are still there after the plan of a drain, because the plan
// could not move them.
func stays(plan ft.Plan, s ft.Snapshot, hosts []int, target string) error {
	names := make([]ft.HostID, len(hosts))
	for i, h := range hosts {
		names[i] = s.Hosts[h].Name
	}
	if members := membersStaying(plan, s.Groups, names); len(members) > 0 { // they serve, so this is no *stayed
		m := members[0]
		return &failure{exitFailed, fmt.Sprintf("%s of group %s stays on %s: %s", m.Domain, m.group, target, m.Reason), "ftctl group show " + m.group}
	}
	there := map[string]bool{}
	for _, p := range s.Pairs {
		there[p.Name] = p.Secondary != nil && slices.Contains(names, p.Secondary.Host)
	}
	n := 0
	for _, u := range plan.Unresolved {
		if there[u.Pair] && !slices.ContainsFunc(plan.Moves, func(m ft.Move) bool { return m.Pair == u.Pair }) {
			n++
		}
	}
	if n == 0 {
		return nil
	}
	word := "secondaries stay"
	if n == 1 {
		word = "secondary stays"
	}
	return &stayed{failure{exitFailed, fmt.Sprintf("%d %s on %s: see NOT SOLVED above", n, word, target), "ftctl explain PAIR says why, for each host"}}
}
