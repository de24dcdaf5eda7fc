package protect

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/forecast"
	"ftagent/internal/operation/notes"
	"ftagent/internal/operation/plans"
	"ftagent/internal/operation/replicas"
)

// This file has the two steps that run a plan of their own: the move of a replica, and the migration that gives a guest a new process.

// addMove adds the step that replaces one of the guest's replicas with a new one on the requested host. changesOptions is true if an
// earlier step may make the move possible.
func (p *guestPlan) addMove(ctx context.Context, changesOptions bool) error {
	name, to := p.request.Guest, p.Spec.Host
	step := operation.Step{Name: fmt.Sprintf("the copy of %s to %s", p.Ref.Name, to), Do: p.moveReplica}
	step.Harms = []string{fmt.Sprintf("replace a replica of %s with one on %s", p.Ref.Name, to)}
	if running := p.runningPlan(ctx, func(m ft.Move) bool { return p.pair != nil && m.Pair == p.pair.Name && m.To == to }); running != "" {
		step.Kind = operation.UnderWay
		step.Do = func(ctx context.Context, r *operation.Run) error { return p.followMove(ctx, r, running) }
		p.add(step)
		return nil
	}
	plan, err := p.planMove(api.DryRun(ctx))
	switch isPossible := err == nil && len(plan.Moves) > 0; {
	case !isPossible && changesOptions && !p.state.IsDryRun:
	case err != nil:
		return err
	case !isPossible:
		p.conclude(plan, fmt.Sprintf("%s has a replica on %s (already)", name, to))
		return nil
	case p.isPreview():
		p.previewMove(ctx, plan)
	}
	p.add(step)
	return nil
}

// runningPlan returns the ID of a plan that an earlier leader has started for a move that is meant, or an empty string.
func (p *guestPlan) runningPlan(ctx context.Context, isMeant func(ft.Move) bool) string {
	if !p.state.IsResumed {
		return ""
	}
	return plans.RunningFor(ctx, p.leader, p.state, isMeant)
}

// planMove returns the plan that moves the replica.
func (p *guestPlan) planMove(ctx context.Context) (ft.Plan, error) {
	name := p.request.Guest
	if p.pair == nil {
		if _, err := operation.LookupPair(p.state.Status, name); err != nil {
			return ft.Plan{}, err
		}
	}
	if p.pair == nil || p.pair.MovablePrimary() == nil {
		return ft.Plan{}, exit.New(exit.Refused, name+" is not running, so its replica cannot be moved", text.Command("ftctl status", name))
	}
	return plans.Propose(ctx, p.leader, p.state, wire.PlanRequest{Relocate: &wire.Relocation{Pair: p.pair.Name, Host: p.Spec.Host, ReplicaOnly: true}})
}

func (p *guestPlan) previewMove(ctx context.Context, plan ft.Plan) {
	m, name := plan.Moves[0], p.request.Guest
	notes.Removals(p.effect.Log(), p.state.Status, plan)
	forecast.WarnIfPlanDegrades(ctx, p.leader, p.effect.Log(), plan)
	p.ask("Move the replica of %s from %s to %s?", name, m.From, p.Spec.Host)
	if p.state.IsDryRun {
		preflight, _ := p.leader.Preflight(ctx, wire.PreflightRequest{Pair: m.Pair, From: m.From, To: m.To}) // After an error, no images are listed.
		p.goal.Preview = Preview{Kind: PreviewMove, Plan: plan, Checked: wire.Protecting{Images: ft.PlannedImages(preflight.Checks)}}
		p.goal.Preview.Text = fmt.Sprintf("the replica of %s would move from %s to %s", name, m.From, p.Spec.Host)
	}
}

func (p *guestPlan) moveReplica(ctx context.Context, r *operation.Run) error {
	plan, err := p.planMove(ctx)
	if err == nil && len(plan.Moves) == 0 { // The next plan reports that the replica is there.
		return nil
	}
	if err == nil {
		err = plans.Start(ctx, p.leader, r, plan.ID)
	}
	if err != nil {
		return plans.Retry(ctx, p.leader, r, err)
	}
	return p.followMove(ctx, r, plan.ID)
}

func (p *guestPlan) followMove(ctx context.Context, r *operation.Run, plan string) error {
	isOwn := func(m ft.Move) bool { return m.Pair == p.pair.Name }
	v, err := plans.FollowPart(ctx, p.leader, r, plan, func(run ft.Run) ft.Run { // The copies of other guests may join the plan.
		return plans.PartOf(run, slices.IndexFunc(run.Plan.Moves, isOwn))
	})
	if err != nil {
		return err
	}
	if result := v.Run.Moves[0]; result.Phase != ft.MoveDone {
		return exit.New(exit.Failed, fmt.Sprintf("%s did not get a replica on %s; %s", p.request.Guest, p.Spec.Host, result.Detail), "")
	}
	p.conclude(v.Run.Plan, fmt.Sprintf("%s has a replica on %s", p.request.Guest, p.Spec.Host))
	p.goal.showUnshown(r)
	return nil
}

// addMigration adds the step that live-migrates the guest, to give it a new QEMU process.
func (p *guestPlan) addMigration(ctx context.Context, checked wire.Protecting) error {
	if p.hasMigrated {
		return replicas.NeedsNewProcess(p.request.Guest, checked)
	}
	spec := *p.goal.Migrate
	spec.Guest = p.request.Guest
	p.add(p.migration(operation.Stoppable, func(ctx context.Context, r *operation.Run, request wire.ProtectRequest) error {
		plan, err := plans.Propose(ctx, p.leader, &r.State, wire.PlanRequest{Migrate: &spec})
		if err == nil {
			err = replicas.Migrate(ctx, p.leader, r, plan, checked.Host, request)
		}
		return plans.Retry(ctx, p.leader, r, err)
	}))
	if p.isRunning() {
		return nil
	}
	if err := operation.ErrorIfPaused(operation.PauseOf(p.state.Status)); err != nil || !p.isPreview() {
		return err
	}
	plan, err := plans.Propose(ctx, p.leader, p.state, wire.PlanRequest{Migrate: &spec})
	if err == nil && !p.state.IsDryRun {
		p.effect.Log().ShowPlan(plan, p.state.Status.Hosts, nil)
	}
	p.goal.Preview = Preview{Kind: PreviewMigration, Plan: plan, Checked: checked}
	p.ask("Migrate %s as shown, then make it a COLO pair?", p.request.Guest)
	return err
}

// followsMigration adds a step if a migration that an earlier leader has begun is still running, and reports whether it has.
func (p *guestPlan) followsMigration(ctx context.Context) bool {
	running := p.runningPlan(ctx, func(m ft.Move) bool { return p.goal.Migrate != nil && m.Unpaired && m.Domain == p.request.Guest })
	if running != "" {
		p.add(p.migration(operation.UnderWay, func(ctx context.Context, r *operation.Run, request wire.ProtectRequest) error {
			return replicas.FollowMigration(ctx, p.leader, r, running, p.request.Host, request)
		}))
	}
	return running != ""
}

func (p *guestPlan) migration(kind operation.Kind, migrate func(context.Context, *operation.Run, wire.ProtectRequest) error) operation.Step {
	return operation.Step{Name: "the migration of " + p.Ref.Name, Kind: kind, Do: func(ctx context.Context, r *operation.Run) error {
		request := p.request
		request.Host = ""
		if err := migrate(ctx, r, request); err != nil {
			return err
		}
		p.hasMigrated = true
		r.Record(operation.Guest{}, request.Guest+" was migrated, and has a new QEMU process")
		return nil
	}}
}
