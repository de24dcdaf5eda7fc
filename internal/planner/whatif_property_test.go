package planner_test

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/planner"

	"pgregory.net/rapid"
)

// byName indexes the hosts and pairs of a snapshot by name, and decides without code of the planner what may
// be where.
type byName struct {
	s     ft.Snapshot
	hosts map[ft.HostID]*ft.Host
	pairs map[string]*ft.Pair
}

func named(s ft.Snapshot) byName {
	n := byName{s, map[ft.HostID]*ft.Host{}, map[string]*ft.Pair{}}
	for i := range s.Hosts {
		n.hosts[s.Hosts[i].Name] = &s.Hosts[i]
	}
	for i := range s.Pairs {
		n.pairs[s.Pairs[i].Name] = &s.Pairs[i]
	}
	return n
}

// at returns the fault domain of a host. A host without a label has its own.
func (n byName) at(host ft.HostID, level ft.Level) ft.Domain {
	if d := n.hosts[host].Domain(level); d != "" {
		return d
	}
	return "?" + ft.Domain(host)
}

// hidden reports whether a host lacks a label at a level, while others have theirs. Nobody can tell in which fault domain it is.
func (n byName) hidden(host ft.HostID, level ft.Level) bool {
	lacks, others := false, false
	for i, d := range ft.KnownDomains(n.s.Hosts, max(level, ft.LevelHost)) {
		lacks = lacks || n.s.Hosts[i].Name == host && d == ""
		others = others || d != ""
	}
	return lacks && others
}

// others counts the instances of a rule's other members in the fault domain of a host.
func (n byName) others(r ft.Rule, pair string, host ft.HostID) int {
	level := max(r.Level, ft.LevelHost)
	d, count := n.at(host, level), 0
	for _, m := range r.Members {
		q := n.pairs[m]
		own := m == pair // its own primary counts too, unless the rule asks for what its separation forbids
		if own && r.Type == ft.RuleAffinity && level <= q.Level(n.s.Policy) {
			continue
		}
		if !own && len(q.Secondaries) > 0 && n.at(q.FirstSecondary().Host, level) == d {
			count++
		}
		if r.Scope == ft.ScopeBoth && q.Primary != nil && n.at(q.Primary.Host, level) == d {
			count++
		}
	}
	return count
}

// mayMove reports whether a pair's secondary may move to a host now.
func (n byName) mayMove(p *ft.Pair, host ft.HostID) bool {
	to, level := n.hosts[host], p.Level(n.s.Policy)
	if p.Primary == nil || host == p.FirstSecondary().Host || !to.Open() || !p.Demand.Fits(to.Free) {
		return false
	}
	if !separate(to, n.hosts[p.Primary.Host], level) {
		return false
	}
	for _, r := range n.s.Rules {
		member := false
		for _, m := range r.Members {
			member = member || m == p.Name
		}
		if !member || r.Scope == ft.ScopePrimary {
			continue
		}
		if len(r.Members) > 1 && n.hidden(host, r.Level) && !n.hidden(p.FirstSecondary().Host, r.Level) {
			return false
		}
		now, then := n.others(r, p.Name, p.FirstSecondary().Host), n.others(r, p.Name, host)
		// Joining or leaving its own primary must not make up for the effect on other members.
		level := max(r.Level, ft.LevelHost)
		prim, here, there := n.at(p.Primary.Host, level), n.at(p.FirstSecondary().Host, level), n.at(host, level)
		switch {
		case r.Scope != ft.ScopeBoth || here == there:
		case r.Type == ft.RuleAntiAffinity && here == prim:
			now--
		case r.Type == ft.RuleAffinity && there == prim && level > p.Level(n.s.Policy):
			then--
		}
		if r.Type == ft.RuleAntiAffinity && then > now || r.Type == ft.RuleAffinity && then < now {
			return false
		}
	}
	return true
}

