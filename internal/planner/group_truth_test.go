package planner_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// crew is a small cluster with groups, modelled without any code of the planner: guests with their hosts,
// some of which may move.
type crew struct {
	s      ft.Snapshot
	host   map[ft.HostID]int
	demand []ft.Resources
	start  []byte
	fixed  []bool
	of     [][]int // per group: its guests; the first guests are the secondaries of the pairs
	drains bool    // only empty hosts, and repair nothing that is elsewhere
}

func newCrew(s ft.Snapshot) *crew {
	c := &crew{s: s, host: map[ft.HostID]int{}}
	for i, h := range s.Hosts {
		c.host[h.Name] = i
	}
	add := func(h ft.HostID, demand ft.Resources, fixed bool) {
		c.start, c.demand, c.fixed = append(c.start, byte(c.host[h])), append(c.demand, demand), append(c.fixed, fixed)
	}
	for _, p := range s.Pairs {
		add(p.FirstSecondary().Host, p.Demand, p.Pinned)
	}
	for _, g := range s.Groups {
		var of []int
		for _, m := range g.Members {
			i := slices.IndexFunc(s.Pairs, func(p ft.Pair) bool { return p.Name == m.Pair })
			if i < 0 {
				i = len(c.start)
				add(m.Host, m.Demand, m.Pinned)
			}
			of = append(of, i)
		}
		c.of = append(c.of, of)
	}
	return c
}

func (c *crew) separate(i int, h byte) bool {
	p := c.s.Pairs[i]
	primary := c.s.Hosts[c.host[p.Primary.Host]]
	level, keys := asked(c.s, p.SeparateBy, p.Level(c.s.Policy))
	for _, key := range keys {
		if c.s.Hosts[h].Labels.More.Values(key)[0] == primary.Labels.More.Values(key)[0] {
			return false
		}
	}
	return c.s.Hosts[h].Domain(level) != primary.Domain(level)
}

// lacking returns, for each fault domain whose loss leaves a group too few members, how many are missing.
func (c *crew) lacking(at string, g int) (out []int) {
	group := c.s.Groups[g]
	level, keys := asked(c.s, group.SeparateBy, c.s.Policy.Separation)
	for _, by := range append([]string{level.String()}, keys...) {
		in := map[string]int{}
		for i := range group.Members {
			h := c.s.Hosts[at[c.of[g][i]]]
			if values := h.Labels.More.Values(by); values != nil {
				in[values[0]]++
			} else {
				in[string(h.Domain(level))]++
			}
		}
		for _, n := range in {
			if left := len(group.Members) - n; left < group.Keep {
				out = append(out, group.Keep-left)
			}
		}
	}
	return out
}

// wrong counts the groups that one failure takes too many members from, and the guests that must leave their
// host.
func (c *crew) wrong(at string) (n int) {
	for i := range at {
		asked := !c.drains || c.s.Hosts[c.start[i]].Draining
		if c.s.Hosts[at[i]].Draining || asked && i < len(c.s.Pairs) && !c.separate(i, at[i]) {
			n++
		}
	}
	for g := range c.s.Groups {
		if c.drains {
			break
		}
		if len(c.lacking(at, g)) > 0 {
			n++
		}
	}
	return n
}

// harm measures how bad the state of a group is, as defined in DESIGN.md: for each fault domain whose loss
// leaves too few members, the first missing one counts once, the second twice, and so on.
func (c *crew) harm(at string, g int) (sum int) {
	for _, n := range c.lacking(at, g) {
		sum += n * (n + 1) / 2
	}
	return sum
}

func (c *crew) may(at string, i int, h byte) (string, bool) {
	host := c.s.Hosts[h]
	if c.fixed[i] || at[i] == h || !host.Open() {
		return "", false
	}
	if i < len(c.s.Pairs) && (host.Name == c.s.Pairs[i].Primary.Host || c.separate(i, at[i]) && !c.separate(i, h)) {
		return "", false
	}
	free := host.Free
	for j := range at {
		if c.start[j] == h {
			free = free.Add(c.demand[j])
		}
		if at[j] == h {
			free = free.Sub(c.demand[j])
		}
	}
	to := []byte(at)
	to[i] = h
	for g := range c.s.Groups {
		if c.harm(string(to), g) > c.harm(at, g) {
			return "", false
		}
	}
	return string(to), c.demand[i].Fits(free)
}

// truth tries every sequence of moves.
func (c *crew) truth() (left, moves int) {
	left = c.wrong(string(c.start))
	seen, level := map[string]bool{string(c.start): true}, []string{string(c.start)}
	for n := 1; len(level) > 0; n++ {
		var next []string
		for _, at := range level {
			for i := range at {
				for h := range c.s.Hosts {
					to, ok := c.may(at, i, byte(h))
					if !ok || seen[to] {
						continue
					}
					seen[to] = true
					next = append(next, to)
					if w := c.wrong(to); w < left {
						left, moves = w, n
					}
				}
			}
		}
		level = next
	}
	return left, moves
}

