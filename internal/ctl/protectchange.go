package ctl

import (
	"context"
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/planner"
)

// This file has the changes that "ftctl protect" makes to a guest that is already protected. The guest stays protected
// throughout.

// changeSettings changes a protected guest's separation or activity log, or makes it require the watchdog. done is true if it
// has printed the result of a dry run, so that the command has nothing left to do for this guest.
func (a *app) changeSettings(ctx context.Context, r *operation.Runner, request wire.ProtectRequest) (done bool, err error) {
	setsSeparation := request.Separation != ft.LevelUnset || len(request.SeparateBy) > 0
	if !setsSeparation && !request.RequireWatchdog && request.ActivityLog == "" {
		return false, nil
	}
	request.By = r.By
	request.Hosts = wire.HostsSpec{} // changeHosts has dealt with them.
	preview, err := r.Cluster.ChangeProtection(api.DryRun(ctx), request)
	switch {
	case err != nil || !preview.Changed:
		return false, err
	case a.isDryRun:
		return true, a.printDryRun(preview, "%s would get these settings, and keep its replicas", request.Guest)
	}
	if err := a.askToConfirm(ctx, nothingChanged, "%s is protected with other settings. Change them?", request.Guest); err != nil {
		return false, err
	}
	if _, err = r.Cluster.ChangeProtection(ctx, request); err != nil {
		return false, err
	}
	a.Say("%s has the new settings.", request.Guest)
	if setsSeparation {
		a.Say("If a replica is too close to the guest now, run ftctl rebalance to move it.")
	}
	return false, nil
}

// moveReplica replaces one of a mirrored guest's replicas with a new replica on the given host.
func (a *app) moveReplica(ctx context.Context, r *operation.Runner, name string, to ft.HostID) error {
	s, err := r.Cluster.Status(ctx)
	if err != nil {
		return err
	}
	p, err := operation.LookupPair(s, name)
	if err != nil {
		return err
	}
	if p.MovablePrimary() == nil {
		return exit.New(exit.Refused, name+" is not running, so its replica cannot be moved", "ftctl status "+text.Shell(name))
	}
	plan, err := r.ProposeRelocation(ctx, wire.Relocation{Pair: p.Name, Host: to, ReplicaOnly: true})
	result := fmt.Sprintf("%s has a replica on %s", name, to)
	if err != nil {
		return err
	} else if len(plan.Moves) == 0 {
		return a.Result(plan, result+" (already)")
	}
	r.NoteRemovals(ctx, plan)
	r.WarnIfPlanDegrades(ctx, plan)
	if a.isDryRun {
		images := r.PreviewMovedImages(ctx, plan.Moves[0])
		return a.Print(plan, func(p *ui.Page) {
			p.WouldPlace(images, "the replica of %s would move from %s to %s", name, plan.Moves[0].From, to)
			p.EndDryRun(a.estimate(ctx, plan))
		})
	}
	if err := a.askToConfirm(ctx, nothingChanged, "Move the replica of %s from %s to %s?", name, plan.Moves[0].From, to); err != nil {
		return err
	}
	if err := r.RelocateOnly(ctx, planner.Route{Pair: p.Name, Guest: name, To: to}, p.MovablePrimary().Host); err != nil {
		return err
	}
	return a.Result(plan, result)
}