// Explain's verdict on a host agrees with a direct check of that move. Each exclusion has a text, the ranks
// start at 1, and the moves are those of the plan.
func TestExplainAgreesWithTheMoves(t *testing.T) {
	took, refused := 0, map[ft.Exclusion]int{}
	rapid.Check(t, func(t *rapid.T) {
		s := clusters(t)
		n := named(s)
		o := planner.Options{Approach: rapid.SampledFrom([]ft.Approach{ft.ApproachAuto, ft.ApproachMove, ft.ApproachSwap, ft.ApproachOptimal}).Draw(t, "approach")}
		plan, err := planner.Plan(s, o)
		if err != nil {
			t.Fatal(err)
		}
		for name, p := range n.pairs {
			e, err := planner.Explain(s, name, o)
			if err != nil {
				t.Fatal(err)
			}
			if len(e.Hosts) != len(s.Hosts) {
				t.Fatalf("%s: %d of %d hosts", name, len(e.Hosts), len(s.Hosts))
			}
			for i, c := range e.Hosts {
				ok := c.Excluded == ft.ExcludedNot
				if ok && c.Rank != i+1 || !ok && (c.Rank != 0 || c.Why == "") {
					t.Errorf("%s: host %d: %+v", name, i, c)
				}
				if len(p.Secondaries) > 0 && ok != n.mayMove(p, c.Host) {
					t.Errorf("%s to %s: explain says %v %q, the move itself %v", name, c.Host, c.Excluded, c.Why, !ok)
				}
				if ok {
					took++
				} else {
					refused[c.Excluded]++
				}
			}
			checkOutcome(t, e, plan)
		}
	})
	for _, e := range []ft.Exclusion{
		ft.ExcludedHere, ft.ExcludedDown, ft.ExcludedCordoned, ft.ExcludedDraining,
		ft.ExcludedUnlabelled, ft.ExcludedUnknown, ft.ExcludedPrimary, ft.ExcludedDomain, ft.ExcludedCapacity, ft.ExcludedRule,
	} {
		if refused[e] == 0 {
			t.Errorf("no host was excluded for %v: the test shows nothing of it", e)
		}
	}
	if took == 0 {
		t.Error("no host could take anything")
	}
}

func checkOutcome(t *rapid.T, e planner.Explanation, plan ft.Plan) {
	moves := 0
	for _, m := range plan.Moves {
		if m.Pair == e.Pair {
			moves++
		}
	}
	var problem bool
	for _, u := range plan.Unresolved {
		problem = problem || u.Pair == e.Pair
	}
	want := planner.OutcomeFine
	if moves > 0 {
		want = planner.OutcomeMoves
	} else if problem {
		want = planner.OutcomeStuck
	}
	if len(e.Moves) != moves || e.Outcome != want || (e.Problem != nil) != problem || e.Now == "" {
		t.Errorf("%s: %v with %d moves, want %v with %d: %+v", e.Pair, e.Outcome, len(e.Moves), want, moves, e)
	}
	for _, m := range e.Moves {
		if m.WhyThere == "" || len(m.WaitsFor) != len(m.After) || len(m.Before) < len(m.After) {
			t.Errorf("%s: move %+v", e.Pair, m)
		}
	}
}

// assignment is the problem that a drill solves: pairs that need a new secondary, and the free resources of the
// hosts.
type assignment struct {
	n    byName
	down map[ft.HostID]bool
	runs map[string]ft.HostID // per pair: the host where it keeps running
	free map[ft.HostID]ft.Resources
}

func (x *assignment) may(pair string, host ft.HostID) bool {
	p, h := x.n.pairs[pair], x.n.hosts[host]
	level := p.Level(x.n.s.Policy)
	return !x.down[host] && h.Open() && separate(h, x.n.hosts[x.runs[pair]], level) && p.Demand.Fits(x.free[host])
}

// most tries every combination and returns how many of the pairs can get a secondary at the same time.
func (x *assignment) most(pairs []string) int {
	if len(pairs) == 0 {
		return 0
	}
	best := x.most(pairs[1:])
	for h := range x.n.hosts {
		if best == len(pairs) || !x.may(pairs[0], h) {
			continue
		}
		need := x.n.pairs[pairs[0]].Demand
		x.free[h] = x.free[h].Sub(need)
		best = max(best, 1+x.most(pairs[1:]))
		x.free[h] = x.free[h].Add(need)
	}
	return best
}

