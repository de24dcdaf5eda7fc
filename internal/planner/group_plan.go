package planner

import (
	"fmt"
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// This file adds moves for groups to a plan that already has the moves for pairs (guests with replicas). A group is a list of
// guests of which a minimum number must survive the loss of any one fault domain. Its harm scores how far it is from that goal,
// and is 0 if the group is safe. group_search.go finds the moves. This file orders them, and explains why a group stays unsafe.

// regroupRoundsMax limits how often the planner alternates between moving members of groups and using the capacity that they left for
// secondaries.
const regroupRoundsMax = 4

// withGroups adds the moves that repair groups to a plan for pairs. Members of groups move after the secondaries, one per group
// at a time. The capacity that they leave may allow more secondaries to be placed correctly.
func withGroups(s ft.Snapshot, plan ft.Plan, o Options) (ft.Plan, error) {
	onlyProtection := o.Protect.Only || o.Unprotect != ""
	if len(s.Groups) == 0 || plan.Approach != ft.ApproachOptimal || onlyProtection {
		return plan, nil
	}
	start, err := withDrains(s.Natural(), o.Drain)
	if err != nil {
		return plan, err
	}
	pairMoves, before := len(plan.Moves), groupTable(start)
	// The last argument is false because the pairs have already been planned.
	staged, after, err := repairGroups(plan, Apply(start, plan), o, false)
	if err != nil {
		return plan, err
	}
	afterTable := groupTable(after)
	// A move made for a pair may have blocked the only way to repair a group. So if a problem is left, plan
	// pairs and groups together from the start.
	if remaining := newGroupSearch(afterTable, o).currentViolations(); remaining.count > 0 {
		m := newGroupSearch(before, o)
		if found, better := m.explore(violations{count: remaining.count}, 0); better {
			combined := plan
			combined.Moves = m.toPlanMoves(nil, found)
			combined.Steps = []ft.PlanStep{}
			pairMoves = 0
			if staged, after, err = repairGroups(combined, Apply(start, combined), o, true); err != nil {
				return plan, err
			}
			afterTable = groupTable(after)
		}
	}
	plan = staged
	plan.Groups = groupOutcomes(before, afterTable, o)
	if len(plan.Moves) > pairMoves {
		plan.Compliance.After, plan.Matrix.After = afterTable.Compliance(), afterTable.Cells()
		step := ft.PlanStep{Matrix: plan.Matrix.After}
		for _, move := range plan.Moves[pairMoves:] {
			step.Moves = append(step.Moves, move.ID)
		}
		plan.Steps = append(plan.Steps, step)
		plan.ID = planID(plan, o)
	}
	return plan, nil
}

// groupTable returns the table on which the members of groups are moved. They may use the hosts' reserves only during a drain.
func groupTable(s ft.Snapshot) *fdmatrix.Table {
	free := keepingReserve
	if anyDraining(s.Hosts) {
		free = usingReserve
	}
	t, _ := searchTable(s, free)
	return t
}

func anyDraining(hosts []ft.Host) bool {
	return slices.ContainsFunc(hosts, func(h ft.Host) bool { return h.Draining })
}

// repairGroups alternates between moves for groups and moves for pairs, and appends them to the plan until no more help. now is
// the cluster after the plan. If pairsUnplanned is true, the pairs in now have not been planned yet, so they are planned even
// if no member moves.
func repairGroups(plan ft.Plan, now ft.Snapshot, o Options, pairsUnplanned bool) (ft.Plan, ft.Snapshot, error) {
	for range regroupRoundsMax {
		m := newGroupSearch(groupTable(now), o)
		found := m.search()
		if len(found) == 0 && !pairsUnplanned {
			break
		}
		pairsUnplanned = false
		moves := m.toPlanMoves(plan.Moves, found)
		plan.Moves, now = append(slices.Clip(plan.Moves), moves...), Apply(now, ft.Plan{Moves: moves})
		next, err := planSets(now, o, plan.Moves)
		if err != nil {
			return plan, now, err
		}
		plan.Unresolved, plan.Staying = next.Unresolved, next.Staying
		plan.Moves = append(plan.Moves, appendedAfter(plan.Moves, next.Moves)...)
		now = Apply(now, next)
	}
	return plan, now, nil
}

// toPlanMoves converts found, which is valid when executed in order, to moves that come after those in before. Each waits for all
// moves that leave its destination, so that it fits however long the moves take, and for the previous move of its group. If
// secondaries also move, each move waits for its predecessor, because what pairs and placement rules allow depends on the
// order.
func (m *groupSearch) toPlanMoves(before []ft.Move, found []groupMove) []ft.Move {
	w := m.world
	all := slices.Clone(before)
	n := len(before)
	schedule := newWaves(w.table)
	host := make(map[ft.HostID]int, len(w.snap.Hosts))
	for h := range w.snap.Hosts {
		host[w.snap.Hosts[h].Name] = h
	}
	for _, move := range all {
		schedule.waveOf = append(schedule.waveOf, move.Wave)
		schedule.take(hop{from: host[move.From], to: host[move.To]}, move.Wave, 1)
	}
	movesSecondaries := slices.ContainsFunc(found, func(l groupMove) bool { return m.guests[l.guest].pair >= 0 })
	last := map[int]int{} // per group
	for _, planned := range found {
		guest, to := &m.guests[planned.guest], w.snap.Hosts[planned.to].Name
		why := m.reason(planned)
		move := ft.Move{ID: len(all) + 1, From: w.snap.Hosts[planned.from].Name, To: to, Kind: ft.KindMove, After: []int{}, Reason: why.full, Brief: why.brief}
		if guest.group >= 0 {
			g := &m.groups[guest.group]
			move.Pair = g.Key(guest.member)
			move.Domain = g.Members[guest.member].Domain
			move.Group = g.Name
			move.Unpaired = guest.pair < 0
		}
		if guest.pair >= 0 {
			move.Pair, move.Domain = w.snap.Pairs[guest.pair].Name, w.snap.Pairs[guest.pair].FirstSecondary().Domain
		}
		if w.evacuate[planned.from] {
			move.Kind = ft.KindDrain
		}
		var after []int
		for i := range all {
			var waits bool
			if movesSecondaries {
				waits = i < n || i == len(all)-1
			} else {
				waits = all[i].From == to || guest.group >= 0 && last[guest.group] == i+1
			}
			if waits {
				after = append(after, i)
			}
		}
		m.put(planned.guest, planned.to)
		if guest.pair >= 0 && w.nonCompliant(guest.pair) {
			move.Kind = ft.KindRelay // it waits in its primary's fault domain
		}
		schedule.add(hop{from: planned.from, to: planned.to}, after)
		move.Wave = schedule.waveOf[len(all)]
		for _, i := range after {
			move.After = append(move.After, i+1)
		}
		last[guest.group] = move.ID
		all = append(all, move)
	}
	return all[n:]
}

// appendedAfter renumbers moves that were planned for the state after the moves in before, and makes them wait for all of those.
func appendedAfter(before, moves []ft.Move) []ft.Move {
	waves, waited := 0, map[int]bool{}
	for _, m := range before {
		waves = max(waves, m.Wave)
		for _, id := range m.After {
			waited[id] = true
		}
	}
	var ends []int
	for _, m := range before {
		if !waited[m.ID] {
			ends = append(ends, m.ID)
		}
	}
	out := slices.Clone(moves)
	for i := range out {
		m := &out[i]
		after := slices.Clone(ends)
		for _, id := range m.After {
			after = append(after, id+len(before))
		}
		m.ID = m.ID + len(before)
		m.Wave = m.Wave + waves
		m.After = after
	}
	return out
}

// groupOutcomes lists the groups that had a problem before the plan or have one after it.
func groupOutcomes(start, then *fdmatrix.Table, o Options) (out []ft.GroupOutcome) {
	before, m := fdmatrix.NewGroups(start), newGroupSearch(then, o)
	for g := range then.Snapshot.Groups {
		old, current := before.Judge(&start.Snapshot.Groups[g]), m.judge.Judge(&then.Snapshot.Groups[g])
		line := ft.GroupOutcome{Name: current.Name, Before: old.Status, After: current.Status, Staying: m.staying(g)}
		if old.Status == ft.PairCompliant && current.Status == ft.PairCompliant && len(line.Staying) == 0 {
			continue
		}
		if current.Status != ft.PairCompliant {
			line.Reason = current.Reason
			line.Remedy = m.remedy(g, &current)
		}
		out = append(out, line)
	}
	return out
}

// staying lists the members of a group, other than instances of pairs, that a drain leaves where they are.
func (m *groupSearch) staying(g int) (out []ft.GroupStaying) {
	group := &m.groups[g]
	for i, h := range m.judge.MemberHosts(group) {
		if h < 0 || !m.world.evacuate[h] || group.Members[i].Pair != "" {
			continue
		}
		why := "it is pinned"
		if !group.Members[i].Pinned {
			why = m.whyMemberStays(g, i)
		}
		out = append(out, ft.GroupStaying{Domain: group.Members[i].Domain, Host: m.world.snap.Hosts[h].Name, Reason: why})
	}
	return out
}

// whyMemberStays says why no host can take a member of a group.
func (m *groupSearch) whyMemberStays(g, member int) string {
	i := slices.IndexFunc(m.guests[:m.memberCount], func(x groupGuest) bool { return x.group == g && x.member == member })
	if i < 0 {
		return "its host is not responding, or has no label"
	}
	x := &m.guests[i]
	now := m.harm(g)
	nearest, leastShortfall := -1, 0.0
	anyOpen := false
	for h := range m.world.free {
		if h == m.hostOf[i] || !m.world.open[h] || !m.judge.Labelled(&m.groups[g], h) {
			continue
		}
		anyOpen = true
		if l := shortfallShare(x.need, m.world.free[h]); m.harmAt(i, h) <= now && (nearest < 0 || l < leastShortfall) {
			nearest, leastShortfall = h, l
		}
	}
	switch {
	case !anyOpen:
		return "no other host is open"
	case nearest < 0:
		return "on every other open host, one failure would take down too many of the group's members"
	case leastShortfall == 0:
		return "no suitable sequence of moves was found"
	}
	return fmt.Sprintf("no host has enough capacity for it; %s has the most (%s)", m.world.snap.Hosts[nearest].Name, x.need.Short(m.world.free[nearest]))
}

// remedy says what would help a group that no move can repair.
func (m *groupSearch) remedy(g int, status *overview.GroupStatus) string {
	if status.Running < len(status.Members) {
		return "start the members that are not running, or bring their hosts back online"
	}
	if status.Status == ft.PairUnknown {
		return "set the missing label in that host's ftagent.toml"
	}
	if m.world.drainOnly {
		return "run ftctl rebalance to search for moves that solve this"
	}
	if s, helps := m.bestSwitch(g); helps {
		return m.advise(s)
	}
	nearest := -1
	leastShortfall := 0.0
	nearestGuest := 0
	hasMovableMember := false
	for i := range m.guests[:m.memberCount] {
		x := &m.guests[i]
		if x.group != g {
			continue
		}
		for h := range m.world.free {
			if !m.world.open[h] || !m.judge.Labelled(&m.groups[g], h) || h == m.hostOf[i] {
				continue
			}
			l := shortfallShare(x.need, m.world.free[h])
			needsCapacity := m.harmAt(i, h) < m.harm(g) && l > 0
			if needsCapacity && (nearest < 0 || l < leastShortfall) {
				nearest = h
				leastShortfall = l
				nearestGuest = i
			}
		}
		hasMovableMember = true
	}
	switch {
	case !hasMovableMember:
		return "unpin a member, or move one manually (use ftctl switch for a protected guest)"
	case nearest < 0:
		return "add a host in another " + m.world.table.Policy().Level.String() + ", or uncordon one"
	}
	x := &m.guests[nearestGuest]
	return fmt.Sprintf("make capacity available on %s for %s: %s", m.world.snap.Hosts[nearest].Name, m.groups[g].Members[x.member].Domain, x.need.Short(m.world.free[nearest]))
}

// regrouped returns the groups after the moves. It also updates the free capacity of hosts for members that are in no pair.
func regrouped(s ft.Snapshot, moves []ft.Move, hosts map[ft.HostID]*ft.Host) []ft.Group {
	if len(s.Groups) == 0 {
		return nil
	}
	groups := slices.Clone(s.Groups)
	for g := range groups {
		groups[g].Members = slices.Clone(groups[g].Members)
	}
	for _, move := range moves {
		if move.From == "" || move.To == "" {
			continue
		}
		for g := range groups {
			for i := range groups[g].Members {
				m := &groups[g].Members[i]
				if m.Domain != move.Domain || m.Host != move.From {
					continue
				}
				m.Host = move.To
				if move.Unpaired {
					vacate(&s.Policy, hosts[move.From], m.Demand, true)
					occupy(&s.Policy, hosts[move.To], m.Demand, true)
				}
			}
		}
	}
	return groups
}
