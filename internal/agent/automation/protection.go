package automation

import (
	"context"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/protect"
)

// ProtectGuest implements published.Service.
func (s *Service) ProtectGuest(ctx context.Context, r published.GuestChange[published.Protection]) (published.Task, error) {
	describe := func(scope operation.Scope, p *preview) *protect.Protect {
		return &protect.Protect{Scope: scope, Request: p.protectRequest(r.Body), Spec: ft.ReplicaSpec{Count: valueOf(r.Body.Replicas)}}
	}
	return submitFor(ctx, s, r, describe, func(goal *protect.Protect, p *preview) error {
		s.noteProtection(ctx, p, new(*goal))
		return nil
	})
}

// protectRequest returns the internal request for a desired protection.
func (p *preview) protectRequest(want published.Protection) wire.ProtectRequest {
	request := wire.ProtectRequest{Guest: p.guest.Name, OptionsChange: optionsChangeOf(want)}
	switch {
	case want.Kind == ft.MechanismCOLO.String():
		request.Kind = ft.MechanismCOLO
	case want.Kind != "" || valueOf(want.Replicas) > 1:
		request.Kind = ft.MechanismMirror
	}
	if p.pair == nil {
		request.Host = p.guest.Host
	}
	return request
}

// noteProtection notes the side effects of a change of protection. It leaves refusals to the admission, which first waits for the status
// to show a protection that has just begun or ended. A goal remembers its plans, so the admission must get another one.
func (s *Service) noteProtection(ctx context.Context, p *preview, goal operation.Goal) {
	p.run.IsUnwatched = true
	_ = s.noteEffect(ctx, p, goal)
}

// UnprotectGuest implements published.Service.
func (s *Service) UnprotectGuest(ctx context.Context, r published.GuestChange[struct{}]) (published.Task, error) {
	describe := func(scope operation.Scope, _ *preview) *protect.Unprotect { return &protect.Unprotect{Scope: scope} }
	return submitFor(ctx, s, r, describe, func(goal *protect.Unprotect, p *preview) error {
		s.noteProtection(ctx, p, new(*goal))
		return nil
	})
}
