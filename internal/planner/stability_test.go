package planner_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// roomy makes a cluster with spare capacity, in which a tenth of the pairs must move.
func roomy(rnd *rand.Rand, hosts, pairs int) ft.Snapshot {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	whole := ft.Resources{CPU: 400, MemoryMiB: 800_000, DiskGiB: 8000, NICMbps: 40_000}
	for i := range hosts {
		s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID(fmt.Sprintf("h%02d", i)), Labels: rack(fmt.Sprint("r", i%6)), Capacity: whole, Free: whole})
	}
	for i := range pairs {
		n := 1 + rnd.Int64N(4)
		a := rnd.IntN(hosts)
		b := (a + 1 + rnd.IntN(hosts-1)) % hosts
		if bad := rnd.IntN(10) == 0; bad {
			b = (a + 6) % hosts
		} else if b%6 == a%6 {
			b = (b + 1) % hosts
		}
		p := ft.Pair{
			Name: fmt.Sprintf("vm%03d", i), Demand: ft.Resources{CPU: n, MemoryMiB: 2048 * n * (1 + rnd.Int64N(3)), DiskGiB: 10 * n, NICMbps: 100},
			Primary: &ft.Instance{Domain: fmt.Sprint("p", i), Host: s.Hosts[a].Name}, Secondaries: []ft.Instance{{Domain: fmt.Sprint("s", i), Host: s.Hosts[b].Name}},
		}
		for _, h := range []int{a, b} {
			s.Hosts[h].Free = s.Hosts[h].Free.Sub(p.Demand)
		}
		s.Pairs = append(s.Pairs, p)
	}
	return s
}

// nudged changes the free resources of some hosts by up to 1 %.
func nudged(rnd *rand.Rand, s ft.Snapshot) ft.Snapshot {
	s.Hosts = slices.Clone(s.Hosts)
	some := func(v int64) int64 { return rnd.Int64N(1+v/50) - v/100 }
	for range 1 + rnd.IntN(3) {
		f := &s.Hosts[rnd.IntN(len(s.Hosts))].Free
		*f = f.Add(ft.Resources{CPU: some(f.CPU), MemoryMiB: some(f.MemoryMiB), DiskGiB: some(f.DiskGiB), NICMbps: some(f.NICMbps)})
	}
	return s
}

// If free resources change by up to 1 % on a few hosts, the same pairs move and the same are left. Most
// destinations stay the same too: four of five on average, never less than a third, and nearly all if there
// are no guests outside pairs. Free resources of a host that accepts no guests have no effect at all.
func TestNudgedPlans(t *testing.T) {
	var kept, all [2]int // without and with other guests
	for seed := range uint64(32) {
		rnd := rand.New(rand.NewPCG(seed, 21))
		s := roomy(rnd, 30, 300)
		others := int(seed / 2 % 2)
		if others > 0 {
			crowd(rnd, s)
		}
		shut := rnd.IntN(len(s.Hosts))
		s.Hosts[shut].Cordoned = true
		o := planner.Options{Approach: []ft.Approach{ft.ApproachOptimal, ft.ApproachAuto}[seed%2]}
		before, other := planned(t, s, o), nudged(rnd, s)
		after := planned(t, other, o)
		if a, b := movers(before), movers(after); !slices.Equal(a, b) || len(a) < 10 || len(before.Unresolved)+len(after.Unresolved) > 0 {
			t.Errorf("seed %d: %v move, after a nudge %v; left %v %v", seed, a, b, before.Unresolved, after.Unresolved)
		}
		same := staying(before, after)
		kept[others], all[others] = kept[others]+same, all[others]+len(before.Moves)
		if 3*same < len(before.Moves) {
			t.Errorf("seed %d: only %d of %d destinations stay", seed, same, len(before.Moves))
		}
		s.Hosts[shut].Free.CPU /= 2
		if o.Approach == ft.ApproachOptimal && !slices.Equal(destinations(before), destinations(planned(t, s, o))) {
			t.Errorf("seed %d: what is free on a cordoned host changes the plan", seed)
		}
	}
	if 50*kept[0] < 49*all[0] || 5*kept[1] < 4*all[1] {
		t.Errorf("only %d of %d destinations stay", kept, all)
	}
	t.Logf("%d of %d destinations stay, without and with other guests", kept, all)
}

