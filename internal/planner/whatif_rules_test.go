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

// requested returns a random cluster, with rules or from a family, and random options.
func requested(rnd *rand.Rand) (ft.Snapshot, planner.Options) {
	s := ruled(rnd)
	if rnd.IntN(2) == 0 {
		s = families[rnd.IntN(len(families))].make(rnd, true)
	}
	o := planner.Options{Approach: []ft.Approach{ft.ApproachOptimal, ft.ApproachAuto}[rnd.IntN(2)], RepairRules: rnd.IntN(2) == 0}
	if rnd.IntN(2) == 0 {
		o.Drain = []string{string(s.Hosts[rnd.IntN(len(s.Hosts))].Name)}
	}
	return s, o
}

// If rules are to be repaired and hosts drained, Explain's verdict on a host agrees with the documented rules. Moving the
// secondary to a host that can take it is a valid plan on its own. No plan uses a host that Explain excludes, unless other
// moves free up capacity or solve the conflict with a rule.
func TestExplainWithRepairsAndDrains(t *testing.T) {
	tier.Check(t)
	took, refused, went := 0, 0, 0
	for seed := range uint64(800 * *moreTruth) {
		rnd := rand.New(rand.NewPCG(seed, 41))
		s, o := requested(rnd)
		r := read(t, s, o)
		plan := planned(t, s, o)
		free := r.free(r.sec)
		now := r.measures(r.sec)
		for p := range s.Pairs {
			pair := &s.Pairs[p]
			if len(pair.Secondaries) == 0 {
				continue
			}
			e, err := planner.Explain(s, pair.Name, o)
			if err != nil {
				t.Fatal(err)
			}
			right, sure := r.compliant(p, r.sec[p])
			leaves := sure && !right || r.s.Hosts[r.sec[p]].Draining // regardless of rules
			verdict := map[ft.HostID]ft.Exclusion{}
			for _, c := range e.Hosts {
				verdict[c.Host] = c.Excluded
				h := r.hosts[c.Host]
				then := slices.Clone(r.sec)
				then[p] = h
				yes, known := r.compliant(p, h)
				if pair.Conflict != "" {
					a, b := r.of[p][r.prim[p]], r.of[p][h]
					yes, known = a != b, a >= 0 && b >= 0
				}
				may := h != r.sec[p] && !r.unsure(p, r.sec[p], h) && r.s.Hosts[h].Open() && yes && known && pair.Demand.Fits(free[h]) &&
					!better(now, r.measures(then)) && (!o.RepairRules || leaves || !r.breaksAny(p, then))
				if may != (c.Excluded == ft.ExcludedNot) {
					t.Fatalf("seed %d: %s to %s: explain says %v %q, docs/formats.md %v\n%+v\n%+v\n%+v\n%+v", seed, pair.Name, c.Host, c.Excluded, c.Why, may, o, s.Hosts, s.Pairs, s.Rules)
				}
				if !may {
					refused++
					continue
				}
				took++
				if r.movable(p) {
					checkEveryOrder(t, s, planner.Options{Approach: o.Approach, Drain: o.Drain}, ft.Plan{Moves: []ft.Move{{
						ID: 1, Pair: pair.Name,
						From: pair.FirstSecondary().Host, To: c.Host,
					}}})
				}
			}
			for _, m := range plan.Moves {
				if m.Pair != pair.Name || m.Kind == ft.KindRelay {
					continue
				}
				went++
				switch x := verdict[m.To]; {
				case x == ft.ExcludedNot, x == ft.ExcludedRule && (o.RepairRules || len(m.After) > 0),
					x == ft.ExcludedCapacity && len(m.After) > 0:
				case x == ft.ExcludedHere && m.From != pair.FirstSecondary().Host: // it returns from an intermediate stop
				default:
					t.Fatalf("seed %d: %v goes where explain excludes it: %v", seed, m, x)
				}
			}
		}
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
	if took < 400 || refused < 500 || went < 200 {
		t.Errorf("%d hosts could take a secondary, %d not, %d moves: that shows little", took, refused, went)
	}
}

// A drill's numbers agree with a simple count of instances, also with rules, draining hosts, and hosts that were already down.
// No new secondary breaks an anti-affinity rule, or an affinity rule whose other members are all in one domain.
func TestDrillWithRules(t *testing.T) {
	assigned := 0
	for seed := range uint64(1500 * *moreTruth) {
		rnd := rand.New(rand.NewPCG(seed, 43))
		s, _ := requested(rnd)
		victim := s.Hosts[rnd.IntN(len(s.Hosts))].Name
		d, err := planner.Drill(s, []string{string(victim)}, planner.DrillOptions{BandwidthMiBs: 1})
		if err != nil {
			t.Fatal(err)
		}
		r := read(t, s, planner.Options{})
		up := func(h int) bool {
			return h >= 0 && r.s.Hosts[h].Name != victim && r.s.Hosts[h].State != ft.StateDead
		}
		want := planner.DrillSummary{Pairs: len(s.Pairs), ProtectedAgainS: d.Summary.ProtectedAgainS}
		struck := map[string]bool{}
		left := *r // what keeps running
		left.prim, left.sec = slices.Clone(r.prim), slices.Clone(r.sec)
		for p, pair := range s.Pairs {
			hit := func(h int) bool { return h >= 0 && r.s.Hosts[h].Name == victim }
			if !hit(r.prim[p]) && !hit(r.sec[p]) {
				want.Unharmed++
				continue
			}
			struck[pair.Name] = true
			left.sec[p] = -1
			switch {
			case pair.Conflict != "" || r.prim[p] < 0:
				want.Unclear++
				left.prim[p] = -1
			case up(r.prim[p]):
				want.LoseSecondary++
			case up(r.sec[p]):
				want.LosePrimary++
				left.prim[p] = r.sec[p]
			default:
				want.Lost++
				left.prim[p] = -1
				if r.sec[p] < 0 {
					want.LostUnprotected++
				}
			}
		}
		before := left.measures(left.sec)
		then := slices.Clone(left.sec)
		longest, all := 0.0, 0.0
		for _, line := range d.Pairs {
			if !struck[line.Pair] {
				t.Fatalf("seed %d: %+v loses nothing", seed, line)
			}
			p := r.pairs[line.Pair]
			if line.NewSecondary == "" {
				if line.RunsOn != "" {
					want.NotProtected++
				}
				continue
			}
			want.ProtectedAgain++
			assigned++
			then[p] = r.hosts[line.NewSecondary]
			s := float64(r.s.Pairs[p].Demand.MemoryMiB + 1024*r.s.Pairs[p].CopyGiB)
			longest, all = max(longest, s), all+s
		}
		if want != d.Summary || d.Summary.ProtectedAgainS < longest || d.Summary.ProtectedAgainS > all {
			t.Fatalf("seed %d: %+v, counted %+v; the longest copy takes %v s, all together %v s", seed, d.Summary, want, longest, all)
		}
		for i, n := range left.measures(then) {
			if rule := &left.rules[i/2]; rule.Type == ft.RuleAntiAffinity && n > before[i] {
				t.Fatalf("seed %d: rule %s: %d, before it %d: %v on %v", seed, rule.Name, n, before[i], d.Pairs, then)
			}
		}
		for k := range left.rules {
			rule, where := &left.rules[k], map[int]bool{}
			if rule.Type != ft.RuleAffinity || rule.Scope != ft.ScopeSecondary {
				continue
			}
			for _, p := range rule.members {
				if left.sec[p] >= 0 {
					where[rule.of[left.sec[p]]] = true
				}
			}
			for _, p := range rule.members {
				if then[p] != left.sec[p] && len(where) == 1 && !where[rule.of[then[p]]] {
					t.Fatalf("seed %d: the new secondary of %s is apart from the others of rule %s", seed, s.Pairs[p].Name, rule.Name)
				}
			}
		}
	}
	if assigned < 300 {
		t.Errorf("only %d new secondaries: that shows little", assigned)
	}
}

// The order of hosts, pairs, rules and members makes no difference, whatever the options.
func TestOrderOfInputWithRules(t *testing.T) {
	tier.Check(t)
	for seed := range uint64(300 * *moreTruth) {
		rnd := rand.New(rand.NewPCG(seed, 47))
		s, o := requested(rnd)
		if seed%4 == 0 {
			s = crowded(s)
		}
		other := s
		other.Hosts, other.Pairs, other.Rules = slices.Clone(s.Hosts), slices.Clone(s.Pairs), slices.Clone(s.Rules)
		rnd.Shuffle(len(other.Hosts), func(i, j int) { other.Hosts[i], other.Hosts[j] = other.Hosts[j], other.Hosts[i] })
		rnd.Shuffle(len(other.Pairs), func(i, j int) { other.Pairs[i], other.Pairs[j] = other.Pairs[j], other.Pairs[i] })
		rnd.Shuffle(len(other.Rules), func(i, j int) { other.Rules[i], other.Rules[j] = other.Rules[j], other.Rules[i] })
		for i := range other.Rules {
			m := slices.Clone(other.Rules[i].Members)
			rnd.Shuffle(len(m), func(i, j int) { m[i], m[j] = m[j], m[i] })
			other.Rules[i].Members = m
		}
		said := fmt.Sprintf("%+v", other)
		if a, b := bytesOf(planned(t, s, o)), bytesOf(planned(t, other, o)); a != b {
			t.Fatalf("seed %d: another order of the input gives another plan:\n%s\n%s", seed, a, b)
		}
		if said != fmt.Sprintf("%+v", other) {
			t.Fatalf("seed %d: Plan changed its input", seed)
		}
	}
}
