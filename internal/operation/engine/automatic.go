package engine

import (
	"cmp"
	"context"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/failback"
	"ftagent/internal/operation/protect"
)

// The leader submits operations itself, for the standing rules and for auto.failback. Such an automatic operation always yields:
// any running operation on its guests refuses it, and an operator's operation that conflicts with it replaces it.

func isAutomatic(task ledger.Task) bool { return task.By == ft.RuleBy || task.By == ft.AutoBy }

func (s *Service) admitAutomatic(ctx context.Context, goal operation.Goal, by string) error {
	_, _, err := s.Admit(api.As(ctx, by, operation.RoleToSubmit(goal.Action())), Request{Goal: goal, AuditInfo: ft.AuditInfo{By: by}})
	return err
}

// ProtectByRule implements control.Operations.
func (s *Service) ProtectByRule(ctx context.Context, rule ft.StandingRule, guest ft.Guest) *ft.Fault {
	goal := &protect.Protect{
		// Without a pair, the goal also requests the replicas of a protection that a lost operation has begun.
		Scope:   operation.Scope{Guests: []operation.Guest{{UUID: guest.UUID, Name: guest.Name}}},
		Request: wire.ProtectRequest{Guest: guest.Name, Kind: ft.MechanismMirror, OptionsChange: rule.Options().Inherited()},
		Spec:    ft.ReplicaSpec{Count: rule.Replicas},
		Rule:    cmp.Or(rule.Pattern, ft.AllGuests), // The rule of a protection that has begun may have been removed.
	}
	if err := s.admitAutomatic(ctx, goal, ft.RuleBy); err != nil {
		return operation.FaultOf(err)
	}
	return nil
}

// FailBackAutomatically implements control.Operations. The guests share one operation, so that they return in start order.
func (s *Service) FailBackAutomatically(ctx context.Context, pairs []string) error {
	ctx = api.As(ctx, ft.AutoBy, wire.AccessOperator)
	plan, err := s.Cluster.Failback(api.DryRun(ctx), wire.FailbackRequest{Pairs: pairs, By: ft.AutoBy})
	if err != nil || len(plan.Moves) == 0 {
		return err
	}
	status, err := s.Cluster.Status(ctx)
	if err != nil {
		return err
	}
	plan.Staying = nil
	return s.admitAutomatic(ctx, failback.Of(status, plan), ft.AutoBy)
}
