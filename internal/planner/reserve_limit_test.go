package planner

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
)

// reserveShapes are the clusters of docs/sizing.md, as their numbers of hosts and racks.
var reserveShapes = [][2]int{{3, 3}, {5, 5}, {8, 8}, {12, 4}}

// largeHost is a host on which only memory runs out.
var largeHost = ft.Resources{CPU: 1024, MemoryMiB: 256 << 10, DiskGiB: 100_000, NICMbps: 100_000}

func emptyCluster(hosts, racks int, mode ft.ReserveMode) ft.Snapshot {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	s.Policy.Reserve = mode
	for h := range hosts {
		s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID(fmt.Sprintf("h%04d", h)), Labels: ft.Labels{Rack: fmt.Sprint("r", h%racks)}, Capacity: largeHost, Free: largeHost})
	}
	return s
}

// withRunningGuests starts guests of 2 to 32 GiB, each on the emptiest host, until they use nearly the given percentage of the
// memory. It returns them as the pairs that they would become, and the share that they use.
func withRunningGuests(s ft.Snapshot, percent int, seed uint64) (ft.Snapshot, []ft.Pair, float64) {
	rnd, sizes := rand.New(rand.NewPCG(seed, 1)), []int64{2, 2, 4, 4, 4, 8, 8, 8, 16, 16, 32}
	s.Hosts = slices.Clone(s.Hosts)
	total, used := int64(len(s.Hosts))*largeHost.MemoryMiB, int64(0)
	var guests []ft.Pair
	for used+32<<10 < total*int64(percent)/100 {
		gib, emptiest := sizes[rnd.IntN(len(sizes))], &s.Hosts[0]
		for h := range s.Hosts {
			if s.Hosts[h].Free.MemoryMiB > emptiest.Free.MemoryMiB {
				emptiest = &s.Hosts[h]
			}
		}
		name, demand := fmt.Sprint("vm", len(guests)), ft.Resources{CPU: 2, MemoryMiB: gib << 10, DiskGiB: 20 + rnd.Int64N(100)}
		emptiest.Free = emptiest.Free.Sub(demand).Clamp(largeHost)
		used += demand.MemoryMiB
		guests = append(guests, ft.Pair{Name: name, Mechanism: ft.MechanismMirror, Demand: demand, CopyGiB: demand.DiskGiB, Primary: &ft.Instance{Domain: name, Host: emptiest.Name}})
	}
	return s, guests, float64(used) / float64(total)
}

// fullestProtected returns the largest share of the memory at which ftctl protect --all finds a host for every replica, as the
// median of nine sets of guests.
func fullestProtected(t testing.TB, hosts, racks int, mode ft.ReserveMode) float64 {
	var shares []float64
	for seed := range uint64(9) {
		for percent := min(99, 100*(racks-1)/racks+5); percent > 0; percent-- {
			s, guests, share := withRunningGuests(emptyCluster(hosts, racks, mode), percent, seed)
			if mode == ft.ReserveEachReplica && share > 0.5 || share > float64(racks-1)/float64(racks) {
				continue
			}
			if protectsAll(t, s, guests) {
				shares = append(shares, share)
				break
			}
		}
	}
	slices.Sort(shares)
	return shares[len(shares)/2]
}

func protectsAll(t testing.TB, s ft.Snapshot, guests []ft.Pair) bool {
	found, err := SecondaryHosts(s, nil, guests)
	if err != nil {
		t.Fatal(err)
	}
	s.Pairs = guests
	s = withUsed(s)
	for i := range guests {
		if found[guests[i].Name].Host == "" {
			return false
		}
		guests[i].Secondaries = []ft.Instance{{Domain: guests[i].Name, Host: found[guests[i].Name].Host}}
	}
	if short := reserve.Of(s).Shortages(); sharesReserve(&s) && len(short) > 0 {
		t.Fatalf("all guests got a replica, but %v could not start", short)
	}
	return true
}

// fullestSupposed returns the share of the memory that ftctl whatif fills with guests of 8 GiB.
func fullestSupposed(t testing.TB, hosts, racks int, mode ft.ReserveMode) float64 {
	s, add := emptyCluster(hosts, racks, mode), NewPairs{Count: 1, Demand: ft.Resources{CPU: 2, MemoryMiB: 8 << 10, DiskGiB: 50}}
	first, err := Suppose(s, WhatIfOptions{Add: []NewPairs{add}})
	if err != nil {
		t.Fatal(err)
	}
	add.Count += first.More.Fit
	if sharesReserve(&s) {
		if all, err := Suppose(s, WhatIfOptions{Add: []NewPairs{add}}); err != nil || !all.NPlusOne || all.More.Fit > 0 {
			t.Fatalf("%d guests were said to fit, but whatif gives %+v (%v)", add.Count, all, err)
		}
	}
	return float64(int64(add.Count)*add.Demand.MemoryMiB) / float64(int64(hosts)*largeHost.MemoryMiB)
}

