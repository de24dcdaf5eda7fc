package reserve_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
)

// randomCluster returns up to six hosts in pods, racks and power feeds, with guests of every kind. Many hosts are overbooked.
func randomCluster(rnd *rand.Rand) ft.Snapshot {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	s.Policy.Reserve = ft.ReserveMode(rnd.IntN(2))
	s.Policy.Separation = []ft.Level{ft.LevelHost, ft.LevelRack, ft.LevelRack}[rnd.IntN(3)]
	if rnd.IntN(3) == 0 {
		s.Policy.Keys = []string{"power"}
	}
	for i := range 2 + rnd.IntN(5) {
		power := []ft.MoreLabels{"power=a", "power=b", "power=c", "power=a,b"}[rnd.IntN(4)]
		s.Hosts = append(s.Hosts, ft.Host{
			Name: ft.HostID(fmt.Sprint("h", i)), Labels: ft.Labels{Pod: fmt.Sprint("p", rnd.IntN(2)), Rack: fmt.Sprint("r", rnd.IntN(2)), More: power},
			Capacity: ft.Resources{CPU: 12 + rnd.Int64N(12), MemoryMiB: 8192 + 1024*rnd.Int64N(8)},
			Used:     ft.Compute{CPU: 1 + rnd.Int64N(12), MemoryMiB: 1024 * (1 + rnd.Int64N(7))},
		})
	}
	for i := range rnd.IntN(12) {
		s.Pairs = append(s.Pairs, randomPair(rnd, s.Hosts, fmt.Sprint("vm", i)))
	}
	return s
}

func randomPair(rnd *rand.Rand, hosts []ft.Host, name string) ft.Pair {
	var copies []ft.Instance
	for _, h := range rnd.Perm(len(hosts))[:min(len(hosts), 2+rnd.IntN(2))] {
		copies = append(copies, ft.Instance{Domain: name, Host: hosts[h].Name})
	}
	p := ft.Pair{
		Name: name, Mechanism: ft.MechanismMirror, Primary: &copies[0], Priority: rnd.IntN(3),
		Demand: ft.Resources{CPU: 1 + rnd.Int64N(4), MemoryMiB: 512 << rnd.IntN(4)},
	}
	p.Secondaries = copies[1:]
	switch rnd.IntN(12) {
	case 0:
		p.Resident = true
	case 1:
		p.Separation = ft.LevelPod
	case 2:
		p.SeparateBy = ft.SeparateBy{"power"}
	case 3:
		p.Off = p.Primary
	case 4:
		p.Mechanism, p.Secondaries = ft.MechanismReplicated, p.Secondaries[:min(1, len(p.Secondaries))]
	}
	return p
}

// loss is the failure of one fault domain, as the set of its hosts.
type loss struct {
	label string
	hosts map[ft.HostID]bool
}

// everyLoss lists the fault domains of every label, once for each of their hosts.
func everyLoss(s ft.Snapshot) (all []loss) {
	for _, a := range s.Hosts {
		together := map[string]func(b ft.Host) bool{
			"host":  func(b ft.Host) bool { return a.Name == b.Name },
			"rack":  func(b ft.Host) bool { return a.Labels.Pod == b.Labels.Pod && a.Labels.Rack == b.Labels.Rack },
			"pod":   func(b ft.Host) bool { return a.Labels.Pod == b.Labels.Pod },
			"power": func(b ft.Host) bool { return a.Labels.More == b.Labels.More && a.Labels.More != "power=a,b" },
		}
		for label, same := range together {
			l := loss{label, map[ft.HostID]bool{}}
			for _, b := range s.Hosts {
				l.hosts[b.Name] = same(b)
			}
			all = append(all, l)
		}
	}
	return all
}

