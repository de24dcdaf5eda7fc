package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
	"ftagent/internal/wire"
)

// rebalance is one run of the command, with its flags.
type rebalance struct {
	*app
	dry  bool
	hear bool // ask the hosts for objections to the moves
	plan planFlags
	all  bool // the guests that serve leave draining hosts, too
	carry
}

// carry says how a plan is carried out.
type carry struct{ yes, wait bool }

func (k *carry) carryFlags(f *pflag.FlagSet) {
	f.BoolVarP(&k.yes, "yes", "y", false, "do not ask")
	f.BoolVar(&k.wait, "wait", true, "wait until the plan has ended; --wait=false only starts it")
}

const rebalanceLong = `Plans the live migrations that put the halves of every pair into different fault
domains. Shows each move with its reason, and what cannot be solved. Then it asks,
carries the plan out and shows the progress. Only secondaries are moved. --dry-run stops
after the plan.

The cluster carries out the plan, so interrupting ftctl stops nothing. "ftctl plan show
--follow" watches it again, "ftctl cancel" ends it, and "ftctl plan apply ID" carries
out the plan of a dry run.

Approaches: swap exchanges the hosts of two secondaries, which keeps the load as it is.
move sends each secondary to the host with the most room. optimal finds the fewest
moves, even on full hosts. auto does the same, with the load goal that fits the free
resources. The default is that of the policy.

With auto and optimal you can do more in the same plan: --drain empties hosts or fault
domains, --repair-rules solves violations of placement rules, and --level-load evens out
the load.

--even evens out the hosts after maintenance, with as few moves as possible: their use
of memory is then within 20 points, or within 10 with --even=10%. It breaks no pair.`

func (a *app) rebalanceCommand() *cobra.Command {
	r := &rebalance{app: a}
	c := &cobra.Command{
		Use:   "rebalance",
		Short: "Move secondaries until every pair is compliant",
		Long:  rebalanceLong,
		Example: `  ftctl rebalance --dry-run
  ftctl rebalance --dry-run --approach move --snapshot now.json -o json
  ftctl rebalance --drain host-b --drain rack=fd2 --dry-run
  ftctl rebalance --dry-run --preflight
  ftctl rebalance --even
  ftctl rebalance --level-load=10%
  ftctl rebalance --yes --wait=false`,
		Args:        noArgs,
		Annotations: map[string]string{offline: "yes"}, // with --dry-run; otherwise it is refused below
	}
	f := c.Flags()
	f.SortFlags = false
	f.BoolVar(&r.dry, "dry-run", false, "only show the plan; move nothing")
	r.hearFlag(f)
	r.plan.add(c)
	r.carryFlags(f)
	f.BoolVar(&a.exitCode, "exit-code", false, "with --dry-run: exit with 3 if there is something to move")
	return a.runs(c, func(ctx context.Context, _ []string) error {
		request, err := r.plan.request(c)
		if err != nil {
			return err
		}
		if err := r.mayHear(c); err != nil {
			return err
		}
		switch {
		case r.dry:
			return r.dryRun(ctx, request)
		case a.snapshot != "":
			return usage(c, "--snapshot: a file has no guests to move; add --dry-run")
		case a.exitCode:
			return usage(c, "--exit-code goes with --dry-run")
		}
		return r.forReal(ctx, request)
	})
}

// hearFlag adds --preflight.
func (r *rebalance) hearFlag(f *pflag.FlagSet) {
	f.BoolVar(&r.hear, "preflight", false, "with --dry-run: let the hosts check each move; exit with 5 if one would be refused")
}

func (r *rebalance) mayHear(c *cobra.Command) error {
	switch {
	case r.hear && !r.dry:
		return usage(c, "--preflight goes with --dry-run")
	case r.hear && r.snapshot != "":
		return usage(c, "--preflight asks the hosts: a snapshot has none")
	}
	return nil
}

func (r *rebalance) dryRun(ctx context.Context, request wire.PlanRequest) error {
	plan, hosts, held, err := r.propose(ctx, request)
	if err != nil {
		return err
	}
	if r.all {
		plan.Staying = nil
	}
	if r.hear {
		if err := r.askHosts(ctx, r.online(), &plan); err != nil {
			return err
		}
	}
	if err := r.noteRemovals(ctx, r.online(), plan); err != nil {
		return err
	}
	err = r.print(plan, func(p *page) {
		p.controls(held, nil)
		p.planText(plan, hosts)
		if len(plan.Moves) > 0 {
			p.linef("")
			if text := r.copying(ctx, r.online(), plan); text != "" {
				p.linef("%s", text)
			}
			p.refusals(&plan)
			p.linef("dry run: nothing was moved")
		}
	})
	if err == nil && slices.ContainsFunc(plan.Preflight, func(f ft.Preflight) bool { return f.Fails() }) {
		return &failure{code: exitRefused} // everything is printed
	}
	if err == nil && r.exitCode && len(plan.Moves) > 0 {
		return answerNo
	}
	return err
}

// propose returns the plan for --snapshot or for the cluster, with the hosts for its text.
func (r *rebalance) propose(ctx context.Context, request wire.PlanRequest) (ft.Plan, []ft.HostStatus, *ft.Controls, error) {
	if r.snapshot == "" {
		c, err := r.cluster()
		if err != nil {
			return ft.Plan{}, nil, nil, err
		}
		return r.proposeOnline(ctx, c, request)
	}
	s, err := r.readSnapshot()
	if err != nil {
		return ft.Plan{}, nil, nil, err
	}
	o, err := planner.OptionsOf(s.Policy, request)
	if err != nil {
		return ft.Plan{}, nil, nil, &failure{code: exitUsage, text: err.Error()}
	}
	plan, err := planner.Plan(s, o)
	if err != nil { // for example, the host to drain does not exist
		return plan, nil, nil, &failure{code: exitUsage, text: err.Error()}
	}
	hosts := make([]ft.HostStatus, len(s.Hosts))
	for i, h := range s.Hosts {
		hosts[i] = ft.HostStatus{Host: h, FaultDomain: h.Domain(s.Policy.Separation)}
	}
	return plan, hosts, nil, nil
}

