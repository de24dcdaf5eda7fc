package planner_test

import (
	"maps"
	"slices"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/planner"

	"pgregory.net/rapid"
)

// clustersWithSets turns most pairs of clusters into mirrored guests that have up to three replicas, and may want another number.
func clustersWithSets(t *rapid.T) ft.Snapshot {
	s := clusters(t)
	if rapid.Bool().Draw(t, "healthy") {
		for h := range s.Hosts {
			s.Hosts[h].State, s.Hosts[h].Cordoned = ft.StateAlive, false
		}
	}
	for i := range s.Pairs {
		p := &s.Pairs[i]
		if p.Primary == nil || rapid.IntRange(0, 4).Draw(t, "plain") == 4 {
			continue
		}
		var all []ft.Instance
		for _, h := range rapid.Permutation(s.Hosts).Draw(t, "places") {
			if h.Name != p.Primary.Host {
				all = append(all, ft.Instance{Domain: p.Primary.Domain, Host: h.Name})
			}
		}
		p.Mechanism, p.Replicas = ft.MechanismMirror, rapid.SampledFrom([]int{2, 2, 3, 1}).Draw(t, "wanted")
		p.Secondaries = all[:min(len(all), rapid.SampledFrom([]int{2, 2, 3, 1, 0}).Draw(t, "has"))]
	}
	return s
}

// replay carries out a plan with nothing of the planner or the matrix.
type replay struct {
	t     *rapid.T
	s     ft.Snapshot
	hosts map[ft.HostID]*ft.Host
	on    map[string][]ft.HostID
}

func (r *replay) stand(p *ft.Pair, a, b ft.HostID) ft.Standing {
	is := r.hosts[a].CompareDomains(*r.hosts[b], p.Level(r.s.Policy))
	if is == ft.StandingApart {
		is, _ = r.hosts[a].Labels.InKeys(r.hosts[b].Labels, p.Keys(r.s.Policy))
	}
	return is
}

// shares counts the copies of a guest, but for one, that are in a fault domain with a host.
func (r *replay) shares(p *ft.Pair, h, but ft.HostID) (n int) {
	for _, o := range append([]ft.HostID{p.Primary.Host}, r.on[p.Name]...) {
		if o != but && r.hosts[o].State != ft.StateDead && r.stand(p, o, h) == ft.StandingTogether {
			n++
		}
	}
	return n
}

func (r *replay) safe(p *ft.Pair, but ft.HostID) bool {
	return slices.ContainsFunc(r.on[p.Name], func(h ft.HostID) bool {
		return h != but && r.hosts[h].State == ft.StateAlive && r.stand(p, p.Primary.Host, h) == ft.StandingApart
	})
}

// takes reports whether a host can take the place of a replica now.
func (r *replay) takes(p *ft.Pair, h, from ft.HostID) bool {
	is := r.stand(p, p.Primary.Host, h)
	return r.hosts[h].Open() && p.Demand.Fits(r.hosts[h].Free) && h != p.Primary.Host && !slices.Contains(r.on[p.Name], h) &&
		(is == ft.StandingApart || is == ft.StandingTogether && r.safe(p, from))
}

// clashes counts the replicas of other guests on a host from which a rule keeps a guest's replicas.
func (r *replay) clashes(p *ft.Pair, h ft.HostID) (n int) {
	for _, rule := range r.s.Rules {
		if rule.Type != ft.RuleAntiAffinity || rule.Scope != ft.ScopeSecondary || rule.Level != ft.LevelHost || !slices.Contains(rule.Members, p.Name) {
			continue
		}
		for _, m := range rule.Members {
			if m != p.Name && slices.Contains(r.on[m], h) {
				n++
			}
		}
	}
	return n
}

func (r *replay) start(m ft.Move) {
	p := ft.PairByName(r.s.Pairs, m.Pair)
	has := r.on[p.Name]
	switch {
	case m.From != "" && !slices.Contains(has, m.From), m.From == "" && len(has) >= p.Wanted():
		r.t.Fatalf("%v: its replicas are on %v", m, has)
	case m.Kind == ft.KindShrink:
		if len(has) <= p.Wanted() || m.To == m.From || !slices.Contains(has, m.To) || r.safe(p, "") && !r.safe(p, m.From) {
			r.t.Fatalf("%v: that one of %v is needed", m, has)
		}
		return
	case !p.Demand.Fits(r.hosts[m.To].Free), (len(has) > 1 || m.From == "") && !r.takes(p, m.To, m.From), p.Pinned && m.From != "":
		r.t.Fatalf("%v: it cannot go there, with replicas on %v", m, has)
	case r.clashes(p, m.To) > r.clashes(p, m.From):
		r.t.Fatalf("%v breaks a rule", m)
	case m.From != "" && !r.hosts[m.From].Draining && r.safe(p, "") && r.shares(p, m.To, m.From) > r.shares(p, m.From, m.From):
		// A replica that has left a draining host may still be on its way.
		if !slices.ContainsFunc(p.Secondaries, func(h ft.Instance) bool { return r.hosts[h.Host].Draining }) {
			r.t.Fatalf("%v brings %v closer together", m, has)
		}
	}
	r.hosts[m.To].Free = r.hosts[m.To].Free.Sub(p.Demand)
}

