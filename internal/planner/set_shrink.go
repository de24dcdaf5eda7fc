package planner

import (
	"cmp"
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// This file removes replicas from guests that have more than requested, for example after ftctl protect --replicas has lowered
// the number. A guest has 1 + len(Others) replicas, so it has too many if len(Others) >= Wanted(). In the move that removes a
// replica, From is the host of that replica, and To is the host of one that stays.

// shrink begins the plan by removing one replica of each guest that has too many, unless an earlier move has done so.
func (x *turns) shrink(earlier []ft.Move) {
	var moves []ft.Move
	t := x.table
	batches := newWaves(t)
	step := ft.PlanStep{Matrix: t.Cells()}
	for p, row := range t.Rows {
		pair := &t.Snapshot.Pairs[p]
		if len(row.Others) < pair.Wanted() || pair.Waits != "" || !x.o.mayChangeReplicaCount(t, p) {
			continue
		}
		if slices.ContainsFunc(earlier, func(m ft.Move) bool { return m.Pair == pair.Name && m.Kind == ft.KindShrink }) {
			continue
		}
		m, removedHost, keptHost := surplus(t, p, cmp.Or(x.o.Protect.Host, x.o.Preferred[pair.Name]))
		if t.Snapshot.Hosts[keptHost].State != ft.StateAlive {
			continue
		}
		batches.add(hop{from: removedHost, to: keptHost}, nil)
		m.ID, m.Wave = len(moves)+1, batches.waveOf[len(moves)]
		moves = append(moves, m)
		step.Moves = append(step.Moves, len(moves))
		t.Count(step.Matrix, row.Primary, removedHost, -1)
	}
	x.join(ft.Plan{Moves: moves, Steps: []ft.PlanStep{step}})
}

// Surplus returns the move with which a plan would remove one replica of a running guest that has too many. desired is a host
// whose replica the operator wants to keep, or empty. It returns false if the guest is not running or has no surplus replica.
func Surplus(t *fdmatrix.Table, pair string, desired ft.HostID) (ft.Move, bool) {
	p := slices.IndexFunc(t.Snapshot.Pairs, func(p ft.Pair) bool { return p.Name == pair })
	if p < 0 || t.Rows[p].Primary < 0 || len(t.Rows[p].Others) < t.Snapshot.Pairs[p].Wanted() {
		return ft.Move{}, false
	}
	m, _, _ := surplus(t, p, desired)
	return m, true
}

// surplus returns the move that removes the guest's least valuable replica. On a tie, the newest replica goes. It also returns
// the hosts of that replica and of the most valuable one.
func surplus(t *fdmatrix.Table, p int, desired ft.HostID) (m ft.Move, removedHost, keptHost int) {
	pair, hosts := &t.Snapshot.Pairs[p], bestFirst(t, p, desired)
	keptHost, removedHost = hosts[0], hosts[len(hosts)-1]
	why := because(pair.Called(), "has %d replicas, and is to have %d", len(hosts), pair.Wanted())
	return ft.Move{
		Pair: pair.Name, Domain: pair.FirstSecondary().Domain, Kind: ft.KindShrink,
		From: t.Snapshot.Hosts[removedHost].Name, To: t.Snapshot.Hosts[keptHost].Name, Reason: why.full, Brief: why.brief,
	}, removedHost, keptHost
}

// bestFirst returns the hosts of a guest's replicas, the most valuable first. The criteria, in order, are that the host is
// alive, the replica is in sync, it is the only one outside the guest's fault domain, the host is allowed, it is the one that
// the operator desired, it is not draining, it is far from the other copies, and it is not cordoned.
func bestFirst(t *fdmatrix.Table, p int, desired ft.HostID) []int {
	drawbacks := func(h int) []int {
		r, host := copiesWithout(t, p, h), &t.Snapshot.Hosts[h]
		lags := slices.Contains(t.Snapshot.Pairs[p].Lagging, host.Name)
		return []int{
			int(host.State), boolToInt(lags), boolToInt(r.hasReplicaOutside()), boolToInt(t.Disallows(p, h)), boolToInt(host.Name != desired),
			boolToInt(host.Draining), r.closeness(h), boolToInt(host.Cordoned),
		}
	}
	hosts := t.Rows[p].Secondaries()
	slices.SortStableFunc(hosts, func(a, b int) int { return slices.Compare(drawbacks(a), drawbacks(b)) })
	return hosts
}
