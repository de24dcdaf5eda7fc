package move

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/notes"
	"ftagent/internal/operation/plans"
	"ftagent/internal/operation/replicas"
	"ftagent/internal/planner"
)

// A guest on shared storage has no replica of its disks. Its switchover removes its pair and live-migrates it. A further step then
// protects it again, even after a failure, a cancellation or a change of leader.

// switchShared moves a guest on shared storage to the host of its first secondary, and leaves it unprotected.
func switchShared(ctx context.Context, l Leader, r *operation.Run, p overview.PairStatus, prefer bool) error {
	if err := cmp.Or(MaySwitch(p), p.Protection.CheckCPU(p.Called(), operation.FirstReplica(p)), checkRoleForShared(ctx, l, p)); err != nil {
		return err
	}
	s, err := l.Snapshot(ctx)
	if err != nil {
		return err
	}
	pair := ft.PairByName(s.Pairs, p.Name)
	if pair == nil {
		return fmt.Errorf("%s is no longer protected", p.Called())
	}
	at := p.MovablePrimary()
	move := wire.MigrateSpec{Guest: at.Domain, Host: p.FirstSecondary().Host, Kind: p.Mechanism, Separation: pair.Separation, SeparateBy: pair.SeparateBy}
	secondaryHost, err := secondaryAfter(s, *pair, move)
	if err != nil {
		return err
	}
	view, err := l.FailoverStatus(ctx, p.Name)
	if err != nil {
		return err
	}
	settings := currentSettings(view.Record, *pair, *p.Protection)
	request := wire.ProtectRequest{Guest: move.Guest, Kind: move.Kind, OptionsChange: ft.Options{Settings: settings, Hosts: p.Protection.Hosts}.Inherited()}
	request.Start = p.Protection.Start.RestoredAmong(s.Pairs)
	r.Saved.Shared = &operation.SharedSwitch{Protection: request, Replicas: pair.Replicas, To: move.Host, SecondaryHost: secondaryHost, Prefer: prefer}
	if err := r.Save(ctx); err != nil {
		return err
	}
	if err := removePair(ctx, l, r, p); err != nil {
		return err
	}
	var plan ft.Plan
	err = r.Try(ctx, func() (err error) {
		plan, err = plans.Propose(ctx, l, &r.State, wire.PlanRequest{Migrate: &move})
		return err
	})
	if r.IsEnding() {
		return operation.ErrStopped
	}
	if err := cmp.Or(err, operation.ErrorIfPaused(operation.PauseOf(r.Status))); err != nil {
		return err
	}
	return replicas.Migrate(ctx, l, r, plan, at.Host, request)
}

// currentSettings returns the settings of a guest. The record has all of them, but may lag behind the hosts' reports. The pair's Strict is
// not used, because it includes the cluster's default.
func currentSettings(record ft.FailoverRecord, pair ft.Pair, protection ft.PairProtection) ft.PairSettings {
	settings := record.LastKnown.Settings
	settings.Separation = pair.Separation
	settings.SeparateBy = pair.SeparateBy
	settings.RequireWatchdog = protection.RequireWatchdog
	return settings
}

// afterShared returns the error of a step in which switchShared has returned err. Each new attempt first protects the guest again, which
// resets the time limit for retries, so the attempts are counted instead.
func (a *attempts) afterShared(s *operation.State, err error) error {
	if err == nil || s.Saved.Shared == nil || !operation.IsTemporary(err) {
		return err
	}
	a.failures++
	if a.failures < attemptsMax {
		return err
	}
	return exit.Restate(err, exit.Failed, err.Error(), operation.FaultOf(err).Hint)
}

// checkRoleForShared returns an error if a guest is on shared storage, and the caller may not protect it again after its switchover.
func checkRoleForShared(ctx context.Context, l Leader, p overview.PairStatus) error {
	if !operation.SharesDisks(p) {
		return nil
	}
	if _, err := l.Protect(ctx, wire.ProtectRequest{Guest: p.Called(), Kind: p.Mechanism, Check: true}); ft.HasCode(err, ft.FaultForbidden) {
		return err
	}
	return nil
}

