package rebalance

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/forecast"
	"ftagent/internal/operation/notes"
	"ftagent/internal/planner"
)

// Plans move only replicas, so they cannot repair a guest that is itself outside its allowed hosts. The plan gives such a guest a replica
// on an allowed host, and the guest is then switched over. Its old host keeps a replica, which the next plan moves.

// RoutesToAllowedHosts returns the switchovers that take guests to allowed hosts after a plan. A guest that has no replica on such a
// host by then gets no route, and the plan says why.
func RoutesToAllowedHosts(s overview.Status, plan ft.Plan) (routes []planner.Route) {
	for _, p := range s.Pairs {
		if !isOutside(p) || p.Stopped == overview.ServiceDown || p.Stopped == overview.ServicePaused {
			continue
		}
		if to := destinationAfter(s, plan, p); to != "" && !operation.IsClosed(s, to) {
			routes = append(routes, planner.Route{Pair: p.Name, Guest: p.Called(), From: p.MovablePrimary().Host, To: to})
		}
	}
	return routes
}

func isOutside(p overview.PairStatus) bool {
	at := p.MovablePrimary()
	return at != nil && p.Disallows(at.Host)
}

// destinationAfter returns the best allowed host that has a guest's replica after a plan, or an empty string.
func destinationAfter(s overview.Status, plan ft.Plan, p overview.PairStatus) ft.HostID {
	to := operation.FirstReplica(operation.WithBestDestination(s, p))
	if p.Disallows(to) {
		to = ""
	}
	for _, m := range plan.Moves {
		if m.Pair == p.Name && (to == "" || to == m.From) {
			to = m.To
		}
	}
	return to
}

// notePausedOutside names the guests that stay on hosts that are not allowed, because a switchover would unpause them.
func notePausedOutside(log operation.Log, s overview.Status) {
	for _, p := range s.Pairs {
		if isOutside(p) && p.Stopped == overview.ServicePaused {
			log.Note(p.Called(), fmt.Sprintf("it is paused, so it stays on %s, which is not allowed; resume it, and run ftctl rebalance again", p.MovablePrimary().Host))
		}
	}
}

// announceRoutes shows the switchovers, and returns the guests whose addresses would stay behind.
func (g *Rebalance) announceRoutes(s overview.Status, log operation.Log) notes.Unreachable {
	var taken []planner.Route
	pairs := s.PairsByName()
	for _, route := range g.Routes {
		p := *pairs[route.Pair]
		if snapshots := p.Protection.SnapshotsThatHoldIt(); snapshots.Count > 0 && !g.LeaveSnapshots {
			log.Note(p.Called(), fmt.Sprintf("it stays on a host that is not allowed, because it has snapshots (%v); --leave-snapshots moves it without them", snapshots))
			continue
		}
		taken = append(taken, route)
		log.Say("%s moves from %s, which is not allowed, to %s; it then gets a new %s on an allowed host", p.Called(), route.From, route.To, phrase.Secondary(p.Mechanism))
		p.Primary = p.MovablePrimary()
		notes.Emptying(log, p, []ft.HostID{route.From})
	}
	return notes.AddressesThatStay(log, s, taken...)
}

// Shown returns the plan for display. It does not list a guest's own host as an unsolved problem if the guest is switched over.
func (g *Rebalance) Shown() ft.Plan {
	isSwitched := map[string]bool{}
	for _, route := range g.Routes {
		isSwitched[route.Pair] = true
	}
	// The planner reports such a guest as breaking a rule that has no name.
	isSolved := func(u ft.Problem) bool { return isSwitched[u.Pair] && u.Code == ft.ProblemRule && u.Rule == "" }
	plan := g.plan
	plan.Unresolved = slices.DeleteFunc(slices.Clone(plan.Unresolved), isSolved)
	return plan
}

// WorkAfterPlan predicts the switchovers, and the moves and the unsolved problems of the next plan for a request.
func (g *Rebalance) WorkAfterPlan(s ft.Snapshot, request wire.PlanRequest) ([]ft.Work, []ft.Problem, error) {
	options, err := planner.OptionsOf(s.Policy, request)
	if err != nil {
		return nil, nil, err
	}
	f := &forecast.Simulation{Snapshot: planner.Apply(s.ForPlans(), g.plan)}
	for _, route := range g.Routes {
		if p := ft.PairByName(f.Snapshot.Pairs, route.Pair); p != nil {
			f.Swap(p, route.To, func(ft.HostID) bool { return false })
		}
	}
	next, err := planner.Plan(f.Snapshot, options)
	f.Execute(next)
	return f.Work, next.Unresolved, err
}
