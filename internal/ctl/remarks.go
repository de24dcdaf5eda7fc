package ctl

import (
	"cmp"
	"context"
	"fmt"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/drain"
)

// display shows the remarks of a preview or of an operation.
type display struct {
	*app
	newProgress func() ui.Progress
	progress    ui.Progress // progress is nil unless a run is being displayed.
}

// display returns the function that shows remarks. newProgress returns the display for one run of a plan.
func (a *app) display(newProgress func() ui.Progress) func(context.Context, wire.Remark) error {
	return (&display{app: a, newProgress: newProgress}).show
}

func (d *display) show(ctx context.Context, remark wire.Remark) error {
	switch remark.Kind {
	case wire.RemarkSay:
		d.Say("%s", remark.Text)
	case wire.RemarkWarn:
		d.Warn("%s", remark.Text)
	case wire.RemarkFailure:
		d.reportError(d.command.Context(), remark.Failure)
	case wire.RemarkPlan:
		d.Show(func(p *ui.Page) { d.showProposal(p, *remark.Plan, remark.Hosts, remark.Pause) })
	case wire.RemarkEstimate:
		d.sayEstimate(ctx, *remark.Plan, cmp.Or(remark.View, &wire.RunView{}).Run)
	case wire.RemarkConfirm: // The operator has confirmed all plans of the operation.
		d.sayEstimate(ctx, *remark.Plan, d.lastRun(ctx))
	case wire.RemarkProgress:
		return d.showProgress(remark.View)
	case wire.RemarkDetached:
		return d.showDetached(ctx, remark.Text)
	case wire.RemarkDrains:
		d.showDrains(ctx)
	case wire.RemarkResult:
		return d.Result(remark.Value, remark.Text)
	case wire.RemarkPrograms, wire.RemarkEnd:
	}
	return nil
}

// showProgress displays a view of a run. A nil view ends the display.
func (d *display) showProgress(view *wire.RunView) (err error) {
	switch {
	case view == nil && d.progress != nil:
		err = d.progress.Close()
		d.progress = nil
	case view != nil:
		if d.progress == nil {
			d.progress = d.newProgress()
		}
		err = d.progress.Show(*view)
	}
	return err
}

func (a *app) sayEstimate(ctx context.Context, plan ft.Plan, last ft.Run) {
	if text := a.estimateFromRun(ctx, plan, last); text != "" {
		a.Say("%s", text)
	}
}

// showProposal prints a plan before it starts. It omits the planner's tables if the command is "ftctl drain" and only mirrored
// guests are affected.
func (a *app) showProposal(p *ui.Page, plan ft.Plan, hosts []overview.HostStatus, pause *ft.Pause) {
	if a.command.Name() == "drain" && len(plan.Groups) == 0 {
		s, _ := a.currentSnapshot(a.command.Context()) // Without the snapshot, no guest is known to be mirrored.
		if ft.OnlyMirrored(s.Pairs, plan.Moves...) {
			p.ReplicaMoves(plan, hosts, pause)
			return
		}
	}
	p.Proposal(plan, hosts, pause)
}

// showDetached prints the result of a plan that was started with --wait=false.
func (a *app) showDetached(ctx context.Context, plan string) error {
	if a.Format.ForPeople() {
		return a.Result(nil, fmt.Sprintf("plan %s is running; watch it with \"ftctl plan show --follow\"", plan))
	}
	cl, err := a.cluster()
	if err != nil {
		return err
	}
	v, err := cl.Run(ctx, plan)
	if err != nil {
		return err
	}
	return a.Result(v, "")
}

// showDrains shows what remains on the drained hosts.
func (a *app) showDrains(ctx context.Context) {
	s, err := a.status(ctx)
	if err != nil || s.Controls == nil {
		return
	}
	s.CountInstances()
	a.Show(func(p *ui.Page) {
		a.explainDrains(ctx, p, &s)
		p.Controls(&ft.Controls{Drains: s.Controls.Drains}, &s)
	})
}

// explainDrains adds to p the reasons why secondaries are still on drained hosts.
func (a *app) explainDrains(ctx context.Context, p *ui.Page, s *overview.Status) {
	p.SetDrains(s, drain.WhyStaying(ctx, a.optionalCluster(), s, a.currentSnapshot))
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
