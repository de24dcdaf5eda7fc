package planner

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// Guests that leave hosts for maintenance never exceed a host's capacity, never go to a closed host, and never put a replicated
// pair into one fault domain. No other arrangement lets more guests leave.
func TestLeave(t *testing.T) {
	stuck := 0
	for seed := range uint64(400) {
		r := rand.New(rand.NewPCG(seed, 25))
		s := ft.Snapshot{Version: ft.SnapshotVersion, Policy: ft.DefaultPolicy()}
		capacity := ft.Resources{CPU: 64, MemoryMiB: 16 << 10}
		for h := range 5 {
			free := capacity
			free.MemoryMiB = 1024 * int64(r.IntN(9))
			s.Hosts = append(s.Hosts, ft.Host{
				Name: ft.HostID(fmt.Sprintf("h%d", h)), Labels: ft.Labels{Rack: fmt.Sprintf("r%d", h%3)}, State: ft.StateAlive,
				Capacity: capacity, Free: free, Cordoned: r.IntN(8) == 0,
			})
		}
		var guests []Leaver
		for g := range 2 + r.IntN(4) {
			name := fmt.Sprintf("g%d", g)
			instance := ft.Instance{Domain: name, Host: "h0", UUID: "u" + name}
			x := Leaver{Guest: ft.Pair{Name: "h0/" + name, Secondaries: []ft.Instance{instance}, Demand: ft.Resources{CPU: 1, MemoryMiB: 1024 * int64(1+r.IntN(5))}}}
			if r.IntN(3) == 0 {
				x.PrimaryOf = name
				s.Pairs = append(s.Pairs, ft.Pair{Name: name, Primary: new(instance), Secondaries: []ft.Instance{{Domain: name, Host: ft.HostID(fmt.Sprintf("h%d", 1+r.IntN(4))), UUID: "v" + name}}, Demand: x.Guest.Demand})
			}
			if r.IntN(4) == 0 {
				x.RefusingHosts, x.Why = []ft.HostID{"h1"}, "it says no"
			}
			guests = append(guests, x)
		}
		plan, err := Leave(s, []ft.HostID{"h0"}, guests)
		if err != nil {
			t.Fatal(err)
		}
		if len(plan.Moves)+len(plan.Unresolved) != len(guests) {
			t.Fatalf("seed %d: %d moves and %d problems for %d guests", seed, len(plan.Moves), len(plan.Unresolved), len(guests))
		}
		table := fdmatrix.Build(s)
		free := map[ft.HostID]int64{}
		for _, h := range s.Hosts {
			free[h.Name] = h.Free.MemoryMiB
		}
		legal := func(g *Leaver, h int) bool {
			host := &s.Hosts[h]
			if host.Name == "h0" || !host.Open() || slices.Contains(g.RefusingHosts, host.Name) || free[host.Name] < g.Guest.Demand.MemoryMiB {
				return false
			}
			for p, pair := range s.Pairs {
				if pair.Name == g.PrimaryOf && table.Layer(ft.LevelRack).Same(h, table.Rows[p].Secondary) {
					return false
				}
			}
			return true
		}
		for _, m := range plan.Moves {
			g := guests[slices.IndexFunc(guests, func(g Leaver) bool { return g.Guest.Name == m.Pair })]
			h := slices.IndexFunc(s.Hosts, func(h ft.Host) bool { return h.Name == m.To })
			if !legal(&g, h) {
				t.Errorf("seed %d: %v must not be: %+v", seed, m, s.Hosts[h])
			}
			free[m.To] -= g.Guest.Demand.MemoryMiB
		}
		for _, h := range s.Hosts {
			free[h.Name] = h.Free.MemoryMiB
		}
		var most func(n int) int
		most = func(n int) int {
			if n == len(guests) {
				return 0
			}
			best := most(n + 1)
			for h := range s.Hosts {
				if legal(&guests[n], h) {
					free[s.Hosts[h].Name] -= guests[n].Guest.Demand.MemoryMiB
					best = max(best, 1+most(n+1))
					free[s.Hosts[h].Name] += guests[n].Guest.Demand.MemoryMiB
				}
			}
			return best
		}
		if want := most(0); len(plan.Moves) != want {
			t.Errorf("seed %d: %d guests leave, %d can", seed, len(plan.Moves), want)
		}
		stuck += len(plan.Unresolved)
		for _, u := range plan.Unresolved {
			if u.Reason == "" || u.Remedy == "" {
				t.Errorf("seed %d: %+v", seed, u)
			}
		}
	}
	if stuck < 100 {
		t.Errorf("only %d guests had no place: the clusters are too easy", stuck)
	}
}

// The primary of a replicated pair that is a member of a group, or has placement rules, goes where neither gets worse.
func TestLeaveRespectsRulesAndGroups(t *testing.T) {
	s := ft.Snapshot{Version: ft.SnapshotVersion, Policy: ft.DefaultPolicy()}
	capacity := ft.Resources{CPU: 64, MemoryMiB: 64 << 10}
	for h := range 5 {
		free := capacity
		free.MemoryMiB -= int64(4096 * (4 - h)) // the later ones are emptier
		s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID(fmt.Sprintf("h%d", h)), Labels: ft.Labels{Rack: fmt.Sprintf("r%d", h)}, State: ft.StateAlive, Capacity: capacity, Free: free})
	}
	demand := ft.Resources{CPU: 1, MemoryMiB: 1024}
	at := func(name string, h int) ft.Instance {
		return ft.Instance{Domain: name, Host: s.Hosts[h].Name, UUID: "u-" + name}
	}
	member := func(name, pair string, h int) ft.GroupMember {
		return ft.GroupMember{Instance: at(name, h), Demand: demand, Pair: pair}
	}
	db, x := at("db", 0), at("x", 3)
	s.Pairs = []ft.Pair{
		{Name: "db", Primary: &db, Secondaries: []ft.Instance{at("db2", 1)}, Demand: demand},
		{Name: "x", Primary: &x, Secondaries: []ft.Instance{at("x2", 1)}, Demand: demand},
	}
	s.Rules = []ft.Rule{{Name: "apart", Type: ft.RuleAntiAffinity, Scope: ft.ScopePrimary, Level: ft.LevelHost, Members: []string{"db", "x"}}}
	s.Groups = []ft.Group{{Name: "pg", Keep: 2, Members: []ft.GroupMember{member("db", "db", 0), member("pg-2", "", 4), member("pg-3", "", 1)}}}
	plan, err := Leave(s, []ft.HostID{"h0"}, []Leaver{{Guest: ft.Pair{Name: "h0/db", Secondaries: []ft.Instance{db}, Demand: demand}, PrimaryOf: "db"}})
	if err != nil || len(plan.Moves) != 1 || plan.Moves[0].To != "h2" {
		t.Errorf("%+v %+v, %v: want h2: h1 has its secondary, h3 breaks the rule, h4 has a member of its group", plan.Moves, plan.Unresolved, err)
	}
	s.Hosts[2].Cordoned = true
	plan, err = Leave(s, []ft.HostID{"h0"}, []Leaver{{Guest: ft.Pair{Name: "h0/db", Secondaries: []ft.Instance{db}, Demand: demand}, PrimaryOf: "db"}})
	if err != nil || len(plan.Moves) != 0 || len(plan.Unresolved) != 1 || !strings.Contains(plan.Unresolved[0].Reason, "no other open host") {
		t.Errorf("%+v %+v, %v: want it to stay", plan.Moves, plan.Unresolved, err)
	}
}
