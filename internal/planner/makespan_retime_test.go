package planner

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// timing computes the same durations as the timetable. retime returns plans that are valid one move after
// another, have the same number of moves and take no longer; some take less.
func TestRetime(t *testing.T) {
	tier.Check(t)
	plans, better, underRules := 0, 0, 0
	for seed := range uint64(3000) {
		rnd := rand.New(rand.NewPCG(seed, 9))
		s := nearlyFull(rnd)
		for i := range seed % 3 { // some pairs have affinity or anti-affinity rules
			r := ft.Rule{
				Name: fmt.Sprint("rule", i), Type: []ft.RuleType{ft.RuleAffinity, ft.RuleAntiAffinity}[rnd.IntN(2)],
				Scope: ft.ScopeSecondary, Level: []ft.Level{ft.LevelHost, ft.LevelRack}[rnd.IntN(2)], Members: []string{s.Pairs[0].Name},
			}
			for _, p := range s.Pairs[1:] {
				if rnd.IntN(2) == 0 {
					r.Members = append(r.Members, p.Name)
				}
			}
			s.Rules = append(s.Rules, r)
		}
		for i := range s.Hosts {
			s.Hosts[i].Free = s.Hosts[i].Free.Add(ft.Resources{CPU: 4, MemoryMiB: 4, DiskGiB: 4, NICMbps: 4})
		}
		three := 3
		if seed%2 == 0 {
			s.Policy.Limits.DomainIn = &three
		}
		w := newWorld(fdmatrix.Build(s), Options{Approach: ft.ApproachOptimal})
		moves, ok := w.exact(levelLoad) // which ignores time
		if !ok || len(moves) < 2 {
			continue
		}
		plans++
		x, seq := newTiming(w, moves)
		was := carriedOut(w.table, hopsOf(moves))
		if takes, _, ok := x.evaluate(seq); ok && takes != was {
			t.Fatalf("seed %d: %d moves take %d, not %d", seed, len(moves), takes, was)
		}
		least, soonest, _ := x.findDeps(seq)
		if takes, ends := x.simulate(seq); least > takes || soonest > ends {
			t.Fatalf("seed %d: without limits %v takes %d, its ends are %d; with them %d and %d", seed, moves, least, soonest, takes, ends)
		}
		out := w.retime(moves, retimeWork, 0)
		if len(out) != len(moves) || w.span(out) > was {
			t.Fatalf("seed %d: %v take more than %v", seed, out, moves)
		}
		if w.span(out) < was {
			better++
			if slices.ContainsFunc(moves, func(m step) bool { return len(w.rules.rulesOf[m.pair]) > 0 }) {
				underRules++
			}
		}
		for _, m := range out {
			if !w.mayGo(int(m.pair), int(m.to)) || w.secondaryHost[m.pair] != int(m.from) {
				t.Fatalf("seed %d: %v is not right", seed, m)
			}
			w.put(int(m.pair), int(m.to))
		}
		left := len(w.pairsToMove())
		w.takeBack(out)
		for _, m := range moves {
			w.put(int(m.pair), int(m.to))
		}
		if was := len(w.pairsToMove()); left > was {
			t.Fatalf("seed %d: %d left, not %d", seed, left, was)
		}
	}
	if plans < 50 || better < 5 || underRules < 5 {
		t.Errorf("only %d plans, %d of them made shorter, %d with rules", plans, better, underRules)
	}
}

// If there is only one plan, it is retimed as many times as a pool of several would be, each time
// differently, and the fastest result wins.
func TestQuickestOfOne(t *testing.T) {
	w := newWorld(fdmatrix.Build(cluster(12, 3, 0.02, false, 3)), Options{})
	s := newSearch(newModel(w), 1, 0)
	s.limit = 1 << 60
	s.solve(variants[0])
	var takes []int
	for i := range uint64(poolSize) {
		takes = append(takes, w.span(w.retime(s.moves, retimeWork/poolSize, i)))
	}
	out := w.quickest([]outcome{{moves: s.moves}})
	if got := w.span(out); got != slices.Min(takes) || takes[0] == takes[1] {
		t.Errorf("the quickest takes %d, each by itself %d", got, takes)
	}
}

