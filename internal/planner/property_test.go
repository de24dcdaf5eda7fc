package planner_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/planner"

	"pgregory.net/rapid"
)

// clusters makes small clusters that are tight enough for many plans to depend on the order of moves.
func clusters(t *rapid.T) ft.Snapshot {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	s.Policy.Separation = rapid.SampledFrom([]ft.Level{ft.LevelRack, ft.LevelRack, ft.LevelChassis, ft.LevelHost, ft.LevelPod}).Draw(t, "separation")
	s.Policy.Limits = ft.Limits{Cluster: rapid.IntRange(1, 4).Draw(t, "cluster"), HostOut: rapid.IntRange(1, 2).Draw(t, "out"), HostIn: rapid.IntRange(1, 2).Draw(t, "in")}
	if rapid.Bool().Draw(t, "domain limit") {
		one := 1
		s.Policy.Limits.DomainIn = &one
	}
	if rapid.IntRange(0, 2).Draw(t, "crossing") == 0 {
		s.Policy.Keys = []string{"power", "switch"}[:rapid.IntRange(1, 2).Draw(t, "keys")]
	}
	whole := ft.Resources{CPU: 100, MemoryMiB: 100, DiskGiB: 100, NICMbps: 100}
	rare := func(name string) bool { return rapid.IntRange(0, 19).Draw(t, name) == 0 }
	hosts := rapid.IntRange(2, 8).Draw(t, "hosts")
	for i := range hosts {
		h := ft.Host{Name: ft.HostID(fmt.Sprint("h", i)), Capacity: whole}
		h.Free = ft.Resources{CPU: rapid.Int64Range(0, 6).Draw(t, "cpu"), MemoryMiB: rapid.Int64Range(0, 8).Draw(t, "memory"), DiskGiB: 20, NICMbps: 20}
		if !rare("unlabelled") {
			h.Labels = ft.Labels{Pod: fmt.Sprint("p", i%2), Rack: fmt.Sprint("r", rapid.IntRange(0, 2).Draw(t, "rack"))}
		}
		for _, key := range s.Policy.Keys {
			value := fmt.Sprintf("%s=%c", key, 'a'+rapid.IntRange(0, 2).Draw(t, key))
			if rare("on two") {
				value = key + "=a,b"
			}
			h.Labels.More += ft.MoreLabels(" " + value)
		}
		h.Labels.More = ft.MoreLabels(strings.TrimSpace(string(h.Labels.More)))
		if rare("down") {
			h.State = rapid.SampledFrom([]ft.HostState{ft.StateSuspect, ft.StateDead}).Draw(t, "state")
		}
		h.Cordoned, h.Draining = rare("cordoned"), rare("draining")
		s.Hosts = append(s.Hosts, h)
	}
	instance := func(name string) *ft.Instance {
		return &ft.Instance{Domain: name, Host: s.Hosts[rapid.IntRange(0, hosts-1).Draw(t, "host")].Name}
	}
	pairs := rapid.IntRange(1, 10).Draw(t, "pairs")
	for i := range pairs {
		name := fmt.Sprint("vm-", i)
		p := ft.Pair{Name: name, Primary: instance(name + "p"), Secondaries: []ft.Instance{*instance(name + "s")}, Pinned: rare("pinned")}
		p.Demand = ft.Resources{CPU: rapid.Int64Range(0, 5).Draw(t, "cpu"), MemoryMiB: rapid.Int64Range(1, 6).Draw(t, "memory"), DiskGiB: 1, NICMbps: 1}
		switch {
		case rare("no secondary"):
			p.Secondaries = nil
			if rapid.Bool().Draw(t, "unseen") {
				p.Unseen = "its secondary is on its way"
			}
		case rare("no primary"):
			p.Primary = nil
		case rare("conflict"):
			p.Conflict = "two primaries"
		}
		if rapid.IntRange(0, 9).Draw(t, "own level") == 0 {
			p.Separation = ft.LevelPod
		}
		s.Pairs = append(s.Pairs, p)
	}
	for i := range rapid.IntRange(0, 2).Draw(t, "rules") {
		r := ft.Rule{
			Name: fmt.Sprint("rule-", i), Type: rapid.SampledFrom([]ft.RuleType{ft.RuleAffinity, ft.RuleAntiAffinity, ft.RuleAntiAffinity}).Draw(t, "type"),
			Scope: rapid.SampledFrom([]ft.Scope{ft.ScopeSecondary, ft.ScopeBoth, ft.ScopePrimary}).Draw(t, "scope"),
			Level: rapid.SampledFrom([]ft.Level{ft.LevelHost, ft.LevelRack}).Draw(t, "level"),
		}
		for j := range pairs {
			if rapid.IntRange(0, 2).Draw(t, "member") == 0 || j == 0 {
				r.Members = append(r.Members, s.Pairs[j].Name)
			}
		}
		s.Rules = append(s.Rules, r)
	}
	return s
}

