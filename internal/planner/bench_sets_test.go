package planner

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// clusterOfSets has 20 guests per host with two replicas each, in three racks. Then replicas of one size trade places, until a fifth of
// the guests have two copies in a rack.
func clusterOfSets(hosts, racks int, headroom float64) ft.Snapshot {
	rnd := rand.New(rand.NewPCG(1, 1))
	s := cluster(hosts, racks, headroom, false, 1)
	apart := func(at [3]int) bool {
		a, b, c := at[0]*racks/hosts, at[1]*racks/hosts, at[2]*racks/hosts
		return a != b && a != c && b != c
	}
	at, used := make([][3]int, len(s.Pairs)), make([]ft.Resources, hosts)
	for p := range at {
		for !apart(at[p]) {
			at[p] = [3]int{p % hosts, rnd.IntN(hosts), rnd.IntN(hosts)}
		}
	}
	for bad := 0; bad < len(at)/5; {
		p, q, i := rnd.IntN(len(at)), rnd.IntN(len(at)), 1+rnd.IntN(2)
		x, y := at[p], at[q]
		x[i], y[i] = y[i], x[i]
		if s.Pairs[p].Demand == s.Pairs[q].Demand && apart(at[p]) && apart(at[q]) && !apart(x) && apart(y) && !slices.Contains(at[p][:], x[i]) {
			at[p], at[q], bad = x, y, bad+1
		}
	}
	for p := range at {
		g, all := &s.Pairs[p], []ft.Instance{}
		for _, h := range at[p] {
			all, used[h] = append(all, ft.Instance{Domain: g.Name, Host: s.Hosts[h].Name}), used[h].Add(g.Demand)
		}
		g.Mechanism, g.Replicas, g.CopyGiB, g.Primary = ft.MechanismMirror, 2, g.Demand.DiskGiB, &all[0]
		g.Secondaries = all[1:]
	}
	for h := range s.Hosts {
		capacity := amountsOf(used[h])
		for r := range capacity {
			capacity[r] = int64(math.Ceil(float64(capacity[r]) * headroom / (1 - headroom)))
		}
		s.Hosts[h].Free, s.Hosts[h].Capacity = capacity.resources(), used[h].Add(capacity.resources())
	}
	return s
}

// crowdedAfter counts the guests with two copies in a rack. With greedy, such replicas first go, the largest first, to the host
// with the largest share of free memory in a rack of their own, for as long as a host has enough capacity.
func crowdedAfter(s ft.Snapshot, greedy bool) (left int) {
	s = Apply(s, ft.Plan{}) // a copy
	slices.SortStableFunc(s.Pairs, func(a, b ft.Pair) int { return cmp.Compare(b.Demand.MemoryMiB, a.Demand.MemoryMiB) })
	t := fdmatrix.Build(s)
	share := func(h int) float64 {
		return float64(s.Hosts[h].Free.MemoryMiB) / float64(s.Hosts[h].Capacity.MemoryMiB)
	}
	solved := func(p int) bool {
		fine, need := true, s.Pairs[p].Demand
		for _, from := range t.Rows[p].Secondaries() {
			r, to := copiesWithout(t, p, from), -1
			if r.closeness(from) == 0 {
				continue
			}
			for h := range s.Hosts {
				if greedy && need.Fits(s.Hosts[h].Free) && r.closeness(h) == 0 && (to < 0 || share(h) > share(to)) {
					to = h
				}
			}
			if fine = false; to >= 0 {
				s.Hosts[from].Free, s.Hosts[to].Free = s.Hosts[from].Free.Add(need), s.Hosts[to].Free.Sub(need)
				t.Rows[p].Secondary, t.Rows[p].Others = to, r.others
				return true
			}
		}
		return fine
	}
	for before := -1; before != left; {
		before, left = left, 0
		for p := range t.Rows {
			left += boolToInt(!solved(p))
		}
	}
	return left
}

func BenchmarkPlanningSets(b *testing.B) {
	for _, c := range []struct {
		hosts, racks int
		headroom     float64
	}{{100, 10, 0.3}, {1000, 100, 0.3}, {12, 4, 0.02}, {30, 5, 0.01}, {100, 10, 0.01}} {
		b.Run(fmt.Sprintf("hosts=%d/headroom=%v", c.hosts, c.headroom), func(b *testing.B) {
			s := clusterOfSets(c.hosts, c.racks, c.headroom)
			var plan ft.Plan
			var err error
			used := processorTime(b)
			for b.Loop() {
				if plan, err = Plan(s, Options{}); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric((processorTime(b)-used).Seconds()/float64(b.N), "cpu-s/plan")
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(len(plan.Moves)), "moves")
			b.ReportMetric(float64(crowdedAfter(s, false)), "bad")
			b.ReportMetric(float64(crowdedAfter(Apply(s, plan), false)), "left")
			b.ReportMetric(float64(crowdedAfter(s, true)), "left-by-greedy")
		})
	}
}