func (r *replay) end(m ft.Move) {
	if m.From != "" {
		r.hosts[m.From].Free = r.hosts[m.From].Free.Add(ft.PairByName(r.s.Pairs, m.Pair).Demand)
		r.on[m.Pair] = slices.DeleteFunc(r.on[m.Pair], func(h ft.HostID) bool { return h == m.From })
	}
	if m.Kind != ft.KindShrink {
		r.on[m.Pair] = append(r.on[m.Pair], m.To)
	}
}

// carryOut starts each move as soon as it may, and ends them in any order.
func carryOut(t *rapid.T, s ft.Snapshot, plan ft.Plan) *replay {
	r := &replay{t, s, map[ft.HostID]*ft.Host{}, map[string][]ft.HostID{}}
	for _, h := range s.Hosts {
		r.hosts[h.Name] = &h
	}
	for _, p := range s.Pairs {
		for _, h := range p.Secondaries {
			r.on[p.Name] = append(r.on[p.Name], h.Host)
		}
	}
	running, ended := map[string]int{}, map[int]bool{}
	for range plan.Moves {
		for _, m := range plan.Moves {
			if ended[m.ID] || running[m.Pair] == m.ID || slices.ContainsFunc(m.After, func(id int) bool { return !ended[id] }) {
				continue
			}
			if running[m.Pair] != 0 {
				t.Fatalf("%v: another move of the guest runs", m)
			}
			running[m.Pair] = m.ID
			r.start(m)
		}
		m := plan.Moves[rapid.SampledFrom(slices.Sorted(maps.Values(running))).Draw(t, "ends")-1]
		r.end(m)
		delete(running, m.Pair)
		ended[m.ID] = true
	}
	return r
}

// settled checks that no single move is left that would help a guest.
func (r *replay) settled(p *ft.Pair) {
	has := r.on[p.Name]
	if !p.HasSet() || len(r.s.Rules) > 0 || p.Pinned || p.Conflict+p.Unseen != "" || r.hosts[p.Primary.Host].State != ft.StateAlive {
		return
	}
	for _, h := range r.s.Hosts {
		if len(has) < p.Wanted() && r.takes(p, h.Name, "") {
			r.t.Fatalf("%s on %v could have one more on %s", p.Name, has, h.Name)
		}
		for _, from := range has {
			if at := r.hosts[from]; at.State == ft.StateAlive && r.safe(p, "") && r.takes(p, h.Name, from) && (at.Draining || r.shares(p, h.Name, from) < r.shares(p, from, from)) {
				r.t.Fatalf("%s on %v should move from %s to %s", p.Name, has, from, h.Name)
			}
		}
	}
}

func TestPlansForSetsAreRight(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := clustersWithSets(t)
		o := rapid.SampledFrom([]planner.Options{{}, {}, {RepairRules: true}, {LevelGain: 0.1}, {Even: 0.1}, {Approach: ft.ApproachSwap}, {Approach: ft.ApproachMove}, {DrainOnly: true}}).Draw(t, "options")
		if _, err := planner.DrillAll(s, ft.LevelUnset, planner.DrillOptions{}); err != nil {
			t.Fatal(err)
		}
		if _, err := planner.Explain(s, s.Pairs[0].Name, o); err != nil {
			t.Fatal(err)
		}
		for resized, complete := true, false; ; {
			plan, err := planner.Plan(s, o)
			if err != nil || !resized && len(plan.Moves) > 0 {
				t.Fatalf("got %v, %v, want an empty plan after one that only moves replicas", plan.Moves, err)
			}
			if complete && len(plan.Moves) > 0 {
				t.Fatalf("got %v, want an empty plan after one that gave each guest its replicas", plan.Moves)
			}
			r := carryOut(t, s, plan)
			if len(plan.Moves) == 0 {
				for i := 0; i < len(s.Pairs) && o.Approach == ft.ApproachAuto && !o.DrainOnly; i++ {
					r.settled(&s.Pairs[i])
				}
				return
			}
			resized = slices.ContainsFunc(plan.Moves, func(m ft.Move) bool { return m.Kind == ft.KindProtect || m.Kind == ft.KindShrink })
			s = planner.Apply(s, plan)
			complete = !slices.ContainsFunc(s.Pairs, func(p ft.Pair) bool { return len(p.Secondaries) != p.Wanted() })
		}
	})
}
