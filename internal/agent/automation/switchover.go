package automation

import (
	"context"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/failback"
	"ftagent/internal/operation/move"
	"ftagent/internal/planner"
)

// SwitchOverGuest implements published.Service.
func (s *Service) SwitchOverGuest(ctx context.Context, r published.GuestChange[published.Switchover]) (published.Task, error) {
	describe := func(scope operation.Scope, _ *preview) *move.Switch {
		scope.LeaveSnapshots = r.Body.LeaveSnapshots
		return &move.Switch{Scope: scope, Prefer: true}
	}
	return submitFor(ctx, s, r, describe, func(goal *move.Switch, p *preview) error {
		err := p.run.Try(ctx, func() error {
			pair, err := p.run.FindPair(goal.Guests[0])
			if err != nil {
				return err
			}
			route, err := move.RouteOf(ctx, s.Cluster, &p.run.State, pair, r.Body.To)
			goal.Routes = []planner.Route{route}
			return err
		})
		if err != nil || goal.Routes[0].From == goal.Routes[0].To {
			return err
		}
		return s.noteEffect(ctx, p, goal)
	})
}

// FailBackGuest implements published.Service.
func (s *Service) FailBackGuest(ctx context.Context, r published.GuestChange[published.Failback]) (published.Task, error) {
	describe := func(scope operation.Scope, _ *preview) *failback.Guests {
		scope.LeaveSnapshots = r.Body.LeaveSnapshots
		return &failback.Guests{Scope: scope}
	}
	return submitFor(ctx, s, r, describe, func(goal *failback.Guests, p *preview) error {
		if err := p.requirePair(); err != nil {
			return err
		}
		request := wire.FailbackRequest{Pairs: []string{p.pair.Name}, LeaveSnapshots: r.Body.LeaveSnapshots}
		if r.Body.Overwrite {
			request.Overwrite = request.Pairs
		}
		err := p.run.Try(ctx, func() (err error) {
			goal.Shown, err = failback.Draft(ctx, s.Cluster, request)
			return err
		})
		switch {
		case err != nil:
			return err
		case len(goal.Shown.Staying) > 0:
			stays := goal.Shown.Staying[0]
			return &ft.Fault{Code: ft.FaultRefused, Text: failback.StaysText(stays), NotApplied: true, ReasonCodes: stays.ReasonCodes}
		}
		return s.noteEffect(ctx, p, goal)
	})
}