// A drill counts the instances on the failed hosts correctly, and a COLO secondary that takes over frees its cache. Each new
// secondary fits on its host and is in another fault domain. No other choice gives more pairs a secondary. With the capacity
// that is reported as missing, every pair that more capacity can help gets a secondary.
func TestDrillAgainstEveryAssignment(t *testing.T) {
	cases, short := 0, 0
	for seed := range uint64(4000) {
		rnd := rand.New(rand.NewPCG(seed, 3))
		s := tiny(rnd)
		for i := range s.Hosts {
			s.Hosts[i].Free = ft.Resources{CPU: rnd.Int64N(7), MemoryMiB: rnd.Int64N(9), DiskGiB: 9, NICMbps: 9}
			s.Hosts[i].Labels.Rack = fmt.Sprint("r", rnd.IntN(4))
		}
		for i := range s.Pairs {
			if rnd.IntN(8) == 0 {
				s.Pairs[i].Secondaries = nil
			}
			if d := &s.Pairs[i].Demand; rnd.IntN(3) == 0 {
				s.Pairs[i].Mechanism, s.Pairs[i].CacheMiB, *d = ft.MechanismCOLO, d.MemoryMiB, d.OfSecondary()
			}
		}
		victim := s.Hosts[rnd.IntN(len(s.Hosts))].Name
		r, err := planner.Drill(s, []string{string(victim)}, planner.DrillOptions{})
		if err != nil {
			t.Fatal(err)
		}
		x := assignment{named(s), map[ft.HostID]bool{victim: true}, map[string]ft.HostID{}, map[ft.HostID]ft.Resources{}}
		for name, h := range x.n.hosts {
			x.free[name] = h.Free
		}
		var survivors []string
		for _, p := range s.Pairs {
			a, b := p.Primary.Host != victim, len(p.Secondaries) > 0 && p.FirstSecondary().Host != victim
			hurt := !a || len(p.Secondaries) > 0 && !b
			switch {
			case hurt && a:
				x.runs[p.Name] = p.Primary.Host
			case hurt && b:
				h := p.FirstSecondary().Host
				x.runs[p.Name] = h
				x.free[h] = x.free[h].Add(ft.Resources{MemoryMiB: p.CacheMiB})
			}
			if hurt && (a || b) {
				survivors = append(survivors, p.Name)
			}
		}
		best := x.most(survivors)
		assigned := 0
		for _, p := range r.Pairs {
			if p.RunsOn != x.runs[p.Pair] {
				t.Fatalf("seed %d: %+v, want that it runs on %q", seed, p, x.runs[p.Pair])
			}
			if p.NewSecondary == "" {
				continue
			}
			if !x.may(p.Pair, p.NewSecondary) {
				t.Fatalf("seed %d: %+v: it may not stand there", seed, p)
			}
			x.free[p.NewSecondary] = x.free[p.NewSecondary].Sub(x.n.pairs[p.Pair].Demand)
			assigned++
		}
		if assigned != r.Summary.ProtectedAgain || len(survivors)-assigned != r.Summary.NotProtected {
			t.Fatalf("seed %d: %d of %d assigned, summary %+v", seed, assigned, len(survivors), r.Summary)
		}
		if len(survivors) > 1 {
			cases++
			if assigned < best {
				t.Errorf("seed %d: %d are assigned, %d could be", seed, assigned, best)
			}
		}
		if len(r.MissingOn) == 0 {
			continue
		}
		short++
		for _, more := range r.MissingOn {
			h := x.n.hosts[more.Host]
			h.Free, h.Capacity = h.Free.Add(more.Capacity), h.Capacity.Add(more.Capacity)
		}
		then, err := planner.Drill(s, []string{string(victim)}, planner.DrillOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if then.MissingOn != nil {
			t.Errorf("seed %d: with %v more there is %v missing", seed, r.MissingOn, then.MissingOn)
		}
	}
	if cases < 1000 || short < 300 {
		t.Errorf("%d drills of several survivors, %d without room for all: the test shows little", cases, short)
	}
}

// unevenness is the measure used for levelling: the weighted square of the distance between a host's free
// share and that of the whole cluster, summed over open hosts and all resources.
func unevenness(s ft.Snapshot, free map[ft.HostID]ft.Resources) float64 {
	w := s.Policy.Weights
	weights := [4]float64{w.CPU, w.Memory, w.Disk, w.NIC}
	v := 0.0
	for r, weight := range weights {
		var whole, left float64
		for _, h := range s.Hosts {
			if h.Open() {
				whole, left = whole+float64(h.Capacity.At(r)), left+float64(h.Free.At(r))
			}
		}
		for _, h := range s.Hosts {
			if c := float64(h.Capacity.At(r)); c > 0 {
				u := left/whole - float64(free[h.Name].At(r))/c
				v += weight * weight * u * u
			}
		}
	}
	return v
}

// Place finds the best of all combinations of two hosts, or there is none.
func TestPlaceAgainstEveryPair(t *testing.T) {
	t.Run("replicated", func(t *testing.T) { placeAgainstEveryPair(t, false) })
	t.Run("colo", func(t *testing.T) { placeAgainstEveryPair(t, true) })
}

func placeAgainstEveryPair(t *testing.T, colo bool) {
	found, none := 0, 0
	for seed := range uint64(3000) {
		rnd := rand.New(rand.NewPCG(seed, 5))
		s := tiny(rnd)
		for i := range s.Hosts {
			s.Hosts[i].Free = ft.Resources{CPU: rnd.Int64N(30), MemoryMiB: rnd.Int64N(40), DiskGiB: rnd.Int64N(60), NICMbps: rnd.Int64N(60)}
			if rnd.IntN(6) == 0 {
				s.Hosts[i].Labels = ft.Labels{}
			}
		}
		demand := ft.Resources{CPU: 1 + rnd.Int64N(12), MemoryMiB: 1 + rnd.Int64N(16), DiskGiB: rnd.Int64N(20), NICMbps: 1}
		level := []ft.Level{ft.LevelRack, ft.LevelPod}[rnd.IntN(2)]
		p, err := planner.Place(s, demand, planner.PlaceOptions{Separation: level, Others: 2, COLO: colo})
		if err != nil {
			t.Fatal(err)
		}
		second := demand
		if colo {
			second.MemoryMiB *= 2
		}
		best := math.Inf(1)
		cost := func(a, b *ft.Host) float64 {
			if !separate(a, b, level) || !a.Open() || !b.Open() || !demand.Fits(a.Free) || !second.Fits(b.Free) {
				return math.Inf(1)
			}
			free := map[ft.HostID]ft.Resources{}
			for _, h := range s.Hosts {
				free[h.Name] = h.Free
			}
			free[a.Name], free[b.Name] = a.Free.Sub(demand), b.Free.Sub(second)
			return unevenness(s, free)
		}
		for i := range s.Hosts {
			for j := range s.Hosts {
				best = min(best, cost(&s.Hosts[i], &s.Hosts[j]))
			}
		}
		if len(p.Places) == 0 {
			if none++; !math.IsInf(best, 1) || p.Reason == "" || p.Remedy == "" {
				t.Fatalf("seed %d: no place, because %q, but there is one of %v", seed, p.Reason, best)
			}
			continue
		}
		found++
		n, last := named(s), 0.0
		for i, two := range append(p.Places, p.Others...) {
			got := cost(n.hosts[two.Primary], n.hosts[two.Secondary])
			if i == 0 && math.Abs(got-best) > 1e-9 || math.IsInf(got, 1) || got < last-1e-9 {
				t.Fatalf("seed %d: place %d %+v costs %v, after %v; the best is %v", seed, i, two, got, last, best)
			}
			last = got
		}
	}
	if found < 500 || none < 500 {
		t.Errorf("%d places and %d without: the test shows little", found, none)
	}
}

// For several copies, as many get a place as possible.
func TestPlaceAllThatFit(t *testing.T) {
	short := 0
	for seed := range uint64(2000) {
		rnd := rand.New(rand.NewPCG(seed, 6))
		s, slots := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}, make([]int, 2+rnd.IntN(3))
		for h := range len(slots) + rnd.IntN(3) {
			rack, n := h%len(slots), rnd.IntN(5)
			slots[rack] += n
			capacity := ft.Resources{CPU: int64(2*n + rnd.IntN(2)), MemoryMiB: 100, DiskGiB: 100, NICMbps: 100}
			s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID(fmt.Sprint("h", h)), Labels: ft.Labels{Rack: fmt.Sprint("r", rack)}, Free: capacity, Capacity: capacity.Add(ft.Resources{CPU: int64(rnd.IntN(9))})})
		}
		copies := 1 + rnd.IntN(8)
		p, err := planner.Place(s, ft.Resources{CPU: 2, MemoryMiB: 1}, planner.PlaceOptions{Copies: copies})
		if err != nil {
			t.Fatal(err)
		}
		most := mostPairs(slots)
		if want := min(copies, most); len(p.Places) != want || (want < copies) != (p.Remedy != "") {
			t.Fatalf("seed %d: %d of %d copies have a place, want %d; racks have room for %v halves; remedy %q", seed, len(p.Places), copies, want, slots, p.Remedy)
		}
		if most < copies {
			short++
		}
	}
	if short < 100 || short > 1900 {
		t.Errorf("in %d of 2000 clusters there is not room for all: the test shows little", short)
	}
}

