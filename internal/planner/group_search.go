package planner

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// This file searches for moves that make groups safe. A group is a list of guests of which a minimum number must survive the
// loss of any one fault domain. Its harm scores how far it is from that goal, and is 0 if the group is safe. The search first
// makes greedy moves (direct). If problems remain, it examines all reachable placements breadth first (explore), in which
// secondaries (replicas) of other guests may also move aside. The index i refers to groupSearch.guests.

const (
	// regroupWork limits the search over all placements for groups, counted in checks of whether a guest may
	// go to a host.
	regroupWork = 500_000
	// regroupBytes limits the memory for these placements.
	regroupBytes = 16 << 20
	// regroupMoves is the largest number of possible moves from one placement at which that search is tried.
	regroupMoves = 5_000
)

// groupSearch looks for hosts for the members of groups. Each move is legal on its own: the host is open and has enough
// capacity, and no group, pair or placement rule becomes worse. So the moves are valid when carried out one after another.
type groupSearch struct {
	world       *world
	o           Options
	judge       *fdmatrix.Groups
	groups      []ft.Group // with the current hosts of their members
	memberHosts [][]int    // per group: the hosts of its running members
	guests      []groupGuest
	hostOf      []int // per guest: its host
	memberCount int   // the number of members at the start of guests; the rest are secondaries that may move aside
}

// groupGuest is a guest that may be moved.
type groupGuest struct {
	group, slot int // for a member: its group and its index in groupSearch.memberHosts; otherwise group is -1
	// for a member: its index in ft.Group.Members
	member int
	pair   int // the pair whose secondary the guest is, or -1
	need   ft.Resources
	data   int64 // MiB to copy
}

func newGroupSearch(t *fdmatrix.Table, o Options) *groupSearch {
	w := newWorld(t, o)
	m := &groupSearch{world: w, o: o, judge: fdmatrix.NewGroups(t)}
	for g := range w.snap.Groups {
		m.groups = append(m.groups, w.snap.Groups[g])
		group := &m.groups[g]
		group.Members = slices.Clone(group.Members)
		var at []int
		for i, h := range m.judge.MemberHosts(group) {
			if h < 0 {
				continue
			}
			x := groupGuest{group: g, slot: len(at), member: i, pair: -1, need: group.Members[i].Demand, data: group.Members[i].MoveMiB()}
			at = append(at, h)
			if group.Members[i].Pair != "" {
				x.pair = w.pairOfSecondary(&group.Members[i])
				if x.pair < 0 || !w.mayMove(x.pair) {
					continue // a primary or the guest of a mirrored pair, which plans never move, or a pinned pair
				}
			}
			mayMove := (x.pair >= 0 || o.repairs(group)) && !group.Members[i].Pinned
			alive := w.snap.Hosts[h].State == ft.StateAlive
			labelledOrLeaving := m.judge.Labelled(group, h) || w.evacuate[h]
			if mayMove && alive && labelledOrLeaving {
				m.guests, m.hostOf = append(m.guests, x), append(m.hostOf, h)
			}
		}
		m.memberHosts = append(m.memberHosts, at)
	}
	m.memberCount = len(m.guests)
	for p, h := range w.secondaryHost {
		if w.movable[p] { // in no group
			m.guests, m.hostOf = append(m.guests, groupGuest{group: -1, pair: p, need: w.need[p], data: w.copyMiB(p)}), append(m.hostOf, h)
		}
	}
	return m
}

// pairOfSecondary returns the pair whose secondary a member is. It returns -1 unless the member is a secondary that can be migrated.
func (w *world) pairOfSecondary(m *ft.GroupMember) int {
	p, known := w.pair(m.Pair)
	if !known || !w.snap.Pairs[p].Mechanism.Has(ft.Migratable) {
		return -1
	}
	if instance := w.snap.Pairs[p].FirstSecondary(); instance == nil || instance.Domain != m.Domain || instance.Host != m.Host {
		return -1
	}
	return p
}

func (m *groupSearch) harm(g int) int { return m.judge.Harm(&m.groups[g], m.memberHosts[g]) }

// harmAt returns the harm of a member's group if the member were on another host.
func (m *groupSearch) harmAt(i, host int) int {
	x := &m.guests[i]
	m.memberHosts[x.group][x.slot] = host
	harm := m.harm(x.group)
	m.memberHosts[x.group][x.slot] = m.hostOf[i]
	return harm
}

// put moves a guest in the model.
func (m *groupSearch) put(i, to int) {
	x := &m.guests[i]
	if x.pair >= 0 {
		m.world.put(x.pair, to)
	} else {
		m.world.free[m.hostOf[i]] = m.world.free[m.hostOf[i]].Add(x.need)
		m.world.free[to] = m.world.free[to].Sub(x.need)
	}
	if x.group >= 0 {
		m.memberHosts[x.group][x.slot] = to
		m.groups[x.group].Members[x.member].Host = m.world.snap.Hosts[to].Name
	}
	m.hostOf[i] = to
}