// With the reserve for one failure, guests can fill nearly all racks but one.
func TestOneFailureNearlyReachesTheLimit(t *testing.T) {
	tier.Check(t)
	for _, shape := range reserveShapes {
		hosts, racks := shape[0], shape[1]
		want := 0.95 * float64(racks-1) / float64(racks)
		if got := fullestProtected(t, hosts, racks, ft.ReserveOneFailure); got < want {
			t.Errorf("%d hosts in %d racks: protect --all reaches %.3f of the memory, want %.3f", hosts, racks, got, want)
		}
		if got := fullestSupposed(t, hosts, racks, ft.ReserveOneFailure); got < want {
			t.Errorf("%d hosts in %d racks: whatif reaches %.3f of the memory, want %.3f", hosts, racks, got, want)
		}
	}
}

// BenchmarkPlanningUsableMemory measures the percentage of a cluster's memory that protected guests can use.
func BenchmarkPlanningUsableMemory(b *testing.B) {
	for _, shape := range reserveShapes {
		for _, mode := range []ft.ReserveMode{ft.ReserveEachReplica, ft.ReserveOneFailure} {
			b.Run(fmt.Sprintf("hosts=%d/racks=%d/%v", shape[0], shape[1], mode), func(b *testing.B) {
				for b.Loop() {
					b.ReportMetric(100*fullestProtected(b, shape[0], shape[1], mode), "protect-all-%")
					b.ReportMetric(100*fullestSupposed(b, shape[0], shape[1], mode), "whatif-%")
				}
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}

// BenchmarkPlanningReserve compares the time for plans of 1,000 hosts and 20,000 mirrored guests in both modes of the reserve.
func BenchmarkPlanningReserve(b *testing.B) {
	misplaced := cluster(1000, 100, 0, true, 1)
	for p := range misplaced.Pairs {
		pair := &misplaced.Pairs[p]
		pair.Mechanism, pair.CopyGiB = ft.MechanismMirror, pair.Demand.DiskGiB
	}
	unprotected := misplaced
	unprotected.Hosts, unprotected.Pairs = slices.Clone(misplaced.Hosts), slices.Clone(misplaced.Pairs)
	for p, row := range fdmatrix.Build(misplaced).Rows {
		vacate(&unprotected.Policy, &unprotected.Hosts[row.Secondary], unprotected.Pairs[p].Demand, false)
		unprotected.Pairs[p].Secondaries = nil
	}
	questions := []struct {
		name string
		s    ft.Snapshot
		o    Options
	}{
		{"rebalance", misplaced, Options{}},
		{"drain", misplaced, Options{Drain: []string{"rack=r0001"}, DrainOnly: true}},
		{"protect", unprotected, Options{Protect: ProtectOptions{Only: true}}},
	}
	for _, q := range questions {
		for _, mode := range []ft.ReserveMode{ft.ReserveEachReplica, ft.ReserveOneFailure} {
			q.s.Policy.Reserve = mode
			b.Run(fmt.Sprintf("%s/%v", q.name, mode), func(b *testing.B) { timePlan(b, q.s, q.o) })
		}
	}
	// These hosts are too full for "each-replica". At 97 %, the repair cannot help every guest.
	for _, percent := range []int{85, 97} {
		full := withRandomReplicas(percent)
		b.Run(fmt.Sprintf("repair/one-failure/full=%d", percent), func(b *testing.B) {
			timePlan(b, full, Options{})
			b.ReportMetric(float64(len(reserve.Of(full).Shortages())), "short")
		})
	}
}

// withRandomReplicas returns 1,000 hosts whose guests use a percentage of the memory. The replicas are placed at random, so that
// many hosts are short.
func withRandomReplicas(percent int) ft.Snapshot {
	full, guests, _ := withRunningGuests(emptyCluster(1000, 100, ft.ReserveOneFailure), percent, 1)
	rnd := rand.New(rand.NewPCG(1, 1))
	for i := range guests {
		guests[i].Secondaries = []ft.Instance{{Domain: guests[i].Name, Host: guests[i].Primary.Host}}
		for guests[i].FirstSecondary().Host[3:] == guests[i].Primary.Host[3:] { // The last two digits are the rack.
			guests[i].FirstSecondary().Host = full.Hosts[rnd.IntN(len(full.Hosts))].Name
		}
	}
	full.Pairs = guests
	return full
}

func timePlan(b *testing.B, s ft.Snapshot, o Options) {
	var plan ft.Plan
	var err error
	var used time.Duration
	for b.Loop() {
		start := processorTime(b)
		if plan, err = Plan(s, o); err != nil {
			b.Fatal(err)
		}
		used += processorTime(b) - start
	}
	b.ReportMetric(used.Seconds()/float64(b.N), "cpu-s/plan")
	b.ReportMetric(float64(len(plan.Moves)), "moves")
	b.ReportMetric(float64(len(plan.Unresolved)), "left")
	b.ReportMetric(0, "ns/op")
}