// removePair removes a pair, and waits until the status shows that. It uses a plan, so that anything that would block the
// following migration also blocks the removal.
func removePair(ctx context.Context, l Leader, r *operation.Run, p overview.PairStatus) error {
	notes.Restarts(r.Log, p)
	notes.Removal(r.Log, p, ft.Move{})
	remove := func() error {
		plan, err := plans.Propose(ctx, l, &r.State, wire.PlanRequest{Unprotect: p.Name})
		if err != nil {
			return err
		}
		if _, err := AwaitJob(ctx, l, r, p); err != nil { // The disks cannot be removed from their quorum nodes while libvirt runs a job on them.
			return err
		}
		if len(plan.Moves) == 0 {
			return l.UnsetPair(ctx, p.Name)
		}
		if err := plans.Start(ctx, l, r, plan.ID); err != nil {
			return err
		}
		return plans.Watch(ctx, l, r, plan.ID)
	}
	if err := r.Try(ctx, func() error { return plans.Retry(ctx, l, r, remove()) }); err != nil {
		return err
	}
	isRemoved, err := r.AwaitWork(ctx, operation.PairChangeTimeout, func() bool { return operation.PairOf(r.Status, p.Name) == nil })
	if !isRemoved && err == nil {
		return fmt.Errorf("%s is not protected, and the leader has not noticed yet", p.Called())
	}
	return err
}

// ProtectAgain returns the step that protects a guest after its switchover, wherever the guest is now. It returns no step unless the
// operation has ended the protection of a guest.
func ProtectAgain(l Leader, s *operation.State) []operation.Step {
	if s.Saved.Shared == nil {
		return nil
	}
	saved, name := *s.Saved.Shared, s.Saved.Shared.Protection.Guest
	return []operation.Step{{
		Name: "the new protection of " + name, Kind: operation.Closing,
		Do: func(ctx context.Context, r *operation.Run) error {
			if err := protectWhereItIs(ctx, l, r, saved); err != nil {
				return err
			}
			r.Saved.Shared = nil
			_, err := r.Await(ctx, operation.SettleTimeout, func() bool {
				p, _ := operation.Lookup(r.Status, name)
				return p != nil
			})
			return cmp.Or(r.Save(ctx), err)
		},
		OnFailure: func(r *operation.Run, err error) error {
			r.Saved.Shared = nil
			r.Record(operation.Guest{}, name+" is not protected")
			return err
		},
	}}
}

func protectWhereItIs(ctx context.Context, l Leader, r *operation.Run, saved operation.SharedSwitch) error {
	// The plan may still be removing the guest's pair, or migrating the guest.
	if plan := operation.RunningPlan(r.Status); plan != "" {
		if err := plans.AwaitEnd(ctx, l, r, plan); err != nil {
			return err
		}
	}
	request, spec := saved.Protection, ft.ReplicaSpec{Count: saved.Replicas}
	found, _, err := replicas.Check(ctx, l, &r.State, operation.Discard, request, saved.Replicas)
	if err != nil { // The hosts' reports lag behind the plan, so the leader may refuse at first.
		return operation.AgainIf(operation.IsPermanent, err, operation.PairChangeTimeout)
	}
	if found.Host == saved.To {
		spec.Host = saved.SecondaryHost
	}
	if found.Host == saved.To && saved.Prefer && request.Hosts.Preferred != nil {
		request.Hosts.Preferred = &saved.To
	}
	checked, hasReplicas, err := replicas.Check(ctx, l, &r.State, r.Log, request, saved.Replicas)
	switch {
	case err != nil:
		return err
	case hasReplicas:
		replicas.ReportProtected(r, request, checked)
		return nil
	}
	return replicas.ArrangeOne(ctx, l, r, &replicas.Guest{Request: request, Spec: spec}, false)
}

// secondaryAfter returns the host for a guest's secondary after the guest has been migrated.
func secondaryAfter(s ft.Snapshot, guest ft.Pair, move wire.MigrateSpec) (ft.HostID, error) {
	s.Pairs = slices.DeleteFunc(slices.Clone(s.Pairs), func(p ft.Pair) bool { return p.Name == guest.Name })
	guest.Secondaries = nil
	guest.Replicas = 0
	options, why, err := planner.NewProcesses(s, guest, move)
	if err == nil && len(options) == 0 {
		err = &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("%s cannot be switched to %s: %s; nothing was changed", guest.Name, move.Host, why)}
	}
	if err != nil {
		return "", err
	}
	return options[0].Secondary, nil
}