// violations counts what has to be repaired. Comparisons use count first, and then harm.
type violations struct {
	count int // the number of groups that one failure would break, plus guests that must leave their host
	harm  int // sum over all groups, see fdmatrix.Groups
}

func (a violations) compare(b violations) int {
	return cmp.Or(cmp.Compare(a.count, b.count), cmp.Compare(a.harm, b.harm))
}

// groupViolations returns the violations of one group.
func (m *groupSearch) groupViolations(g int) violations {
	harm := m.harm(g)
	return violations{min(harm, 1), harm}
}

// repairs reports whether the plan should repair a group, rather than only empty hosts.
func (m *groupSearch) repairs(g int) bool {
	return !m.world.drainOnly && m.o.repairs(&m.groups[g])
}

// repairs reports whether a group is to be repaired, see Options.Groups.
func (o Options) repairs(g *ft.Group) bool {
	return o.Groups == nil || slices.Contains(o.Groups, g.Name)
}

// mustLeave returns 1 if a guest must leave its host, else 0.
func (m *groupSearch) mustLeave(i int) int {
	if x := &m.guests[i]; x.pair >= 0 {
		return boolToInt(m.world.misplaced(x.pair))
	}
	return boolToInt(m.world.evacuate[m.hostOf[i]])
}

// currentViolations returns the violations of the current placement.
func (m *groupSearch) currentViolations() (sum violations) {
	for g := range m.memberHosts {
		if m.repairs(g) {
			found := m.groupViolations(g)
			sum.count, sum.harm = sum.count+found.count, sum.harm+found.harm
		}
	}
	for i := range m.guests {
		sum.count += m.mustLeave(i)
	}
	return sum
}

// mayGo reports whether a guest may go to a host now.
func (m *groupSearch) mayGo(i, to int) bool {
	x, w := &m.guests[i], m.world
	switch {
	case to == m.hostOf[i]:
		return false
	case x.pair >= 0 && !w.mayGo(x.pair, to), x.pair < 0 && (!w.open[to] || !x.need.Fits(w.free[to])):
		return false
	case x.group < 0:
		return true
	case !m.judge.Labelled(&m.groups[x.group], to):
		return false
	}
	then := m.harmAt(i, to)
	return then == 0 || then <= m.harm(x.group)
}

// gain returns by how much the violations shrink if a member goes to a host.
func (m *groupSearch) gain(i, to int) violations {
	x, from := &m.guests[i], m.hostOf[i]
	now, stayed := m.groupViolations(x.group), m.mustLeave(i)
	m.put(i, to)
	then, stays := m.groupViolations(x.group), m.mustLeave(i)
	m.put(i, from)
	return violations{now.count + stayed - then.count - stays, now.harm - then.harm}
}

// direct moves members one at a time, each to the host where it repairs most, as long as a move repairs
// anything.
func (m *groupSearch) direct() (out []groupMove) {
	for more := true; more; { // a member without enough capacity may find some after others have left
		more = false
		for first := 0; first < m.memberCount; {
			end := first + 1
			for end < m.memberCount && m.guests[end].group == m.guests[first].group {
				end++
			}
			for best, found := m.bestOf(first, end); found; best, found = m.bestOf(first, end) {
				m.put(best.guest, best.to)
				out, more = append(out, best), true
			}
			first = end
		}
	}
	return out
}

// bestOf returns the move that repairs most among the guests from first up to end, which belong to one group. found is false if
// no move repairs anything.
func (m *groupSearch) bestOf(first, end int) (best groupMove, found bool) {
	most, left := violations{}, 0.0
	group := m.guests[first].group
	bad := m.repairs(group) && m.harm(group) > 0
	for i := first; i < end; i++ {
		if !bad && m.mustLeave(i) == 0 {
			continue
		}
		for h := range m.world.free {
			if !m.mayGo(i, h) {
				continue
			}
			gain, capacity := m.gain(i, h), m.world.snap.Policy.Weights.RA(m.world.free[h].Sub(m.guests[i].need))
			if gain.compare(violations{}) <= 0 {
				continue
			}
			better := gain.compare(most)
			if better == 0 {
				better = cmp.Or(cmp.Compare(m.guests[best.guest].data, m.guests[i].data), cmp.Compare(capacity, left), text.CompareNatural(m.name(best.guest), m.name(i)))
			}
			if better > 0 {
				best = groupMove{i, m.hostOf[i], h}
				found = true
				most = gain
				left = capacity
			}
		}
	}
	return best, found
}

// name returns the name of a member.
func (m *groupSearch) name(i int) string {
	return m.groups[m.guests[i].group].Members[m.guests[i].member].Domain
}

// groupMove is the move of a guest, given by its index in groupSearch.guests, from one host to another.
type groupMove struct{ guest, from, to int }