// proposeOnline returns the leader's plan, and for its text the hosts and a pause that stops it.
func (r *rebalance) proposeOnline(ctx context.Context, c Cluster, request wire.PlanRequest) (ft.Plan, []ft.HostStatus, *ft.Controls, error) {
	request.By = r.o.By
	plan, err := c.Propose(ctx, request)
	if request.DrainOnly && ft.UnknownField(err) == "drain_only" {
		request.DrainOnly = false // an older leader: it also repairs other pairs
		plan, err = c.Propose(ctx, request)
	}
	if ft.UnknownField(err) == "even" {
		return plan, nil, nil, &failure{exitRefused, "the leader's ftagent is too old for --even", "upgrade it, or use --level-load"}
	}
	if err != nil || !r.format.text() && (r.dry || len(plan.Moves) == 0) {
		return plan, nil, nil, err
	}
	hosts, held := surroundings(ctx, c)
	if len(plan.Moves) == 0 {
		held = nil // there is nothing to stop
	}
	return plan, hosts, held, ctx.Err()
}

func (r *rebalance) forReal(ctx context.Context, request wire.PlanRequest) error {
	c, err := r.cluster()
	if err != nil {
		return err
	}
	plan, hosts, held, err := r.proposeOnline(ctx, c, request)
	if err != nil {
		return err
	}
	if err := r.showPlan(plan, hosts, held); err != nil {
		return err
	}
	if len(plan.Moves) == 0 {
		return r.nothing(plan)
	}
	if err := heldBy(held); err != nil {
		return err
	}
	return r.carryOut(ctx, c, plan, r.carry)
}

// surroundings returns data that makes the text of a plan easier to read, or nothing if it is not available.
func surroundings(ctx context.Context, c Cluster) ([]ft.HostStatus, *ft.Controls) {
	s, err := c.Status(ctx)
	if err != nil {
		return nil, nil
	}
	if s.Controls == nil || s.Controls.Pause == nil {
		return s.Hosts, nil
	}
	return s.Hosts, &ft.Controls{Pause: s.Controls.Pause}
}

// showPlan prints a plan before it is carried out. The question or the progress follows.
func (a *app) showPlan(plan ft.Plan, hosts []ft.HostStatus, held *ft.Controls) error {
	people := a.people()
	p := a.page(people)
	p.controls(held, nil)
	p.planText(plan, hosts)
	if len(plan.Moves) > 0 {
		p.linef("")
	}
	if _, err := people.Write(p.Bytes()); err != nil {
		return fmt.Errorf("write the plan: %w", err)
	}
	return nil
}

// heldBy returns an error during a pause, so that nobody is asked to confirm what would then be refused.
func heldBy(held *ft.Controls) error {
	if held == nil || held.Pause == nil {
		return nil
	}
	return &failure{exitRefused, "nothing was moved: paused" + pausedBy(held.Pause), "ftctl resume ends the pause"}
}

// carryOut asks for confirmation, starts a plan and watches it.
func (a *app) carryOut(ctx context.Context, c Cluster, plan ft.Plan, how carry) error {
	if err := a.tellCopying(ctx, c, plan); err != nil {
		return err
	}
	if !how.yes {
		if err := a.ask(ctx, len(plan.Moves)); err != nil {
			return err
		}
	}
	return a.start(ctx, c, plan, how)
}

// start starts a plan and watches it.
func (a *app) start(ctx context.Context, c Cluster, plan ft.Plan, how carry) error {
	if err := c.Apply(ctx, plan.ID, wire.ApplyRequest{By: a.o.By}); err != nil {
		return a.applied(ctx, plan.ID, err)
	}
	if how.wait {
		return a.watch(ctx, c, plan.ID)
	}
	if a.format.text() {
		return a.write([]byte(fmt.Sprintf("plan %s is being carried out; \"ftctl plan show --follow\" watches it\n", plan.ID)))
	}
	v, err := c.Run(ctx, plan.ID)
	if err != nil {
		return err
	}
	return a.print(v, nil)
}

// people returns where text for people is written: stdout, unless -o puts data there.
func (a *app) people() io.Writer {
	if a.format.text() {
		return a.o.Stdout
	}
	return a.o.Stderr
}

// nothing ends a rebalance with an empty plan. -o json still prints a run.
func (r *rebalance) nothing(plan ft.Plan) error {
	if r.format.text() {
		return nil
	}
	v := wire.RunView{Run: ft.Run{Plan: plan, By: r.o.By, Pairs: []ft.Pair{}, Moves: []ft.MoveRun{}, Outcome: ft.RunDone}, Orders: []ft.OrderStatus{}}
	return r.print(v, nil)
}

const lookPlan = "ftctl plan show says whether it has"

// applied explains an error of Apply. Without an answer the plan may have started anyway: no answer means unknown, not
// failed.
func (a *app) applied(ctx context.Context, plan string, err error) error {
	var f *ft.Fault
	switch {
	case errors.Is(ctx.Err(), context.Canceled):
		return &failure{exitInterrupted, fmt.Sprintf("interrupted while starting plan %s: it may have started", plan), lookPlan}
	case errors.As(err, &f) && f.Code != ft.FaultUnavailable:
		return err
	}
	return &failure{exitUnavailable, fmt.Sprintf("start plan %s: %v: it may have started", plan, err), lookPlan}
}
