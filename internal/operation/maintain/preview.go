package maintain

import (
	"cmp"
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/forecast"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/notes"
	"ftagent/internal/planner"
)

// Preview is what a round is expected to do. The leader plans a round only once it is stored, so ftctl shows this first.
type Preview struct {
	// Effect has the remarks and the question.
	operation.Effect
	// Refusal is nil if the round may begin.
	Refusal error
	// Staying lists the guests that cannot be moved while they run, named HOST/GUEST as in plans.
	Staying []ft.Problem
	// WithoutSpareVoter has the hosts during whose maintenance the failure of one more voter would leave no majority.
	WithoutSpareVoter []ft.HostID
	Work              []ft.Work
	Shortages         []forecast.Shortage
	// Exposures has an entry for each guest with a single replica that the round affects, and that gets no temporary one.
	Exposures []Exposure
}

// PreviewOf checks a round before it begins, and predicts its effects. It returns an error if the round would leave snapshots behind
// without permission. The error may be one of operation.Again.
func PreviewOf(ctx context.Context, l Leader, s *operation.State, snapshot ft.Snapshot, round *ft.Maintenance, leaveSnapshots bool) (p Preview, _ error) {
	hosts := slices.Concat(round.Batches...)
	running := slices.DeleteFunc(slices.Clone(s.Status.Pairs), func(p overview.PairStatus) bool { return !operation.IsOn(p.Primary, hosts) || len(p.Secondaries) == 0 })
	if err := (&move.Mover{LeaveSnapshots: leaveSnapshots}).CheckSnapshots(ctx, l, running...); err != nil {
		return p, err
	}
	var found obstacles
	for _, batch := range round.Batches {
		if err := found.addBatch(ctx, l, s, snapshot, batch); err != nil {
			return p, err
		}
		if leavesNoVoterToSpare(&s.Status, batch) && len(s.Status.Pairs) > 0 {
			p.WithoutSpareVoter = append(p.WithoutSpareVoter, batch...)
		}
	}
	for _, pair := range s.Status.Pairs {
		if summary.SetOf(&pair).Wanted == 1 {
			notes.Emptying(p.Log(), pair, hosts)
		} else if operation.IsOn(pair.Primary, hosts) {
			notes.Leaving(p.Log(), pair)
		}
	}
	unreachable := notes.AddressesThatStay(p.Log(), s.Status, notes.RoutesOff(s.Status, hosts)...)
	p.Question = append(unreachable, notes.Migrations(p.Log(), s.Status.Hosts, found.migrations)...).Ask("Begin?")
	p.Staying = found.staying
	p.Refusal = cmp.Or(found.refusal(round.Restart), checkTemporary(ctx, l, s.Status, round.Temporary))
	err := p.simulate(snapshot, &s.Status, round)
	return p, err
}

// leavesNoVoterToSpare reports whether the cluster would lose its majority if one more voter failed while the hosts of the
// batch are down. It returns false for clusters with fewer than three voters.
func leavesNoVoterToSpare(s *overview.Status, batch []ft.HostID) bool {
	if s.Failover == nil || len(s.Failover.Voters) < 3 {
		return false
	}
	afterOneMoreFailure := len(votersOutside(s, batch)) - 1
	return 2*afterOneMoreFailure <= len(s.Failover.Voters) // A majority is more than half of all voters.
}

// simulate plays the phases of each batch with the hosts' current free capacity.
func (p *Preview) simulate(s ft.Snapshot, status *overview.Status, round *ft.Maintenance) error {
	f := &forecast.Simulation{Snapshot: s}
	pinSets(f, round.Temporary)
	singles := slices.DeleteFunc(SingleReplicaPairs(status, slices.Concat(round.Batches...)), func(pair string) bool { return slices.Contains(round.Temporary, pair) })
	p.Exposures = make([]Exposure, len(singles))
	for _, batch := range round.Batches {
		f.SwitchAway(batch, nil, nil)
		if _, err := f.Drain(batch); err != nil {
			return err
		}
		p.Shortages = append(p.Shortages, f.Shortages(batch)...)
		for i, pair := range singles {
			p.Exposures[i].addBatch(ft.PairByName(f.Snapshot.Pairs, pair), batch)
		}
		if !round.NoFailback {
			simulateFailbacks(f, status, batch)
		}
		balance, err := planner.Plan(f.Snapshot, planner.Options{Even: planner.DefaultEven})
		if err != nil {
			return err
		}
		f.Execute(balance)
	}
	p.Work = f.Work
	for i, pair := range singles {
		p.Exposures[i].addTotals(status.Called(pair), f.Work)
	}
	return nil
}

// pinSets creates the temporary replicas of some pairs. As in a round, the replicas of a guest that has several then stay in place.
func pinSets(f *forecast.Simulation, temporary []string) {
	f.Snapshot.Pairs = slices.Clone(f.Snapshot.Pairs)
	for i := range f.Snapshot.Pairs {
		p := &f.Snapshot.Pairs[i]
		getsTemporary := slices.Contains(temporary, p.Name)
		if getsTemporary {
			f.AddReplica(p)
		}
		p.Pinned = p.Pinned || p.Replicas > 1 || getsTemporary
	}
}

// simulateFailbacks returns the guests that prefer one of the hosts, as far as they have a route.
func simulateFailbacks(f *forecast.Simulation, status *overview.Status, hosts []ft.HostID) {
	for i := range status.Guests {
		g := &status.Guests[i]
		if !slices.Contains(hosts, g.PreferredHost) {
			continue
		}
		route, err := planner.RouteBack(f.Snapshot, g.Pair, g.PreferredHost)
		if err != nil || route.From == route.To {
			continue
		}
		if route.Via != "" {
			f.SwitchTo(g.Pair, route.Via)
		}
		if route.Leaves != "" {
			f.Execute(ft.Plan{Moves: []ft.Move{{Pair: g.Pair, Domain: route.Guest, From: route.Leaves, To: route.To}}})
		}
		f.SwitchTo(g.Pair, route.To)
	}
}
