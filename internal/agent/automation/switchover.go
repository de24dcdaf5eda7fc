package automation

import (
	"context"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/planner"
)

// SwitchOverGuest implements published.Service.
func (s *Service) SwitchOverGuest(ctx context.Context, r published.GuestChange[published.Switchover]) (published.Task, error) {
	describe := func(scope operation.Scope, p *preview) *operation.Switch {
		scope.LeaveSnapshots = r.Body.LeaveSnapshots
		p.LeaveSnapshots = r.Body.LeaveSnapshots
		return &operation.Switch{Scope: scope, Prefer: true}
	}
	return submitFor(ctx, s, r, describe, func(goal *operation.Switch, p *preview) error {
		if err := p.requirePair(); err != nil {
			return err
		}
		route, err := p.RouteOf(ctx, p.status, *p.pair, r.Body.To)
		goal.Routes = []planner.Route{route}
		if err != nil || route.From == route.To {
			return err
		}
		p.NoteKeptCopies(p.status, route.Pair, route.To)
		p.WarnIfRoutesDegrade(ctx, route)
		p.WarnIfAddressesStay(p.status, route)
		return p.AnnounceRoute(ctx, *p.pair, route)
	})
}

// FailBackGuest implements published.Service.
func (s *Service) FailBackGuest(ctx context.Context, r published.GuestChange[published.Failback]) (published.Task, error) {
	describe := func(scope operation.Scope, p *preview) *operation.Failback {
		scope.LeaveSnapshots = r.Body.LeaveSnapshots
		p.LeaveSnapshots = r.Body.LeaveSnapshots
		return &operation.Failback{Scope: scope}
	}
	return submitFor(ctx, s, r, describe, func(goal *operation.Failback, p *preview) (err error) {
		if err := p.requirePair(); err != nil {
			return err
		}
		request := wire.FailbackRequest{Pairs: []string{p.pair.Name}}
		if r.Body.Overwrite {
			request.Overwrite = request.Pairs
		}
		if goal.Plan, err = p.PlanFailback(ctx, request); err != nil {
			return err
		}
		if len(goal.Plan.Staying) > 0 {
			return refused(operation.StaysText(goal.Plan.Staying[0]), "")
		}
		p.NoteFailback(p.status, goal.Plan)
		for _, route := range operation.RoutesOfFailback(goal.Plan) {
			p.WarnIfRoutesDegrade(ctx, route)
			p.WarnIfAddressesStay(p.status, route)
		}
		return nil
	})
}