// withGroupsOf adds groups to a small cluster.
func withGroupsOf(rnd *rand.Rand, s ft.Snapshot, sizes ...int) ft.Snapshot {
	var taken []string
	for g, n := range sizes {
		group := ft.Group{Name: fmt.Sprint("g", g), Keep: ft.Majority(n)}
		demand := ft.Resources{CPU: 1, MemoryMiB: 1 + rnd.Int64N(4), DiskGiB: 1, NICMbps: 1}
		for i := range n {
			m := ft.GroupMember{Instance: ft.Instance{Domain: fmt.Sprintf("g%d-%d", g, i), Host: s.Hosts[rnd.IntN(len(s.Hosts))].Name}, Demand: demand, Pinned: rnd.IntN(20) == 0}
			if p := rnd.IntN(8); p < len(s.Pairs) && !slices.Contains(taken, s.Pairs[p].Name) {
				instance := s.Pairs[p].FirstSecondary()                                                                                              // This guest is also an instance of a pair.
				m.Instance, m.Pair, m.Demand, m.Pinned, taken = *instance, s.Pairs[p].Name, s.Pairs[p].Demand, false, append(taken, s.Pairs[p].Name) // the pair may be pinned
			}
			group.Members = append(group.Members, m)
		}
		s.Groups = append(s.Groups, group)
	}
	return s
}

// carried checks that each move of a plan is allowed, one after another, and returns the final placement.
func (c *crew) carried(t *testing.T, plan ft.Plan) string {
	t.Helper()
	at := string(c.start)
	for _, m := range plan.Moves {
		i := c.guest(m)
		if i < 0 || c.s.Hosts[at[i]].Name != m.From {
			t.Fatalf("move %+v: there is no such guest there", m)
		}
		to, ok := c.may(at, i, byte(c.host[m.To]))
		if !ok {
			t.Fatalf("move %+v may not be made: %+v", m, plan.Moves)
		}
		at = to
	}
	return at
}

// guest returns the guest that a move is about.
func (c *crew) guest(m ft.Move) int {
	for g, group := range c.s.Groups {
		for k := range group.Members {
			if m.Group == group.Name && m.Domain == group.Members[k].Domain {
				return c.of[g][k]
			}
		}
	}
	return slices.IndexFunc(c.s.Pairs, func(p ft.Pair) bool { return p.Name == m.Pair })
}

// walk executes a plan in a random order that After allows, with random durations. A moving guest uses capacity on both hosts
// and is lost if either fails. No other member of its group may move at the same time.
func (c *crew) walk(t *testing.T, plan ft.Plan, rnd *rand.Rand) {
	t.Helper()
	at, started, ended := slices.Clone(c.start), map[int]bool{}, map[int]bool{}
	for len(ended) < len(plan.Moves) {
		k := rnd.IntN(len(plan.Moves))
		m := plan.Moves[k]
		i, to := c.guest(m), byte(c.host[m.To])
		switch {
		case ended[k] || slices.ContainsFunc(m.After, func(id int) bool { return !ended[id-1] }):
			continue
		case started[k]:
			at[i], ended[k] = to, true
			continue
		}
		started[k] = true
		free := c.s.Hosts[to].Free
		for j := range at {
			if c.start[j] == to {
				free = free.Add(c.demand[j])
			}
			if at[j] == to {
				free = free.Sub(c.demand[j])
			}
		}
		for other, o := range plan.Moves {
			if !started[other] || ended[other] {
				continue
			}
			if c.host[o.To] == int(to) {
				free = free.Sub(c.demand[c.guest(o)])
			}
			if other != k && o.Group != "" && o.Group == m.Group {
				t.Fatalf("%v and %v are of one group, and move at once: %+v", o, m, plan.Moves)
			}
		}
		if !(ft.Resources{}).Fits(free) {
			t.Fatalf("move %d (%v) starts without room (%+v), after %v of %+v", m.ID, m, free, ended, plan.Moves)
		}
		then := slices.Clone(at)
		then[i] = to
		for g := range c.s.Groups {
			if c.harm(string(then), g) > c.harm(string(at), g) {
				t.Fatalf("move %d (%v) makes group %d worse, after %v of %+v", m.ID, m, g, ended, plan.Moves)
			}
		}
	}
}

func checkGroupTruth(t *testing.T, s ft.Snapshot, what string) (moved bool) {
	t.Helper()
	return checkCrew(t, newCrew(s), planner.Options{Approach: ft.ApproachOptimal}, what)
}