// crowd adds other guests to the hosts, which use up to a tenth of each.
func crowd(rnd *rand.Rand, s ft.Snapshot) {
	for i := range s.Hosts {
		h, per := &s.Hosts[i], 1+rnd.Int64N(100)
		h.Free = h.Free.Sub(ft.Resources{
			CPU: h.Capacity.CPU * per / 1000, MemoryMiB: h.Capacity.MemoryMiB * per / 1000,
			DiskGiB: h.Capacity.DiskGiB * per / 1000, NICMbps: h.Capacity.NICMbps * per / 1000,
		}).Clamp(h.Capacity)
	}
}

// At the point where auto switches from keeping the load to levelling it, the plan hardly changes either.
func TestGoalsMeet(t *testing.T) {
	auto := planner.Options{Approach: ft.ApproachAuto}
	kept, all := 0, 0
	for seed := range uint64(8) {
		at := func(others int64) ft.Snapshot { // each host has that many MiB more than the one before
			s := roomy(rand.New(rand.NewPCG(seed, 23)), 30, 300)
			for i := range s.Hosts {
				f := &s.Hosts[i].Free
				f.MemoryMiB, f.CPU = max(0, f.MemoryMiB-others*int64(i)), max(0, f.CPU-others*int64(i)/2000)
			}
			return s
		}
		keeps := func(s ft.Snapshot) bool { return strings.Contains(planned(t, s, auto).Reason, "load-keeping") }
		below, above := int64(0), int64(30_000)
		for above-below > 1 {
			if mid := (below + above) / 2; keeps(at(mid)) {
				below = mid
			} else {
				above = mid
			}
		}
		before, after := planned(t, at(below), auto), planned(t, at(above), auto)
		if before.Reason == after.Reason {
			t.Fatalf("seed %d: on both sides %s", seed, before.Reason)
		}
		kept, all = kept+staying(before, after), all+len(before.Moves)
	}
	if 10*kept < 9*all {
		t.Errorf("%d of %d destinations stay", kept, all)
	}
	t.Logf("%d of %d destinations stay", kept, all)
}

// No other host is better for a moved secondary than its destination by more than a trifle. If plans followed
// smaller gains, they would change with every change in free resources.
func TestDestinationsAreGood(t *testing.T) {
	trifles := 0
	for seed := range uint64(12) {
		rnd := rand.New(rand.NewPCG(seed, 22))
		s := roomy(rnd, 30, 300)
		crowd(rnd, s)
		plan := planned(t, s, planner.Options{Approach: ft.ApproachOptimal})
		n := named(planner.Apply(s, plan))
		free := map[ft.HostID]ft.Resources{}
		for id, h := range n.hosts {
			free[id] = h.Free
		}
		now := unevenness(s, free)
		for _, m := range plan.Moves {
			need := n.pairs[m.Pair].Demand
			for to, h := range n.hosts {
				if to == m.To || !need.Fits(h.Free) || h.Labels.Rack == n.hosts[n.pairs[m.Pair].Primary.Host].Labels.Rack {
					continue
				}
				free[m.To], free[to] = n.hosts[m.To].Free.Add(need), h.Free.Sub(need)
				gain := now - unevenness(s, free)
				free[m.To], free[to] = n.hosts[m.To].Free, h.Free
				if gain > 1e-9 {
					trifles++
				}
				if most := trifle(s.Policy.Weights, need, h.Capacity); gain > most+1e-9 {
					t.Errorf("seed %d: %s goes to %s, and %s would be better by %v, more than %v", seed, m.Pair, m.To, to, gain, most)
				}
			}
		}
	}
	if trifles == 0 {
		t.Error("no destination was kept")
	}
}

