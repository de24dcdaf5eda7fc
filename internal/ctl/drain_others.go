package ctl

import (
	"context"
	"errors"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// leaving returns the plan for the guests on hosts that neither a drain nor a switch moves: those in no pair, and the
// primaries of replicated pairs. With check it is not kept. An older leader does not know such plans, so the plan is nil.
func (a *app) leaving(ctx context.Context, c Cluster, hosts []ft.HostID, check bool) (*ft.Plan, error) {
	plan, err := proposeSettled(ctx, c, wire.PlanRequest{Leave: &wire.LeaveWish{Hosts: hosts, Check: check}, By: a.o.By})
	switch {
	case err == nil:
		return &plan, nil
	case ft.UnknownField(err) == "leave":
		return nil, nil
	}
	return nil, err
}

// emigrate migrates those guests away, and returns the ones that stay.
func (a *app) emigrate(ctx context.Context, c Cluster, hosts []ft.HostID) ([]ft.Problem, error) {
	for began := time.Now(); ; {
		plan, err := a.leaving(ctx, c, hosts, false)
		if err != nil || plan == nil {
			return nil, err
		}
		if len(plan.Moves) == 0 {
			return plan.Unresolved, nil
		}
		err = c.Apply(ctx, plan.ID, wire.ApplyRequest{By: a.o.By})
		if err == nil {
			return plan.Unresolved, a.watch(ctx, c, plan.ID)
		}
		if f := new(ft.Fault); !errors.As(err, &f) || f.Code != ft.FaultRefused {
			return nil, a.applied(ctx, plan.ID, err)
		}
		// Another plan runs, such as the leader's own for the drain, or a host has just changed.
		s, asked := c.Status(ctx)
		switch {
		case asked == nil && s.Run != nil && s.Run.Outcome == ft.RunRunning:
			if err := a.watch(ctx, c, s.Run.Plan); ctx.Err() != nil {
				return nil, err
			}
		case asked == nil && s.Controls != nil && s.Controls.Pause != nil, time.Since(began) > settlesWithin:
			return nil, err
		}
		if err := sleep(ctx, lookEvery); err != nil {
			return nil, err
		}
	}
}

// guestOf returns a guest of such a plan as people name it.
func guestOf(pair string) string {
	host, guest, _ := strings.Cut(pair, "/")
	return guest + " on " + host
}
