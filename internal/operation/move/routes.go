package move

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/notes"
	"ftagent/internal/planner"
)

// Routes computes the steps by which each mirrored guest can reach target, which is a host or a fault domain. Each route takes
// into account the capacity that the earlier routes use. The error may be one of operation.Again.
func Routes(ctx context.Context, l Leader, state *operation.State, pairs []overview.PairStatus, target string) (all []planner.Route, err error) {
	for _, p := range pairs {
		if isRejoining(ctx, l, p) {
			return nil, operation.Again(fmt.Errorf("the replicas of %s have not rejoined it yet", p.Called()), operation.NoLimit)
		}
	}
	s, err := l.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	s = operation.WithWitnesses(s, state.Status).ForPlans()
	for _, p := range pairs {
		if p.MovablePrimary() == nil || len(p.Secondaries) == 0 {
			return nil, operation.PreferRollback(state.Status, p.Name, MaySwitch(p))
		}
		route, err := planner.RouteTo(s, p.Name, target)
		if err != nil {
			return nil, err
		}
		if route.Via != "" || summary.SetOf(&p).On(route.To) {
			if err := MaySwitch(p); err != nil {
				return nil, err
			}
		}
		all = append(all, route)
		if route.Leaves != "" {
			s = planner.Apply(s, ft.Plan{Moves: []ft.Move{{Pair: route.Pair, Domain: route.Guest, From: route.Leaves, To: route.To}}})
		}
	}
	return all, nil
}

// isRejoining reports whether a very recent switchover or failover of a guest has marked replicas as outdated that are not back in use
// yet. A route would be planned as if their hosts had no replica.
func isRejoining(ctx context.Context, l Leader, p overview.PairStatus) bool {
	if !summary.SetOf(&p).Short() {
		return false
	}
	f := viewOf(ctx, l, p).Record.Failover
	return f != nil && time.Since(f.Ended) <= operation.SettleTimeout
}

// RouteOf is Routes for one guest that may be on the target already, or may be a COLO pair.
func RouteOf(ctx context.Context, l Leader, s *operation.State, p overview.PairStatus, target string) (planner.Route, error) {
	guest := operation.GuestOf(s.Status, p.Name)
	route := planner.Route{Pair: p.Name, Guest: p.Called(), From: guest.Host, To: ft.HostID(target)}
	// A guest that has arrived needs no route, even if it has no replica at the moment.
	if route.From == route.To && guest.State != overview.ServiceDown {
		return route, nil
	}
	// A COLO pair can move only to the host of its secondary.
	if p.Mechanism.Has(ft.LockStep) && guest.Replica == route.To {
		return route, MaySwitch(p)
	}
	routes, err := Routes(ctx, l, s, []overview.PairStatus{p}, target)
	if err != nil {
		return route, err
	}
	return routes[0], nil
}

// BalancingRoutes returns the switchovers that distribute the running guests evenly over the hosts.
func BalancingRoutes(ctx context.Context, l Leader, s overview.Status) ([]planner.Route, error) {
	guests, ready := operation.IndexGuests(s), map[string]bool{}
	for _, p := range s.Pairs {
		g := guests.Of(p.Name)
		// An automatic failback would undo the switchover.
		staysOnPreferred := s.Auto != nil && s.Auto.FailbackS > 0 && g.Host == g.PreferredHost
		isHealthy := g.State == overview.ServiceRunning && g.IsReplicated() && notes.AddressFollowsToReplicas(g)
		isLeftToFailback := staysOnPreferred || g.Failback.Open()
		ready[p.Name] = isHealthy && !isLeftToFailback && canSwitchForBalance(p)
	}
	snapshot, err := l.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	return planner.Switchovers(snapshot, func(pair string) bool { return ready[pair] }), nil
}

// canSwitchForBalance reports whether a guest can be switched over now, stays protected meanwhile, leaves no snapshots behind, and
// has no lagging replica.
func canSwitchForBalance(p overview.PairStatus) bool {
	if p.Protection.SnapshotsThatHoldIt().Count > 0 || p.Protection != nil && len(p.Protection.FailoverOnly) > 0 {
		return false
	}
	return MaySwitch(p) == nil && !operation.SharesDisks(p) && !slices.ContainsFunc(p.SecondaryHosts(), p.Lags)
}

// ScopeOfRoutes returns the scope of an operation on the guests of some routes.
func ScopeOfRoutes(s overview.Status, routes []planner.Route) operation.Scope {
	byName := s.PairsByName()
	var pairs []overview.PairStatus
	for _, route := range routes {
		pairs = append(pairs, *cmp.Or(byName[route.Pair], &overview.PairStatus{Name: route.Pair}))
	}
	return operation.ScopeOfPairs(s, pairs...)
}