// trifle returns the gain below which a plan keeps a destination.
func trifle(w ft.Weights, need, whole ft.Resources) float64 {
	v := 0.0
	for r, weight := range []float64{w.CPU, w.Memory, w.Disk, w.NIC} {
		x := float64(need.At(r)) / float64(whole.At(r))
		v += weight * weight * x * min(x, 1.0/32)
	}
	return v
}

func planned(t failer, s ft.Snapshot, o planner.Options) ft.Plan {
	t.Helper()
	plan, err := planner.Plan(s, o)
	if err != nil {
		t.Fatalf("%v", err)
	}
	return plan
}

func movers(plan ft.Plan) []string {
	out := []string{}
	for _, m := range plan.Moves {
		out = append(out, m.Pair)
	}
	slices.Sort(out)
	return out
}

func destinations(plan ft.Plan) []string {
	out := []string{}
	for _, m := range plan.Moves {
		out = append(out, m.Pair+" to "+string(m.To))
	}
	slices.Sort(out)
	return out
}

// staying counts the moves of a plan that have the same destination in another plan.
func staying(plan, other ft.Plan) int {
	n, there := 0, destinations(other)
	for _, to := range destinations(plan) {
		if slices.Contains(there, to) {
			n++
		}
	}
	return n
}

// If a plan is cut short, the next plan needs no more moves than were left, and leaves no more problems than
// the first would have. Planning again after that gives an empty plan.
func TestPlansCutShort(t *testing.T) {
	tier.Check(t)
	cut := 0
	for seed := range uint64(1500 * *moreTruth) {
		rnd := rand.New(rand.NewPCG(seed, 31))
		s := ruled(rnd)
		if seed%2 == 0 {
			f := &families[rnd.IntN(len(families))]
			s = f.make(rnd, seed%6 == 0)
		}
		o := planner.Options{Approach: ft.ApproachOptimal, RepairRules: rnd.IntN(2) == 0}
		if rnd.IntN(3) == 0 {
			o.Drain = []string{string(s.Hosts[rnd.IntN(len(s.Hosts))].Name)}
		}
		plan := planned(t, s, o)
		part := plan
		part.Moves = nil
		done := map[int]bool{}
		for _, m := range plan.Moves {
			if rnd.IntN(2) == 0 && !slices.ContainsFunc(m.After, func(id int) bool { return !done[id] }) {
				done[m.ID] = true
				part.Moves = append(part.Moves, m)
			}
		}
		if len(part.Moves) == 0 || len(part.Moves) == len(plan.Moves) {
			continue
		}
		cut++
		midway := planner.Apply(s, part)
		rest := planned(t, midway, o)
		r := read(t, s, o)
		if better(r.measures(r.end(part)), r.measures(r.end(plan))) {
			continue // the rule is better kept midway than after the whole plan, and stays so
		}
		want, got := r.countWrong(r.end(plan)), r.countWrong(read(t, midway, o).end(rest))
		if got.compare(want) > 0 || got == want && len(rest.Moves) > len(plan.Moves)-len(part.Moves) {
			t.Fatalf("seed %d: %+v left by %d moves; cut short after %v, %+v left by %d more: %v then %v", seed, want, len(plan.Moves), part.Moves, got, len(rest.Moves), plan.Moves, rest.Moves)
		}
		checkEveryOrder(t, midway, o, rest)
		if again := planned(t, planner.Apply(midway, rest), o); len(again.Moves) > 0 {
			t.Fatalf("seed %d: %v after %v and %v", seed, again.Moves, part.Moves, rest.Moves)
		}
	}
	if cut < 80 {
		t.Errorf("only %d plans were cut short", cut)
	}
}

func better(a, b []int) bool {
	for i := range a {
		if a[i] < b[i] {
			return true
		}
	}
	return false
}
