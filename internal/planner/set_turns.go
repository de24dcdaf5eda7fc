package planner

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
)

// The searches can move only one replica per guest. This file plans for guests with several replicas (a set) by running them
// repeatedly, each time on the result so far, and joining the partial plans. Each such pass is a turn. p is the index of a
// pair (a protected guest), and h that of a host. See "Sets of replicas" in DESIGN.md.

// turn is one pass of the search in a plan for guests with several replicas. The searches handle one secondary per pair, so a
// turn presents one replica of each guest as the pair's FirstSecondary, or none if one is to be added. The other replicas
// stay in place.
type turn struct {
	// idleTurns counts the turns since the last one that found a move. Each such turn tries different replicas.
	idleTurns int
	// settle accepts the farthest host that has enough free capacity now, because no capacity could be freed on a farther one.
	settle bool
	// addedHost holds the host of the replica that the plan creates, by pair.
	addedHost map[string]ft.HostID
	// fixedHost holds the entries of addedHost that must not be redirected, because the operator chose the host or another move
	// relies on it.
	fixedHost map[string]ft.HostID
}

// turnsMax limits the turns of a plan. A cluster with enough capacity needs as many turns as one guest has replicas to move.
const turnsMax = 64

// planSets makes a plan that ignores groups, for guests with any number of replicas. earlier are the moves of the same plan
// that have led to the snapshot.
func planSets(s ft.Snapshot, o Options, earlier []ft.Move) (ft.Plan, error) {
	maxReplicas := 1
	for i := range s.Pairs {
		maxReplicas = max(maxReplicas, s.Pairs[i].Replicas, len(s.Pairs[i].Secondaries))
	}
	if maxReplicas == 1 || o.Unprotect != "" || o.Relocate != nil {
		return planPairs(s, o)
	}
	now, err := withDrains(s.Natural(), o.Drain)
	if err != nil {
		return ft.Plan{}, fmt.Errorf("plan: %w", err)
	}
	before := fdmatrix.Build(now)
	x := turns{o: o, table: before, turn: turn{addedHost: map[string]ft.HostID{}, fixedHost: map[string]ft.HostID{}}}
	x.plan = ft.Plan{Version: ft.PlanVersion, Snapshot: s.Fingerprint(), Moves: []ft.Move{}, Steps: []ft.PlanStep{}}
	x.trackAdded(earlier)
	x.fixedHost = maps.Clone(x.addedHost)
	x.shrink(earlier)
	if err := x.run(maxReplicas); err != nil {
		return ft.Plan{}, err
	}
	x.redirect()
	w := newWorld(x.table, o)
	if !o.Protect.Only {
		x.plan.Staying = w.stayingPrimaries()
	}
	x.plan.Compliance, x.plan.Matrix = beforeAndAfter(before, x.table)
	x.plan.ID = planID(x.plan, o)
	return x.plan, nil
}

// turns is a plan that is being put together from turns.
type turns struct {
	turn
	o     Options
	plan  ft.Plan
	table *fdmatrix.Table // the cluster after the plan so far
}

// run plans turn after turn until nothing is left to do. maxReplicas is the largest number of replicas of a guest. run gives up
// once each replica has had two turns without a move: one that aims for the ideal host, and one that settles for less.
func (x *turns) run(maxReplicas int) error {
	o := x.o
	o.turn = &x.turn
	reported := map[string]bool{}
	for n := 0; n < turnsMax && x.idleTurns < 2*maxReplicas; n++ {
		x.settle = x.idleTurns >= maxReplicas
		part, err := planPairs(x.snapshotForTurn(x.table, o), o)
		if err != nil {
			return err
		}
		if n == 0 {
			x.plan.Approach = part.Approach
			x.plan.Reason = part.Reason
			x.plan.MemoryUse = part.MemoryUse
		} else if x.plan.MemoryUse != nil && part.MemoryUse != nil {
			x.plan.MemoryUse.After = part.MemoryUse.After
		}
		if x.idleTurns == 0 || len(part.Moves) > 0 {
			x.plan.Unresolved = []ft.Problem{}
			reported = map[string]bool{}
		}
		for _, problem := range part.Unresolved {
			if !reported[problem.Pair] {
				x.plan.Unresolved = append(x.plan.Unresolved, problem)
				reported[problem.Pair] = true
			}
		}
		x.idleTurns++
		x.join(part)
		if o.Protect.Only || x.done(maxReplicas) {
			break
		}
	}
	return nil
}

