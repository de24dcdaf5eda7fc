package reserve_test

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
)

// threeHosts returns hosts a, b and c with 8 GiB and 16 vCPUs each, in a rack each. Each placement, such as "ab", is a guest with
// 2 GiB and 1 vCPU on the first host, and its replica on the second.
func threeHosts(mode ft.ReserveMode, placements ...string) ft.Snapshot {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	s.Policy.Reserve = mode
	whole, guest := ft.Resources{CPU: 16, MemoryMiB: 8192}, ft.Resources{CPU: 1, MemoryMiB: 2048}
	for _, name := range []string{"a", "b", "c"} {
		s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID(name), Labels: ft.Labels{Rack: "r" + name}, Capacity: whole, Free: whole})
	}
	for i, at := range placements {
		name := "vm" + string(rune('1'+i))
		s.Pairs = append(s.Pairs, ft.Pair{
			Name: name, Mechanism: ft.MechanismMirror, Demand: guest,
			Primary: &ft.Instance{Domain: name, Host: ft.HostID(at[:1])}, Secondaries: []ft.Instance{{Domain: name, Host: ft.HostID(at[1:])}},
		})
		for _, h := range at {
			s.Hosts[h-'a'].Free = s.Hosts[h-'a'].Free.Sub(guest).Clamp(whole)
		}
	}
	return s
}

func TestUseFollowsFromFree(t *testing.T) {
	for _, mode := range []ft.ReserveMode{ft.ReserveEachReplica, ft.ReserveOneFailure} {
		s := threeHosts(mode, "ab", "ba")
		s.Hosts[0].Free.MemoryMiB -= 1024 // an unprotected guest
		if got, want := reserve.Of(s).Host("a").Usage().Used, (ft.Compute{CPU: 1, MemoryMiB: 3072}); got != want {
			t.Errorf("%v: got %v used, want %v", mode, got, want)
		}
		overbooked := threeHosts(mode, "ab", "ab", "ac", "ba", "ca")
		if got := reserve.Of(overbooked).Host("a").Usage().Used.MemoryMiB; got != 6144 {
			t.Errorf("%v: got %d MiB used on a host with nothing free, want 6144", mode, got)
		}
	}
}

func TestTheLowestPriorityIsShort(t *testing.T) {
	s := threeHosts(ft.ReserveEachReplica, "ac", "ac")
	s.Hosts[2].Used = ft.Compute{CPU: 1, MemoryMiB: 5120}
	s.Pairs[1].Priority = 1
	got := reserve.Of(s).Shortages()
	const want = "c would be 1 GiB of memory short to start it after the loss of rack ra"
	if len(got) != 1 || got[0].Pair != "vm1" || got[0].Reason() != want {
		t.Errorf("got %+v, want vm1 with the reason %q", got, want)
	}
}

func TestHeadroom(t *testing.T) {
	tests := []struct {
		name string
		s    ft.Snapshot
		want ft.Compute
	}{
		{"half of an empty cluster", threeHosts(ft.ReserveEachReplica), ft.Compute{CPU: 24, MemoryMiB: 12288}},
		{"two of three empty hosts", threeHosts(ft.ReserveOneFailure), ft.Compute{CPU: 32, MemoryMiB: 16384}},
		{"less a guest", threeHosts(ft.ReserveOneFailure, "ab"), ft.Compute{CPU: 31, MemoryMiB: 16384 - 2048 - 64}},
		{"nothing while a guest is short", threeHosts(ft.ReserveOneFailure, "ab", "ab", "ab", "bc", "bc"), ft.Compute{}},
	}
	for _, test := range tests {
		if got := reserve.Of(test.s).Headroom(); got != test.want {
			t.Errorf("%s: got %#v, want %#v", test.name, got, test.want)
		}
	}
}

func TestAdmission(t *testing.T) {
	// Host b runs two guests, and reserves the rest of its memory for two guests of host a.
	s := threeHosts(ft.ReserveOneFailure, "ab", "ab", "bc", "bc", "ac")
	c, another := reserve.Of(s), &s.Pairs[4]
	b, from := c.Host("b"), c.Host("a")
	resident := *another
	resident.Resident, resident.Demand.MemoryMiB = true, 4096
	tests := []struct {
		name    string
		got     ft.Compute
		wantMiB int64
	}{
		{"a new replica needs its reserve", b.MissingToAdd(another, from), 2048},
		{"a guest from another rack needs only the overhead", b.MissingToAdd(another, c.Host("c")), 64},
		{"a replacement is always taken", b.MissingToReplace(another, from), 0},
		{"locked memory must be there", b.MissingToReplace(&resident, from), 128},
		{"a new guest keeps the reserve", b.MissingToRun(ft.Compute{MemoryMiB: 1024}), 1024},
		{"a switchover may use the reserve", b.MissingToStart(&s.Pairs[0]), 0},
	}
	for _, test := range tests {
		if test.got != (ft.Compute{MemoryMiB: test.wantMiB}) {
			t.Errorf("%s: got %#v missing, want %d MiB", test.name, test.got, test.wantMiB)
		}
	}
}
