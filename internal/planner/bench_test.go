package planner

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// flavours are the sizes of the guests in the tight clusters.
var flavours = []ft.Resources{
	{CPU: 1, MemoryMiB: 2048, DiskGiB: 20, NICMbps: 50},
	{CPU: 2, MemoryMiB: 4096, DiskGiB: 40, NICMbps: 100},
	{CPU: 4, MemoryMiB: 8192, DiskGiB: 80, NICMbps: 200},
	{CPU: 4, MemoryMiB: 16384, DiskGiB: 80, NICMbps: 200},
	{CPU: 8, MemoryMiB: 32768, DiskGiB: 160, NICMbps: 500},
}

// cluster makes a cluster with 20 pairs per host, a fifth of them non-compliant. If loose is set, hosts are
// about 70 % used. Otherwise each host has only the share headroom free, and secondaries have been swapped to
// make pairs non-compliant.
func cluster(hosts, racks int, headroom float64, loose bool, seed uint64) ft.Snapshot {
	return clusterOf(func(rnd *rand.Rand) ft.Resources {
		return flavours[[]int{0, 0, 0, 1, 1, 1, 1, 2, 2, 2, 2, 3, 3, 4}[rnd.IntN(14)]]
	}, hosts, racks, headroom, loose, seed)
}

// mixed returns a random demand; two are rarely the same.
func mixed(rnd *rand.Rand) ft.Resources {
	cpu := []int64{1, 2, 2, 4, 4, 8}[rnd.IntN(6)]
	return ft.Resources{CPU: cpu, MemoryMiB: cpu << (10 + rnd.IntN(3)), DiskGiB: 20 << rnd.IntN(4), NICMbps: []int64{50, 100, 200, 500}[rnd.IntN(4)]}
}

// clusterOf is like cluster, with other demands.
func clusterOf(demand func(*rand.Rand) ft.Resources, hosts, racks int, headroom float64, loose bool, seed uint64) ft.Snapshot {
	rnd := rand.New(rand.NewPCG(seed, 1))
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	pairs := 20 * hosts
	used := make([]ft.Resources, hosts)
	primary, secondary, need := make([]int, pairs), make([]int, pairs), make([]ft.Resources, pairs)
	rack := func(h int) int { return h * racks / hosts }
	for p := range pairs {
		need[p] = demand(rnd)
		primary[p], secondary[p] = p%hosts, rnd.IntN(hosts)
		for rack(secondary[p]) == rack(primary[p]) || secondary[p] == primary[p] {
			secondary[p] = rnd.IntN(hosts)
		}
		used[primary[p]] = used[primary[p]].Add(need[p])
		used[secondary[p]] = used[secondary[p]].Add(need[p])
	}
	free := make([]ft.Resources, hosts)
	for h := range hosts {
		share := headroom / (1 - headroom)
		if loose {
			share = 0.43
		}
		more := func(v int64) int64 { return int64(math.Ceil(float64(v) * share)) }
		free[h] = ft.Resources{CPU: more(used[h].CPU), MemoryMiB: more(used[h].MemoryMiB), DiskGiB: more(used[h].DiskGiB), NICMbps: more(used[h].NICMbps)}
		s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID(fmt.Sprintf("h%05d", h)), Labels: ft.Labels{Rack: fmt.Sprintf("r%04d", rack(h))}, Capacity: used[h].Add(free[h])})
	}
	// Swap two secondaries so that one is then in its primary's rack.
	for bad, tries := 0, 0; bad < pairs/5 && tries < 4000*pairs; tries++ {
		p, q := rnd.IntN(pairs), rnd.IntN(pairs)
		g, h := secondary[q], secondary[p]
		if rack(h) == rack(primary[p]) || rack(g) != rack(primary[p]) || g == primary[p] || h == primary[q] || rack(h) == rack(primary[q]) || rack(g) == rack(primary[q]) {
			continue
		}
		if !need[p].Fits(free[g].Add(need[q])) || !need[q].Fits(free[h].Add(need[p])) {
			continue
		}
		free[g], free[h] = free[g].Add(need[q]).Sub(need[p]), free[h].Add(need[p]).Sub(need[q])
		secondary[p], secondary[q] = g, h
		bad++
	}
	for h := range hosts {
		s.Hosts[h].Free = free[h]
	}
	for p := range pairs {
		name := fmt.Sprintf("vm%06d", p)
		s.Pairs = append(s.Pairs, ft.Pair{
			Name: name, Demand: need[p],
			Primary: &ft.Instance{Domain: name + "p", Host: s.Hosts[primary[p]].Name}, Secondaries: []ft.Instance{{Domain: name + "s", Host: s.Hosts[secondary[p]].Name}},
		})
	}
	return s
}