func (m *groupSearch) takeBack(moves []groupMove) {
	for _, l := range slices.Backward(moves) {
		m.put(l.guest, l.from)
	}
}

// search finds moves for members. It leaves the model as it was. It first tries moves that each repair
// something on their own. If problems are left, it looks for the best placement that any moves lead to, within
// regroupWork.
func (m *groupSearch) search() []groupMove {
	moves := m.direct()
	remaining := m.currentViolations()
	m.takeBack(moves)
	if remaining.count > 0 {
		if better, found := m.explore(remaining, len(moves)); found {
			return better
		}
	}
	return moves
}

// placement is one placement of the guests, with the move that led to it from an earlier one.
type placement struct {
	key string // per guest: its host, in two bytes
	// the index of the placement from which lastMove leads here
	parent   int
	lastMove groupMove
	// the number of moves from the start
	moves int
	// the MiB that these moves copy
	data int64
}

// explore examines all placements that moves lead to, fewest moves first, within the limits on work and memory. It looks for a
// placement with fewer violations than bound, or with equally many after fewer than the given number of moves. It returns the
// moves that lead there, and whether it found one.
func (m *groupSearch) explore(bound violations, moves int) ([]groupMove, bool) {
	guests := len(m.guests)
	if guests*len(m.world.free) > regroupMoves {
		guests = m.memberCount // then secondaries do not make way
	}
	if guests*len(m.world.free) > regroupMoves {
		return nil, false
	}
	key := make([]byte, 0, 2*len(m.hostOf))
	for _, h := range m.hostOf {
		key = binary.LittleEndian.AppendUint16(key, uint16(h))
	}
	all := []placement{{key: string(key)}}
	index := map[string]int{string(key): 0}
	best := -1
	work := 0
	goTo := func(n int) {
		copy(key, all[n].key)
		for i := range m.hostOf {
			if h := int(binary.LittleEndian.Uint16(key[2*i:])); h != m.hostOf[i] {
				m.put(i, h)
			}
		}
	}
	for n := 0; n < len(all) && work < regroupWork && len(all)*len(key) < regroupBytes; n++ {
		goTo(n)
		if now := m.currentViolations(); now.compare(bound) < 0 || now == bound && all[n].moves < moves {
			best = n
			bound = now
			moves = all[n].moves
		}
		if bound.count == 0 {
			break
		}
		for i := range guests {
			for h := range m.world.free {
				work++
				if !m.mayGo(i, h) {
					continue
				}
				binary.LittleEndian.PutUint16(key[2*i:], uint16(h))
				next := placement{parent: n, lastMove: groupMove{i, m.hostOf[i], h}, moves: all[n].moves + 1, data: all[n].data + m.guests[i].data}
				if k, known := index[string(key)]; !known {
					next.key = string(key)
					index[next.key] = len(all)
					all = append(all, next)
				} else if all[k].moves == next.moves && next.data < all[k].data {
					next.key = all[k].key
					all[k] = next
				}
				binary.LittleEndian.PutUint16(key[2*i:], uint16(m.hostOf[i]))
			}
		}
	}
	goTo(0)
	if best < 0 {
		return nil, false
	}
	var out []groupMove
	for ; best != 0; best = all[best].parent {
		out = append(out, all[best].lastMove)
	}
	slices.Reverse(out)
	return out, true
}

// reason says why a guest is moved. It must be called before the move is made in the model.
func (m *groupSearch) reason(l groupMove) reason {
	x, w := &m.guests[l.guest], m.world
	to := fmt.Sprintf("%s has capacity", w.snap.Hosts[l.to].Name)
	if d := w.table.Policy().Name(l.to); d != "" && w.table.Policy().Level != ft.LevelHost {
		to = fmt.Sprintf("%s in %s has capacity", w.snap.Hosts[l.to].Name, d)
	}
	switch {
	case w.evacuate[l.from]:
		return reason{fmt.Sprintf("%s is draining; %s", w.snap.Hosts[l.from].Name, to), leavesDrained}
	case x.group >= 0 && m.gain(l.guest, l.to).harm > 0:
		g := &m.groups[x.group]
		status := m.judge.Judge(g)
		brief, worst := status.Reason, fdmatrix.Worst(status.Losses)
		switch policy := w.table.Policy(); {
		case x.pair >= 0: // the move is named after the pair
			brief = fmt.Sprintf("group %s has %s", g.Name, brief)
		case status.Status == ft.PairNonCompliant && status.Running == len(g.Members) && worst.Domain == fmt.Sprintf("%v=%s", policy.Level, policy.Name(l.from)):
			brief = fdmatrix.LossAt(g, worst, "there")
		}
		return reason{fmt.Sprintf("group %s has %s; %s", g.Name, status.Reason, to), brief}
	}
	return reason{fmt.Sprintf("makes way on %s; %s", w.snap.Hosts[l.from].Name, to), "makes way"}
}
