package ctl

import (
	"context"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/notes"
	"ftagent/internal/operation/plans"
	"ftagent/internal/planner"
)

// This file prints the dry runs whose result is a plan.

// planPreview describes the dry run of a command that executes a plan.
type planPreview struct {
	request   wire.PlanRequest
	preflight bool // preflight makes the hosts check each move.
	// primariesLeave is true if the primaries on draining hosts will be moved as well, so that they are not listed as staying.
	primariesLeave bool
	forecast       forecaster // forecast is nil if the plan is all that the command does.
	// refusal is the reason why the command could not start the plan now, or nil.
	refusal error
}

// previewPlan prints the plan for a request, followed by the command's other work. The leader does not store the plan.
func (a *app) previewPlan(ctx context.Context, preview planPreview) error {
	if a.dumpFile != "" {
		return a.previewPlanOfDump(ctx, preview)
	}
	cl, err := a.cluster()
	if err != nil {
		return err
	}
	preview.request.By = a.o.By
	plan, err := cl.Propose(api.DryRun(ctx), preview.request)
	if err != nil {
		return err
	}
	if err := a.noteEffect(effectOfPlan(plan)); err != nil {
		return err
	}
	s, _ := cl.Status(ctx) // The plan can be shown without its hosts.
	show := a.display(a.Progress)
	log := func(remark wire.Remark) { _ = show(ctx, remark) } // Printing the plan reports the failure.
	notes.Removals(log, s, plan)
	notes.Migrations(log, s.Hosts, plan.Moves)
	return a.printPlan(ctx, s, plan, preview)
}

// previewPlanOfDump calculates a plan from the file given with --from-dump, and prints it.
func (a *app) previewPlanOfDump(ctx context.Context, preview planPreview) error {
	dump, err := a.readDump()
	if err != nil {
		return err
	}
	s := dump.Snapshot
	var plan ft.Plan
	o, err := planner.OptionsOf(s.Policy, preview.request)
	if err == nil {
		plan, err = planner.Plan(s, o)
	}
	if err != nil { // For example, the host to drain does not exist.
		return exit.New(exit.Usage, err.Error(), "")
	}
	var status overview.Status
	for _, h := range s.Hosts {
		status.Hosts = append(status.Hosts, overview.HostStatus{Host: h, FaultDomain: h.Domain(s.Policy.Separation)})
	}
	return a.printPlan(ctx, status, plan, preview)
}

// printPlan prints a plan as the result of a dry run.
func (a *app) printPlan(ctx context.Context, s overview.Status, plan ft.Plan, preview planPreview) (err error) {
	if preview.preflight {
		plan.Preflight = plans.Preflight(ctx, a.optionalCluster(), s, plan)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if preview.forecast != nil {
		if plan, err = a.addOtherWork(ctx, plan, preview.forecast); err != nil {
			return err
		}
	}
	if preview.primariesLeave {
		plan.Staying = nil
	}
	hasWork := len(plan.Moves)+len(plan.OtherWork) > 0
	var pause *ft.Pause // A command without work is not affected by the pause.
	if hasWork || preview.primariesLeave {
		pause = operation.PauseOf(s)
	}
	refused := slices.ContainsFunc(plan.Preflight, func(f ft.Preflight) bool { return f.Fails() })
	err = a.printAnswer(plan, len(plan.Moves) > 0 && !refused, func(p *ui.Page) {
		a.showProposal(p, plan, s.Hosts, pause)
		if hasWork {
			p.OtherWork(plan.OtherWork)
			p.EstimateLine(a.estimate(ctx, plan))
			p.Refusals(&plan)
		}
		if hasWork || preview.primariesLeave {
			p.Linef("dry run: nothing was moved")
		}
	})
	if pause != nil {
		a.Warn("without --dry-run the plan would be refused, because the cluster is paused%s", phrase.PausedBy(pause))
	} else if preview.refusal != nil {
		a.Warn("this plan could not start now: %v", preview.refusal)
	}
	if err == nil && refused {
		return exit.Silent(exit.Refused)
	}
	return err
}