// BenchmarkPlanning produces the table of `make bench-plan`. For each kind of cluster it has the violations
// before and after the plan, the moves, the duration of the plan relative to its lower bound, the standard
// deviation of used CPU and memory, and the seconds to make the plan.
func BenchmarkPlanning(b *testing.B) {
	for _, c := range []struct {
		name         string
		hosts, racks int
		headroom     float64
		loose        bool
	}{
		{"loose", 6, 3, 0, true},
		{"loose", 30, 3, 0, true},
		{"loose", 100, 10, 0, true},
		{"loose", 1000, 100, 0, true},
		{"loose", 10000, 1000, 0, true},
		{"tight", 12, 3, 0.03, false},
		{"tight", 20, 4, 0.02, false},
		{"tight", 30, 5, 0.01, false},
		{"tight", 50, 5, 0.01, false},
		{"tight", 100, 10, 0.01, false},
		{"tight", 1000, 100, 0.01, false},
	} {
		b.Run(fmt.Sprintf("%s/hosts=%d/headroom=%v", c.name, c.hosts, c.headroom), func(b *testing.B) {
			s := cluster(c.hosts, c.racks, c.headroom, c.loose, 1)
			var plan ft.Plan
			var err error
			start, used := time.Now(), processorTime(b)
			for b.Loop() {
				if plan, err = Plan(s, Options{}); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric((processorTime(b)-used).Seconds()/float64(b.N), "cpu-s/plan")
			b.ReportMetric(time.Since(start).Seconds()/float64(b.N), "s/plan")
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(plan.Compliance.Before.NonCompliant), "bad")
			b.ReportMetric(float64(plan.Compliance.After.NonCompliant), "left")
			b.ReportMetric(float64(len(plan.Moves)), "moves")
			t := fdmatrix.Build(s)
			w, moves := newWorld(t, Options{}), stepsOfPlan(t, plan)
			b.ReportMetric(float64(w.span(moves))/float64(max(1, w.spanBound(moves))), "span/bound")
			cpu, memory := deviation(Apply(s, plan))
			b.ReportMetric(cpu, "sd-cpu")
			b.ReportMetric(memory, "sd-mem")
		})
	}
}

func stepsOfPlan(t *fdmatrix.Table, plan ft.Plan) []step {
	host, pair := map[ft.HostID]int32{}, map[string]int32{}
	for h := range t.Snapshot.Hosts {
		host[t.Snapshot.Hosts[h].Name] = int32(h)
	}
	for p := range t.Snapshot.Pairs {
		pair[t.Snapshot.Pairs[p].Name] = int32(p)
	}
	out := make([]step, len(plan.Moves))
	for i, m := range plan.Moves {
		out[i] = step{pair: pair[m.Pair], from: host[m.From], to: host[m.To]}
	}
	return out
}

// deviation returns the standard deviation of the used shares of CPU and memory.
func deviation(s ft.Snapshot) (cpu, memory float64) {
	of := func(r int) float64 {
		sum, squares, n := 0.0, 0.0, float64(len(s.Hosts))
		for _, h := range s.Hosts {
			u := 1 - float64(h.Free.At(r))/float64(h.Capacity.At(r))
			sum += u
			squares += u * u
		}
		return math.Sqrt(max(0, squares/n-sum/n*sum/n))
	}
	return of(0), of(1)
}