// mostPairs tries all ways to put pairs into slots of different domains.
func mostPairs(slots []int) int {
	most := 0
	for a := range slots {
		for b := range a {
			if slots[a] > 0 && slots[b] > 0 {
				slots[a]--
				slots[b]--
				if n := 1 + mostPairs(slots); n > most {
					most = n
				}
				slots[a]++
				slots[b]++
				if most == sum(slots)/2 {
					return most
				}
			}
		}
	}
	return most
}

func sum(all []int) int {
	n := 0
	for _, v := range all {
		n += v
	}
	return n
}

// The order of the input does not change any answer, and no function changes its input.
func TestWhatIfOrderOfInput(t *testing.T) {
	tier.Check(t)
	rapid.Check(t, func(t *rapid.T) {
		s := clusters(t)
		other := s
		other.Hosts = rapid.Permutation(s.Hosts).Draw(t, "hosts")
		other.Pairs = rapid.Permutation(s.Pairs).Draw(t, "pairs")
		other.Rules = rapid.Permutation(s.Rules).Draw(t, "rules")
		for i, r := range other.Rules {
			other.Rules[i].Members = rapid.Permutation(r.Members).Draw(t, "members")
		}
		answers := func(s ft.Snapshot) string {
			e, err1 := planner.Explain(s, "vm-0", planner.Options{})
			v, err2 := planner.DrillAll(s, ft.LevelUnset, planner.DrillOptions{})
			d, err3 := planner.Drill(s, []string{"h0", "h1"}, planner.DrillOptions{})
			p, err4 := planner.Place(s, ft.Resources{CPU: 1, MemoryMiB: 2}, planner.PlaceOptions{Copies: 3, Others: 2})
			b, err := json.MarshalIndent([]any{e, v, d, p}, "", " ")
			if err1 != nil || err2 != nil || err3 != nil || err4 != nil || err != nil {
				t.Fatal(err1, err2, err3, err4, err)
			}
			return string(b)
		}
		before := fmt.Sprintf("%+v", s)
		a, b := answers(s), answers(other)
		if a != b {
			t.Errorf("another order of the input gives other answers:\n%s\n%s", a, b)
		}
		if again := answers(s); a != again || before != fmt.Sprintf("%+v", s) {
			t.Error("the second answer is another, or the input has changed")
		}
	})
}

// Each drill of a survey gives the same result as on its own: nothing is left over from the previous one.
func TestSurveyIsDrills(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := clusters(t)
		for i := 0; i < len(s.Pairs); i += 2 {
			p := &s.Pairs[i]
			p.Mechanism, p.CacheMiB = ft.MechanismCOLO, p.Demand.Ordinary()
		}
		v, err := planner.DrillAll(s, ft.LevelRack, planner.DrillOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range v.Drills {
			alone, err := planner.Drill(s, d.Domains, planner.DrillOptions{})
			if err != nil {
				t.Fatal(err)
			}
			if a, b := fmt.Sprintf("%+v", d), fmt.Sprintf("%+v", alone); a != b {
				t.Errorf("of all:\n%s\nalone:\n%s", a, b)
			}
		}
	})
}
