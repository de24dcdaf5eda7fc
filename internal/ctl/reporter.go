package ctl

import (
	"context"
	"fmt"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/operation"
)

// Package operation runs the operations that take several requests, but prints nothing itself. This file connects it to the
// terminal: it shows plans and time estimates, and asks the user for confirmation.

// runner returns a operation.Runner that runs this command's operations on cl, and reports to the terminal.
func (a *app) runner(cl Cluster) *operation.Runner {
	return &operation.Runner{
		Cluster: cl, Report: reporter{a, a.Progress}, By: a.o.By, Reason: a.target.Reason, Timeout: a.target.Timeout,
		Detach: !a.waitForPlan, LeaveSnapshots: a.leavesSnapshots(),
	}
}

// reporter implements operation.Reporter. It prints an operation's progress, and asks the user for confirmation.
type reporter struct {
	*app
	progress func() operation.Progress
}

func (r reporter) Progress() operation.Progress { return r.progress() }

func (r reporter) ShowPlan(plan ft.Plan, hosts []ft.HostStatus, pause *ft.Pause) {
	r.Show(func(p *ui.Page) { r.showProposal(p, plan, hosts, pause) })
}

// showProposal prints a plan before it starts. It omits the planner's tables if the command is "ftctl drain" and only mirrored
// guests are affected.
func (a *app) showProposal(p *ui.Page, plan ft.Plan, hosts []ft.HostStatus, pause *ft.Pause) {
	if a.command.Name() == "drain" && len(plan.Groups) == 0 {
		s, _ := a.currentSnapshot(a.command.Context()) // Without the snapshot, no guest is known to be mirrored.
		if ft.OnlyMirrored(s.Pairs, plan.Moves...) {
			p.ReplicaMoves(plan, hosts, pause)
			return
		}
	}
	p.Proposal(plan, hosts, pause)
}

func (r reporter) ShowEstimate(ctx context.Context, plan ft.Plan, last ft.Run) {
	if text := r.estimateFromRun(ctx, plan, last); text != "" {
		r.Say("%s", text)
	}
}

func (r reporter) ConfirmPlan(ctx context.Context, plan ft.Plan) error {
	if len(plan.Moves) == 0 {
		return r.Err()
	}
	r.ShowEstimate(ctx, plan, r.lastRun(ctx))
	return r.Confirm(ctx, r.question(ctx, plan), "nothing was moved", "use --yes to execute the plan without confirmation")
}

func (r reporter) Failure(err error) { r.reportError(r.command.Context(), err) }

// RunPrograms has nothing to do, because only the Reporter of a maintenance round runs programs.
func (reporter) RunPrograms(context.Context) error { return nil }

// question returns the confirmation prompt for a plan. The prompt names the replicas that will be deleted, because a replica
// moves by creating a new one and deleting the old one.
func (r reporter) question(ctx context.Context, plan ft.Plan) string {
	question := "Execute " + phrase.Count(len(plan.Moves), "move")
	if r.Yes {
		return question
	}
	s, _ := r.currentSnapshot(ctx) // If the snapshot cannot be read, the plan will be refused anyway.
	hasReplica := make(map[string]bool, len(s.Pairs))
	for i := range s.Pairs {
		hasReplica[s.Pairs[i].Name] = s.Pairs[i].Mechanism.IsMirroredOrCOLO()
	}
	var deleted []string
	for _, m := range plan.Moves {
		if hasReplica[m.Pair] && m.From != "" && !m.Unpaired {
			deleted = append(deleted, fmt.Sprintf("%s on %s", m.Domain, m.From))
		}
	}
	if len(deleted) > 0 {
		question += ", and delete the old replicas of " + phrase.List(deleted, 4) + ", with their disks"
	}
	cl, err := r.cluster()
	if err != nil {
		return question + "?"
	}
	hosts, _ := r.runner(cl).HostsAndPause(ctx)
	return operation.LostByMigrations(hosts, plan.Moves).Ask(question + "?")
}

// Detached prints the result of a plan that was started with --wait=false.
func (r reporter) Detached(ctx context.Context, plan string) error {
	if r.Format.ForPeople() {
		return r.Result(nil, fmt.Sprintf("plan %s is running; watch it with \"ftctl plan show --follow\"", plan))
	}
	cl, err := r.cluster()
	if err != nil {
		return err
	}
	v, err := cl.Run(ctx, plan)
	if err != nil {
		return err
	}
	return r.Result(v, "")
}

func (r reporter) ShowDrains(ctx context.Context) {
	s, err := r.status(ctx)
	if err != nil || s.Controls == nil {
		return
	}
	s.CountInstances()
	r.Show(func(p *ui.Page) {
		r.explainDrains(ctx, p, &s)
		p.Controls(&ft.Controls{Drains: s.Controls.Drains}, &s)
	})
}

// explainDrains adds to p the reasons why secondaries are still on drained hosts.
func (a *app) explainDrains(ctx context.Context, p *ui.Page, s *ft.Status) {
	p.SetDrains(s, operation.WhyStaying(ctx, a.optionalCluster(), s, a.currentSnapshot))
}

// estimate describes how much data a plan copies and how long that takes. It returns an empty string if that is unknown.
func (a *app) estimate(ctx context.Context, plan ft.Plan) string {
	return a.estimateFromRun(ctx, plan, a.lastRun(ctx))
}

// estimateFromRun is like estimate, but bases the throughput on the given run.
func (a *app) estimateFromRun(ctx context.Context, plan ft.Plan, last ft.Run) string {
	if len(plan.Moves)+len(plan.OtherWork) == 0 {
		return ""
	}
	s, err := a.currentSnapshot(ctx)
	if err != nil {
		return ""
	}
	return ui.PlanEstimate(plan, s.Movable(), last, s.Policy.BandwidthMiB)
}

// lastRun returns the current or most recent run of a plan, from which throughput is estimated. It returns the zero Run if
// there is none.
func (a *app) lastRun(ctx context.Context) ft.Run {
	if c := a.optionalCluster(); c != nil {
		if v, err := c.Run(ctx, operation.CurrentRun); err == nil {
			return v.Run
		}
	}
	return ft.Run{}
}