// done reports whether no further turn is needed: no replica has to move, whether for its own sake, to free capacity, or to
// even out the load.
func (x *turns) done(maxReplicas int) bool {
	for p := range x.table.Rows {
		if len(x.replicasToMove(x.table, p, x.o)) > 0 {
			return false
		}
	}
	blocked := slices.ContainsFunc(x.plan.Unresolved, func(p ft.Problem) bool { return p.Code == ft.ProblemNoCapacity || p.Code == ft.ProblemRule })
	if s := &x.table.Snapshot; sharesReserve(s) && !x.o.DrainOnly && !blocked {
		blocked = reserve.Of(*s).AnyShortage()
	}
	return x.idleTurns >= maxReplicas || !blocked && x.o.LevelGain+x.o.Even == 0
}

// mayChangeReplicaCount reports whether a plan may change the number of a guest's replicas.
func (o *Options) mayChangeReplicaCount(t *fdmatrix.Table, p int) bool {
	row := t.Rows[p]
	addsReplicas := (o.Protect.Only || o.usesOptimal()) && !o.DrainOnly
	runs := row.Placed != ft.PairConflict && row.Primary >= 0 && t.Snapshot.Hosts[row.Primary].State == ft.StateAlive
	return addsReplicas && runs && o.Protect.wants(t.Snapshot.Pairs[p].Name)
}

// usesOptimal reports whether the approach is auto or optimal, rather than swap or move.
func (o *Options) usesOptimal() bool {
	return o.Approach != ft.ApproachSwap && o.Approach != ft.ApproachMove
}

// replicasToMove returns the hosts of the replicas of a set that should move, the most urgent first; -1 stands for one that is to be added.
func (x *turn) replicasToMove(t *fdmatrix.Table, p int, o Options) (hosts []int) {
	pair, row := &t.Snapshot.Pairs[p], t.Rows[p]
	if !pair.HasSet() || row.Secondary < 0 {
		return nil
	}
	urgency := map[int]int{}
	needsAnother := 1+len(row.Others) < pair.Wanted() && x.addedHost[pair.Name] == ""
	if needsAnother && pair.Unseen == "" && o.mayChangeReplicaCount(t, p) {
		hosts, urgency[-1] = append(hosts, -1), anywhere
	}
	for _, h := range row.Secondaries() {
		switch r, host := copiesWithout(t, p, h), &t.Snapshot.Hosts[h]; {
		case o.Protect.Only || host.Name == x.fixedHost[pair.Name]:
		case host.Draining && o.usesOptimal():
			urgency[h] = anywhere
		case blocksDrain(t, p, h), t.Disallows(p, h) && !o.DrainOnly:
			urgency[h] = anywhere
		case o.DrainOnly || row.Primary < 0:
		case r.closeness(h) > 0:
			urgency[h] = max(r.closeness(h)-r.idealCloseness(), boolToInt(row.Placed == ft.PairNonCompliant))
		}
		if urgency[h] > 0 {
			hosts = append(hosts, h)
		}
	}
	slices.SortStableFunc(hosts, func(a, b int) int { return cmp.Compare(urgency[b], urgency[a]) })
	return hosts
}

// snapshotForTurn returns the snapshot for this turn, in which each guest's first secondary is the replica that the turn may move.
func (x *turn) snapshotForTurn(t *fdmatrix.Table, o Options) ft.Snapshot {
	s := t.Snapshot
	s.Pairs = slices.Clone(s.Pairs)
	for p, row := range t.Rows {
		if !s.Pairs[p].HasSet() || row.Secondary < 0 {
			continue
		}
		hosts := x.replicasToMove(t, p, o)
		for _, h := range row.Secondaries() {
			if !slices.Contains(hosts, h) {
				hosts = append(hosts, h)
			}
		}
		moveToFront(&s.Pairs[p], slices.Index(row.Secondaries(), hosts[x.idleTurns%len(hosts)]))
	}
	return s
}