func checkCrew(t *testing.T, c *crew, o planner.Options, what string) (moved bool) {
	t.Helper()
	s := c.s
	plan, err := planner.Plan(s, o)
	if err != nil {
		t.Fatal(what, err)
	}
	left, moves := c.truth()
	if end := c.carried(t, plan); c.wrong(end) != left {
		t.Errorf("%s: the plan leaves %d with %d moves, the truth is %d with %d\n%+v\n%+v\n%+v\n%v", what, c.wrong(end), len(plan.Moves), left, moves, s.Hosts, s.Pairs, s.Groups, plan.Moves)
	}
	for seed := range uint64(5) {
		c.walk(t, plan, rand.New(rand.NewPCG(seed, 1)))
	}
	again, err := planner.Plan(planner.Apply(s, plan), o)
	if err != nil {
		t.Fatal(what, err)
	}
	if len(again.Moves) > 0 {
		t.Errorf("%s: the plan of the result is not empty: %v\nafter %v", what, again.Moves, plan.Moves)
	}
	return moves > 0
}

// No plan for a small cluster leaves a group that some order of moves could repair.
func TestTruthOfGroups(t *testing.T) {
	tier.Check(t)
	eachSeed(t, 200, 80, func(seed uint64) (moved bool) {
		rnd := rand.New(rand.NewPCG(seed, 9))
		s := tiny(rnd)
		s.Pairs = s.Pairs[:min(len(s.Pairs), rnd.IntN(4))]
		for i := range s.Hosts {
			s.Hosts[i].Free.MemoryMiB += rnd.Int64N(5)
			s.Hosts[i].Free.CPU += 2
		}
		if keys := int(seed % 4); keys > 1 { // two or three kinds of fault domains that cross each other
			s = wired(rnd, s)
			s.Policy.Keys = []string{"power", "switch"}[:keys-1]
		}
		s = withGroupsOf(rnd, s, [][]int{{3}, {5}, {3, 3}}[seed%3]...)
		return checkGroupTruth(t, s, fmt.Sprint("seed ", seed))
	})
}

// A drain leaves no member of a group and no secondary on its hosts that some order of moves could take away, whether one,
// two or three kinds of fault domains count.
func TestTruthOfDrainedGroups(t *testing.T) {
	eachSeed(t, 200, 80, func(seed uint64) (moved bool) {
		rnd := rand.New(rand.NewPCG(seed, 12))
		s := wired(rnd, tiny(rnd))
		s.Policy.Keys = []string{"power", "switch"}[:seed%3]
		s.Pairs = s.Pairs[:min(len(s.Pairs), rnd.IntN(4))]
		for i := range s.Hosts {
			s.Hosts[i].Free.MemoryMiB += rnd.Int64N(5)
			s.Hosts[i].Free.CPU += 2
			s.Hosts[i].Draining = i == 0
		}
		s = withGroupsOf(rnd, s, [][]int{{3}, {5}, {3, 3}}[seed/3%3]...)
		c := newCrew(s)
		c.drains = true
		for i := range s.Pairs { // others that are badly placed stay
			c.fixed[i] = c.fixed[i] || !c.separate(i, c.start[i]) && c.start[i] != 0
		}
		return checkCrew(t, c, planner.Options{Approach: ft.ApproachOptimal, DrainOnly: true}, fmt.Sprint("seed ", seed))
	})
}

// A secondary that is also a member of a group moves for its pair, whichever groups are to be repaired, but not
// if the pair is pinned.
func TestASecondaryInAGroupMovesForItsPair(t *testing.T) {
	size := ft.Resources{CPU: 1, MemoryMiB: 1, DiskGiB: 1, NICMbps: 1}
	capacity := ft.Resources{CPU: 9, MemoryMiB: 9, DiskGiB: 9, NICMbps: 9}
	s := ft.Snapshot{Version: ft.SnapshotVersion, Policy: ft.DefaultPolicy()}
	for i, rack := range []string{"r1", "r1", "r2", "r3"} {
		s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID("abcd"[i : i+1]), Labels: ft.Labels{Rack: rack}, Capacity: capacity, Free: capacity})
	}
	instance := ft.Instance{Domain: "vm-s", Host: "b"}
	s.Pairs = []ft.Pair{{Name: "vm", Primary: &ft.Instance{Domain: "vm-p", Host: "a"}, Secondaries: []ft.Instance{instance}, Demand: size}}
	s.Groups = []ft.Group{{Name: "db", Keep: 1, Members: []ft.GroupMember{
		{Instance: instance, Demand: size, Pair: "vm"}, {Instance: ft.Instance{Domain: "x", Host: "d"}, Demand: size},
	}}}
	for _, pinned := range []bool{false, true} {
		for _, groups := range [][]string{nil, {}, {"db"}} {
			s.Pairs[0].Pinned = pinned
			plan, err := planner.Plan(s, planner.Options{Groups: groups})
			if err != nil {
				t.Fatal(err)
			}
			moved := len(plan.Moves) == 1 && plan.Moves[0].Pair == "vm" && plan.Moves[0].To == "c"
			if pinned && len(plan.Moves) > 0 || !pinned && !moved {
				t.Errorf("pinned %v, groups %q: got %+v", pinned, groups, plan.Moves)
			}
		}
	}
}