// bruteForce plays every loss on one host, guest by guest. It returns what the host must reserve, and the guests that do not start.
func bruteForce(s ft.Snapshot, h ft.Host) (reserved ft.Compute, short []string) {
	var here []ft.Pair
	for _, p := range s.Pairs {
		if p.Mechanism == ft.MechanismMirror && p.Off == nil && p.HasSecondaryOn(h.Name) {
			here = append(here, p)
		}
	}
	slices.SortFunc(here, func(a, b ft.Pair) int { return cmp.Or(b.Priority-a.Priority, cmp.Compare(a.Name, b.Name)) })
	// occupied returns what the replicas use while the named ones run.
	occupied := func(running ...string) (sum ft.Compute) {
		for _, p := range here {
			switch {
			case slices.Contains(running, p.Name):
				sum = sum.Add(ft.Compute{CPU: p.Demand.CPU, MemoryMiB: p.Demand.MemoryMiB})
			case p.Resident:
				sum.MemoryMiB += p.Demand.MemoryMiB
			default:
				sum.MemoryMiB += 64
			}
		}
		return sum
	}
	reserved = occupied()
	for _, l := range everyLoss(s) {
		matters := l.label == "host" || l.label == s.Policy.Separation.String() || slices.Contains(s.Policy.Keys, l.label)
		var sent, started []string
		for _, p := range here {
			if l.hosts[p.Primary.Host] && !l.hosts[h.Name] {
				sent = append(sent, p.Name)
				matters = matters || p.Separation.String() == l.label || slices.Contains(p.SeparateBy, l.label)
			}
		}
		if !matters {
			continue
		}
		reserved = reserved.Max(occupied(sent...))
		for _, name := range sent {
			use := h.Used.Add(occupied(append(started, name)...))
			if use.MemoryMiB <= h.Capacity.MemoryMiB {
				started = append(started, name)
			}
			if use.CPU > h.Capacity.CPU || use.MemoryMiB > h.Capacity.MemoryMiB {
				short = append(short, name)
			}
		}
	}
	if s.Policy.Reserve == ft.ReserveEachReplica {
		var all []string
		for _, p := range here {
			all = append(all, p.Name)
		}
		reserved = occupied(all...)
	}
	slices.Sort(short)
	return reserved, slices.Compact(short)
}

func TestReservesMatchBruteForce(t *testing.T) {
	shortHosts := 0
	for seed := range uint64(3000) {
		s := randomCluster(rand.New(rand.NewPCG(seed, 1)))
		c := reserve.Of(s)
		for _, h := range s.Hosts {
			reserved, short := bruteForce(s, h)
			want := reserve.Usage{Capacity: h.Capacity.Compute(), Used: h.Used, Reserved: reserved, Free: h.Capacity.Compute().Sub(h.Used).Sub(reserved)}
			if got := c.Host(h.Name).Usage(); got != want {
				t.Fatalf("seed %d, %s: got %#v, want %#v", seed, h.Name, got, want)
			}
			shortages := c.Host(h.Name).Shortages()
			if !slices.IsSortedFunc(shortages, func(a, b reserve.Shortage) int { return a.Priority - b.Priority }) {
				t.Fatalf("seed %d, %s: the lowest priority is not first in %v", seed, h.Name, shortages)
			}
			var got []string
			for _, x := range shortages {
				got = append(got, x.Pair)
			}
			if slices.Sort(got); !slices.Equal(got, short) {
				t.Fatalf("seed %d, %s: got the shortages %v, want %v", seed, h.Name, got, short)
			}
			shortHosts += min(1, len(short))
		}
	}
	if shortHosts < 1000 {
		t.Errorf("only %d hosts are short, so the clusters test too little", shortHosts)
	}
}

// Try predicts, Add counts and Remove undoes exactly what brute force finds for the cluster with one more replica.
func TestChangesMatchBruteForce(t *testing.T) {
	for seed := range uint64(3000) {
		rnd := rand.New(rand.NewPCG(seed, 2))
		s := randomCluster(rnd)
		p := randomPair(rnd, s.Hosts, "new")
		p.Mechanism, p.Off = ft.MechanismMirror, nil
		c := reserve.Of(s)
		h, from := c.HostOf(p.FirstSecondary()), c.HostOf(p.Primary)
		facts := s.Hosts[slices.IndexFunc(s.Hosts, func(x ft.Host) bool { return x.Name == h.Name() })]
		before := h.Usage()
		s.Pairs = append(slices.Clip(s.Pairs), p)
		reserved, short := bruteForce(s, facts)
		want := facts.Capacity.Compute().Sub(facts.Used).Sub(reserved)
		trial := h.Try(&p, from)
		if trial.Free != want || trial.Missing != (ft.Compute{}).Sub(want).Max(ft.Compute{}) {
			t.Fatalf("seed %d: Try gives %#v, want %#v free", seed, trial, want)
		}
		if trial.Missing.IsZero() && len(short) > 0 {
			t.Fatalf("seed %d: the replica is admitted, but %v could not start", seed, short)
		}
		h.Add(&p, from)
		if got := h.Usage().Free; got != want {
			t.Fatalf("seed %d: got %#v free after Add, want %#v", seed, got, want)
		}
		h.Remove(&p)
		if got := h.Usage(); got != before {
			t.Fatalf("seed %d: got %#v after Remove, want %#v", seed, got, before)
		}
	}
}