// moveToFront makes the i-th replica of a guest its first secondary. If i is -1, all replicas stay, and one is to be added.
func moveToFront(p *ft.Pair, i int) {
	p.Adding = i < 0
	if i > 0 {
		all := p.Secondaries
		p.Secondaries = slices.Concat(all[i:i+1], all[:i], all[i+1:])
	}
}

// withSecondaryOn returns a table in which the replica of pair p on the given host is the first secondary. If host is -1,
// a new secondary is to be placed.
func withSecondaryOn(t *fdmatrix.Table, p, host int) *fdmatrix.Table {
	if host == t.Rows[p].Secondary {
		return t
	}
	s := t.Snapshot
	s.Pairs = slices.Clone(s.Pairs)
	moveToFront(&s.Pairs[p], slices.Index(t.Rows[p].Secondaries(), host))
	return fdmatrix.Build(s)
}

// trackAdded updates addedHost and fixedHost for the given moves.
func (x *turns) trackAdded(moves []ft.Move) {
	for _, m := range moves {
		at, isAdded := x.addedHost[m.Pair]
		switch {
		case m.Kind == ft.KindProtect && x.o.Protect.Host != "":
			x.addedHost[m.Pair], x.fixedHost[m.Pair] = m.To, m.To
		case m.Kind == ft.KindProtect, isAdded && m.From == at:
			x.addedHost[m.Pair] = m.To
		case isAdded && x.endsBesideGuest(m):
			x.fixedHost[m.Pair] = at
		}
	}
}

// endsBesideGuest reports whether a move ends in its guest's fault domain, which is allowed only while another replica is
// outside.
func (x *turns) endsBesideGuest(m ft.Move) bool {
	p, h := x.destination(m)
	r := copiesWithout(x.table, p, h)
	return r.compareWithGuest(h) != ft.StandingApart
}

// destination returns the indexes of a move's pair and of the host where the move ends.
func (x *turns) destination(m ft.Move) (pair, host int) {
	s := &x.table.Snapshot
	pair = slices.IndexFunc(s.Pairs, func(p ft.Pair) bool { return p.Name == m.Pair })
	host = slices.IndexFunc(s.Hosts, func(h ft.Host) bool { return h.Name == m.To })
	return pair, host
}

// join appends the moves of a turn to the plan. Each waits for the moves of earlier turns on which its validity depends: those
// of its guest, those of guests that share a rule with it, and those that leave its destination.
func (x *turns) join(part ft.Plan) {
	if len(part.Moves) == 0 {
		return
	}
	n, waves := len(x.plan.Moves), 0
	byPair := map[string][]int{}
	bySource := map[ft.HostID][]int{}
	sharingRule := map[string][]int{}
	for _, m := range x.plan.Moves {
		byPair[m.Pair] = append(byPair[m.Pair], m.ID)
		bySource[m.From] = append(bySource[m.From], m.ID)
		waves = max(waves, m.Wave)
	}
	for _, r := range x.table.Snapshot.Rules {
		var ids []int
		for _, member := range r.Members {
			ids = append(ids, byPair[member]...)
		}
		for _, member := range r.Members {
			sharingRule[member] = append(sharingRule[member], ids...)
		}
	}
	for _, m := range part.Moves {
		after := append(shifted(m.After, n), slices.Concat(byPair[m.Pair], sharingRule[m.Pair], bySource[m.To])...)
		slices.Sort(after)
		m.ID += n
		m.Wave += waves
		m.After = slices.Compact(after)
		x.plan.Moves = append(x.plan.Moves, m)
	}
	for _, step := range part.Steps {
		x.plan.Steps = append(x.plan.Steps, ft.PlanStep{Moves: shifted(step.Moves, n), Matrix: step.Matrix})
	}
	x.trackAdded(part.Moves)
	x.table, x.idleTurns = fdmatrix.Build(Apply(x.table.Snapshot, part)), 0
}

// shifted returns a copy of ids with by added to each.
func shifted(ids []int, by int) []int {
	out := make([]int, len(ids))
	for i, id := range ids {
		out[i] = id + by
	}
	return out
}
