package planner_test

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// Both secondaries must leave rack r1. Only host-c has ordinary memory free and only host-d has huge pages
// free, so each secondary must go to the host with its kind.
func TestHugePagesAreASeparateCapacity(t *testing.T) {
	host := func(name, rack string, memory, huge int64) ft.Host {
		r := ft.Resources{CPU: 8, MemoryMiB: memory, DiskGiB: 100, NICMbps: 1000, HugeMiB: huge}
		return ft.Host{Name: ft.HostID(name), Labels: ft.Labels{Rack: rack}, Capacity: r, Free: r}
	}
	pair := func(name string, huge int64) ft.Pair {
		return ft.Pair{
			Name: name, Primary: &ft.Instance{Domain: name + "p", Host: "host-a"}, Secondaries: []ft.Instance{{Domain: name + "s", Host: "host-b"}},
			Demand: ft.Resources{CPU: 1, MemoryMiB: 4096, HugeMiB: huge},
		}
	}
	s := ft.Snapshot{
		Version: ft.SnapshotVersion, Policy: ft.DefaultPolicy(),
		Hosts: []ft.Host{host("host-a", "r1", 8192, 0), host("host-b", "r1", 8192, 0), host("host-c", "r2", 8192, 2048), host("host-d", "r3", 9000, 8192)},
		Pairs: []ft.Pair{pair("huge", 4096), pair("plain", 0)},
	}
	want := map[string]ft.HostID{"huge": "host-d", "plain": "host-c"}
	for _, a := range []ft.Approach{ft.ApproachOptimal, ft.ApproachMove} {
		plan, err := planner.Plan(s, planner.Options{Approach: a})
		if err != nil || len(plan.Moves) != 2 {
			t.Fatalf("%v: %+v, %v", a, plan, err)
		}
		for _, m := range plan.Moves {
			if m.To != want[m.Pair] {
				t.Errorf("%v: %s goes to %s, want %s", a, m.Pair, m.To, want[m.Pair])
			}
		}
	}
	s.Hosts[3].State = ft.StateDead
	plan, err := planner.Plan(s, planner.Options{})
	if err != nil || len(plan.Unresolved) != 1 || !strings.Contains(plan.Unresolved[0].Reason, "memory in huge pages") {
		t.Errorf("without host-d: %+v, %v", plan.Unresolved, err)
	}
}

// If a pair uses huge pages, only hosts with enough of them can take one of its instances. A COLO secondary also needs the same
// amount of ordinary memory.
func TestPlaceInHugePages(t *testing.T) {
	host := func(name string, ordinary, huge int64) ft.Host {
		r := ft.Resources{CPU: 8, MemoryMiB: ordinary + huge, DiskGiB: 100, NICMbps: 1000, HugeMiB: huge}
		return ft.Host{Name: ft.HostID(name), Labels: ft.Labels{Rack: "r" + name}, Capacity: r, Free: r}
	}
	s := ft.Snapshot{
		Version: ft.SnapshotVersion, Policy: ft.DefaultPolicy(),
		Hosts: []ft.Host{host("a", 90000, 4095), host("b", 4096, 4096), host("c", 4095, 9000), host("d", 90000, 0)},
	}
	in := ft.Resources{CPU: 1, MemoryMiB: 4096, HugeMiB: 4096}
	for _, tt := range []struct {
		demand ft.Resources
		colo   bool
		want   [2]ft.HostID
	}{
		{demand: in, want: [2]ft.HostID{"c", "b"}},
		{demand: in, colo: true, want: [2]ft.HostID{"c", "b"}},
		{demand: ft.Resources{CPU: 1, MemoryMiB: 4096}, want: [2]ft.HostID{"a", "d"}},
	} {
		p, err := planner.Place(s, tt.demand, planner.PlaceOptions{COLO: tt.colo})
		if err != nil || len(p.Places) != 1 {
			t.Fatalf("%+v: %+v, %v", tt, p, err)
		}
		if got := [2]ft.HostID{p.Places[0].Primary, p.Places[0].Secondary}; got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
	s.Hosts[1].Free.MemoryMiB-- // b has 4095 MiB of ordinary memory left
	p, err := planner.Place(s, in, planner.PlaceOptions{COLO: true})
	if want := "no host has enough capacity for the secondary; nearest is b (1 MiB of memory short)"; err != nil || p.Reason != want || p.Remedy != "1 MiB of memory more on b" {
		t.Errorf("%q, %q, %v, want %q", p.Reason, p.Remedy, err, want)
	}
	if _, err := planner.Place(s, ft.Resources{CPU: 1, MemoryMiB: 1, HugeMiB: 2}, planner.PlaceOptions{}); err == nil {
		t.Error("more in huge pages than there is in all")
	}
}