// Every plan follows the documented rules, whatever the cluster.
func TestPlansAreRight(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := clusters(t)
		for _, a := range []ft.Approach{ft.ApproachSwap, ft.ApproachMove, ft.ApproachAuto, ft.ApproachOptimal} {
			plan, err := planner.Plan(s, planner.Options{Approach: a})
			if err != nil {
				t.Fatal(err)
			}
			checkPlan(t, s, planner.Options{Approach: a}, plan)
		}
		o := planner.Options{Approach: ft.ApproachOptimal, RepairRules: rapid.Bool().Draw(t, "repair")}
		if rapid.Bool().Draw(t, "level") {
			o.LevelGain = 0.1
		}
		if rapid.Bool().Draw(t, "drain") {
			o.Drain = []string{string(s.Hosts[0].Name)}
		}
		if o.LevelGain == 0 && rapid.Bool().Draw(t, "even") {
			o.Even = 0.1
		}
		plan, err := planner.Plan(s, o)
		if err != nil {
			t.Fatal(err)
		}
		checkPlan(t, s, o, plan)
	})
}

// The order of the input makes no difference, and Plan does not change its input.
func TestOrderOfInput(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := clusters(t)
		other := s
		other.Hosts = rapid.Permutation(s.Hosts).Draw(t, "hosts")
		other.Pairs = rapid.Permutation(s.Pairs).Draw(t, "pairs")
		other.Rules = rapid.Permutation(s.Rules).Draw(t, "rules")
		before := fmt.Sprintf("%+v", other.Hosts)
		plan, err := planner.Plan(s, planner.Options{})
		if err != nil {
			t.Fatal(err)
		}
		again, err := planner.Plan(other, planner.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if a, b := bytesOf(plan), bytesOf(again); a != b {
			t.Errorf("another order of the input gives another plan:\n%s\n%s", a, b)
		}
		if after := fmt.Sprintf("%+v", other.Hosts); before != after {
			t.Errorf("Plan changed its input:\n%s\n%s", before, after)
		}
	})
}

// Slightly different free resources do not change a plan fundamentally. As long as every host has spare capacity, the same
// pairs are left, and the number of moves is the same.
func TestPlansAreStable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := clusters(t)
		for i := range s.Hosts {
			s.Hosts[i].Free = ft.Resources{CPU: 90, MemoryMiB: 90, DiskGiB: 90, NICMbps: 90}
		}
		s.Rules = nil
		other := s
		other.Hosts = append([]ft.Host(nil), s.Hosts...)
		for i := range other.Hosts {
			other.Hosts[i].Free.CPU -= rapid.Int64Range(0, 1).Draw(t, "cpu")
			other.Hosts[i].Free.MemoryMiB -= rapid.Int64Range(0, 1).Draw(t, "memory")
		}
		o := planner.Options{Approach: ft.ApproachOptimal}
		a, err := planner.Plan(s, o)
		if err != nil {
			t.Fatal(err)
		}
		b, err := planner.Plan(other, o)
		if err != nil {
			t.Fatal(err)
		}
		moved := func(p ft.Plan) string {
			names := []string{}
			for _, m := range p.Moves {
				names = append(names, m.Pair)
			}
			slices.Sort(names)
			return strings.Join(names, " ")
		}
		if moved(a) != moved(b) || len(a.Unresolved) != len(b.Unresolved) {
			t.Errorf("a little more room: %v, %v\n%v\n%v", moved(a), moved(b), a.Unresolved, b.Unresolved)
		}
	})
}

// COLO pairs without a secondary get one in the same plan as the other moves, and that plan also follows the
// documented rules. A request for one pair or host is respected.
func TestPlansThatProtect(t *testing.T) {
	protected := 0
	rapid.Check(t, func(t *rapid.T) {
		s := clusters(t)
		for i := range s.Pairs {
			p := &s.Pairs[i]
			if rapid.Bool().Draw(t, "replicated") || p.Primary == nil {
				continue
			}
			p.Mechanism, p.Primary.Domain = ft.MechanismCOLO, p.Name
			if len(p.Secondaries) > 0 {
				p.FirstSecondary().Domain = p.Name
			}
			if len(p.Secondaries) > 0 && p.FirstSecondary().Host == p.Primary.Host || rapid.Bool().Draw(t, "alone") {
				p.Secondaries = nil
			}
		}
		for _, o := range []planner.Options{{}, {Approach: ft.ApproachOptimal, RepairRules: true}, {Approach: ft.ApproachSwap}} {
			plan, err := planner.Plan(s, o)
			if err != nil {
				t.Fatal(err)
			}
			checkPlan(t, s, o, plan)
			for _, m := range plan.Moves {
				if m.Kind == ft.KindProtect {
					protected++
					if o.Approach == ft.ApproachSwap {
						t.Errorf("swap knows nothing of secondaries that are not there: %v", m)
					}
				}
			}
		}
		for _, p := range s.Pairs {
			if p.Mechanism != ft.MechanismCOLO || len(p.Secondaries) > 0 {
				continue
			}
			host := rapid.SampledFrom(s.Hosts).Draw(t, "host").Name
			plan, err := planner.Plan(s, planner.Options{Protect: planner.ProtectOptions{Pairs: []string{p.Name}, Host: host, Only: true}})
			if err != nil {
				t.Fatal(err)
			}
			switch {
			case len(plan.Moves) > 1, len(plan.Moves) == 1 && (plan.Moves[0].To != host || plan.Moves[0].Pair != p.Name):
				t.Fatalf("%+v: want %s on %s, and nothing else", plan.Moves, p.Name, host)
			case len(plan.Moves)+len(plan.Unresolved) != 1:
				t.Fatalf("%+v %+v: want a move or a reason", plan.Moves, plan.Unresolved)
			}
		}
	})
	if protected == 0 {
		t.Error("no plan protected a pair: nothing was tested")
	}
}
