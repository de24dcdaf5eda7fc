package automation

import (
	"context"
	"fmt"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/planner"
)

// SwitchOverGuest implements published.Service.
func (s *Service) SwitchOverGuest(ctx context.Context, r published.GuestChange[published.Switchover]) (published.Task, error) {
	return submit(ctx, s, r, actionSwitchover, func(guest string) string { return fmt.Sprintf("move %s to %s", guest, r.Body.To) })
}

// route returns the steps by which the guest reaches its destination from where it is now.
func (j *job) route(ctx context.Context, where published.Switchover) (planner.Route, error) {
	if err := j.requirePair(); err != nil {
		return planner.Route{}, err
	}
	route := planner.Route{Pair: j.pair.Name, Guest: j.guest.Name, From: j.guest.Host, To: ft.HostID(where.To)}
	// A guest that has arrived needs no route, even if it has no replica at the moment.
	if route.From == route.To && j.guest.State != ft.ServiceDown {
		return route, nil
	}
	// A COLO pair can move only to the host of its secondary.
	if j.pair.Mechanism.Has(ft.LockStep) && j.guest.Replica == route.To {
		return route, operation.MaySwitch(*j.pair)
	}
	routes, err := j.Routes(ctx, []ft.PairStatus{*j.pair}, where.To)
	if err != nil {
		return route, err
	}
	return routes[0], nil
}

func (j *job) checkSwitchover(ctx context.Context, where published.Switchover) (changes bool, err error) {
	route, err := j.route(ctx, where)
	if err != nil || route.From == route.To {
		return false, err
	}
	// Such a guest is unprotected during its move, which ftctl also allows only to an admin.
	if j.pair.Protection != nil && j.pair.Protection.Shared {
		if err := api.RequireAdmin(ctx, "to move a guest on shared storage"); err != nil {
			return false, err
		}
	}
	if route.Leaves != "" { // A replica must be moved first.
		err = operation.ErrorIfPaused(operation.PauseOf(j.status))
	} else if _, refusal := j.Cluster.StartFailover(api.DryRun(ctx), wire.FailoverRequest{Pair: route.Pair, Switch: true, To: route.To}); operation.StopsSwitchover(*j.pair, refusal) {
		err = refusal
	}
	if err != nil {
		return false, err
	}
	j.NoteKeptCopies(j.status, route.Pair, route.To)
	j.WarnIfRoutesDegrade(ctx, route)
	j.WarnIfAddressesStay(j.status, route)
	return true, j.AnnounceRoute(ctx, *j.pair, route)
}

func (j *job) switchOver(ctx context.Context, where published.Switchover) error {
	j.Prefer = true
	j.SaveSharedSwitch = func(ctx context.Context, move operation.SharedSwitch) error {
		j.saved.Shared = &move
		return j.save(ctx)
	}
	if err := j.finishEarlierSteps(ctx); err != nil {
		return err
	}
	route, err := j.route(ctx, where)
	if err != nil {
		return err
	}
	return j.MoveAlongRoute(ctx, route)
}

// finishEarlierSteps completes what an interrupted attempt has begun, so that the status shows where the guest really is.
func (j *job) finishEarlierSteps(ctx context.Context) error {
	if move := j.saved.Shared; move != nil {
		if err := j.RecoverSharedSwitch(ctx, *move); err != nil {
			return err
		}
		return j.await(ctx, reportTimeout, func() bool { return j.pair != nil })
	}
	if j.pair == nil {
		return nil
	}
	ended, err := j.AwaitFailoverInProgress(ctx, *j.pair)
	if err != nil {
		return err
	}
	// The hosts' reports lag behind a switchover, and a route from the old host would move the guest back.
	return j.await(ctx, reportTimeout, func() bool {
		return j.guest.SwitchingTo == "" && (ended.Record.Host == "" || ended.Record.Host == j.guest.Host)
	})
}