// Moves wait for each other in a chain although a second host has free capacity. Examining a few dozen moves is enough to find
// that the chain can be split there, even among many full hosts. This also holds if one long move takes almost as long as the
// chain.
func TestRetimeSplitsAChain(t *testing.T) {
	for _, c := range []struct{ chain, long, most, want int }{
		{chain: 8, most: 60 * 8, want: 4},
		{chain: 65, long: 64, most: retimeWork, want: 64},
	} {
		s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
		const hosts = 100
		name := func(i int) ft.HostID { return ft.HostID(fmt.Sprintf("h%02d", i)) }
		need := func(n int) ft.Resources {
			return ft.Resources{CPU: 1, MemoryMiB: 1024 * int64(n), DiskGiB: 1, NICMbps: 1}
		}
		for i := range hosts {
			h := ft.Host{Name: name(i), Labels: ft.Labels{Rack: fmt.Sprint("r", i%2)}, Capacity: need(100)}
			if i == 0 || i == c.chain+2 {
				h.Free = need(1)
			}
			s.Hosts = append(s.Hosts, h)
		}
		var moves []step
		add := func(size, from, to int) { // from a host in its primary's rack to one in the other rack
			p := len(s.Pairs)
			vm := fmt.Sprintf("vm%02d", p)
			s.Pairs = append(s.Pairs, ft.Pair{
				Name: vm, Demand: need(size),
				Primary: &ft.Instance{Domain: vm + "p", Host: name(hosts - 2 + from%2)}, Secondaries: []ft.Instance{{Domain: vm + "s", Host: name(from)}},
			})
			moves = append(moves, step{pair: int32(p), from: int32(from), to: int32(to)})
		}
		for i := range c.chain {
			add(1, i+1, i)
		}
		if c.long > 0 {
			add(c.long, c.chain+4, c.chain+5)
			s.Hosts[c.chain+5].Free = need(c.long)
		}
		w := newWorld(fdmatrix.Build(s), Options{})
		out := w.retime(moves, c.most, 0)
		if was, now := w.span(moves), w.span(out); was != c.chain*1024 || now > c.want*1024 {
			t.Errorf("a chain of %d takes %d, and %d in two parts, want %d and %d", c.chain, was, now, c.chain*1024, c.want*1024)
		}
	}
}

// If a change of a plan takes the capacity that another move needs, that move goes to another host or waits until capacity is
// free. If it would wait forever, the change is rejected.
func TestRetimeRepairsAChangedPlan(t *testing.T) {
	// b0 and b2 each have capacity for one secondary. v, x and z must stay out of rack a, and y out of rack b.
	need := ft.Resources{CPU: 1, MemoryMiB: 1024, DiskGiB: 1, NICMbps: 1}
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	for _, h := range []struct {
		name, rack string
		capacity   int64
	}{{"a0", "a", 0}, {"a1", "a", 0}, {"b0", "b", 1}, {"b1", "b", 0}, {"b2", "b", 1}} {
		s.Hosts = append(s.Hosts, ft.Host{
			Name: ft.HostID(h.name), Labels: ft.Labels{Rack: h.rack}, Capacity: ft.Resources{CPU: 9, MemoryMiB: 9216, DiskGiB: 9, NICMbps: 9},
			Free: ft.Resources{CPU: h.capacity, MemoryMiB: 1024 * h.capacity, DiskGiB: h.capacity, NICMbps: h.capacity},
		})
	}
	for _, p := range [][3]string{{"v", "a1", "b2"}, {"x", "a1", "a0"}, {"y", "b0", "b1"}, {"z", "a1", "b1"}} {
		s.Pairs = append(s.Pairs, ft.Pair{
			Name: p[0], Demand: need,
			Primary: &ft.Instance{Domain: p[0] + "p", Host: ft.HostID(p[1])}, Secondaries: []ft.Instance{{Domain: p[0] + "s", Host: ft.HostID(p[2])}},
		})
	}
	w := newWorld(fdmatrix.Build(s), Options{})
	const a0, b0, b1, b2, v, x, y, z = 0, 2, 3, 4, 0, 1, 2, 3
	for _, c := range []struct {
		name string
		plan []step
		away int
		full int32      // another host without free capacity
		want [][2]int32 // pair, to; nil: none
	}{
		{"as it is", []step{{pair: x, to: b0}, {pair: y, to: a0}}, -1, b1, [][2]int32{{x, b0}, {y, a0}}},
		{"the first goes elsewhere", []step{{pair: x, to: b0}, {pair: y, to: a0}}, 0, b1, [][2]int32{{x, b2}, {y, a0}}},
		{"y waits for x", []step{{pair: y, to: a0}, {pair: x, to: b0}}, -1, b1, [][2]int32{{x, b0}, {y, a0}}},
		{"x takes the room of z, which goes elsewhere", []step{{pair: x, to: b0}, {pair: z, to: b2}}, 0, b1, [][2]int32{{x, b2}, {z, b0}}},
		{"z has no room where x went", []step{{pair: x, to: b0}, {pair: z, to: b0}}, -1, b1, [][2]int32{{x, b0}, {z, b2}}},
		{"v waits for y, and y for x", []step{{pair: v, to: b1}, {pair: y, to: a0}, {pair: x, to: b2}}, -1, b0, [][2]int32{{x, b2}, {y, a0}, {v, b1}}},
		{"y would wait for ever", []step{{pair: y, to: a0}, {pair: z, to: b0}}, -1, b1, nil},
		{"y waits, and is to move again", []step{{pair: y, to: a0}, {pair: y, to: b0}, {pair: x, to: b2}}, -1, b1, nil},
		{"y has no other host", []step{{pair: x, to: b0}, {pair: y, to: a0}}, 1, b1, nil},
	} {
		for i := range c.plan {
			c.plan[i].from = int32(w.secondaryHost[c.plan[i].pair])
		}
		r := newRetimer(w, c.plan)
		r.initialFree[c.full] = amounts{}
		r.chance, r.proposal = 1, r.current
		var got [][2]int32
		if r.repair(c.away) {
			for _, m := range r.proposal {
				got = append(got, [2]int32{int32(r.pairs[m.mover]), m.to})
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v becomes %v, want %v", c.name, c.plan, got, c.want)
		}
	}
}
