package planner_test

import (
	"fmt"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// racks returns a cluster of equal hosts, each in its own rack, with pairs that use half of each host.
func racks(hosts int, used int64) ft.Snapshot {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	whole := ft.Resources{CPU: 10, MemoryMiB: 10, DiskGiB: 10, NICMbps: 10}
	for i := range hosts {
		s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID(fmt.Sprint("h", i)), Labels: ft.Labels{Rack: fmt.Sprint("r", i)}, Capacity: whole, Free: whole})
	}
	for i := range hosts {
		for n := range used / 2 {
			name := fmt.Sprintf("vm-%d-%d", i, n)
			p := ft.Pair{
				Name: name, Demand: ft.Resources{CPU: 1, MemoryMiB: 1, DiskGiB: 1, NICMbps: 1},
				Primary: &ft.Instance{Domain: name, Host: s.Hosts[i].Name}, Secondaries: []ft.Instance{{Domain: name + "-s", Host: s.Hosts[(i+1)%hosts].Name}},
			}
			for _, h := range []int{i, (i + 1) % hosts} {
				s.Hosts[h].Free = s.Hosts[h].Free.Sub(p.Demand)
			}
			s.Pairs = append(s.Pairs, p)
		}
	}
	return s
}

// The suggested number of hosts is enough, and one fewer is not.
func TestSuppose(t *testing.T) {
	full := racks(4, 10)
	v, err := planner.Suppose(full, planner.WhatIfOptions{})
	if err != nil || v.NPlusOne || v.Buy == nil || v.More.Fit != 0 {
		t.Fatalf("%+v, %v: want no N+1, no room, and what to buy", v, err)
	}
	for fewer, want := range []bool{true, false} {
		buy := *v.Buy
		if buy.Count -= fewer; buy.Count == 0 {
			continue
		}
		then, err := planner.Suppose(full, planner.WhatIfOptions{Hosts: []planner.NewHosts{buy}})
		if err != nil || then.NPlusOne != want || then.Hosts != 4+buy.Count {
			t.Errorf("with %d more hosts: N+1 %v in %d hosts, %v; want %v", buy.Count, then.NPlusOne, then.Hosts, err, want)
		}
	}
	instance := racks(4, 4) // each host has 6 of 10 free, which is enough for 24 instances in all
	v, err = planner.Suppose(instance, planner.WhatIfOptions{Add: []planner.NewPairs{{Count: 5, Demand: instance.Pairs[0].Demand}}})
	if err != nil || v.Added[0].Fit != 5 || v.More.Fit != 7 || v.More.Reason == "" {
		t.Errorf("%+v, %v: want 5 to fit, and 7 more", v, err)
	}
	v, err = planner.Suppose(instance, planner.WhatIfOptions{Remove: []string{"h0"}})
	if err != nil || v.Hosts != 3 || len(v.Homeless) > 0 || v.More.Fit != (30-16)/2 {
		t.Errorf("%+v, %v: want all pairs on 3 hosts, and room for 7 more", v, err)
	}
	// Pairs without a place are in rules, and the host has a member of a group.
	full.Rules = []ft.Rule{{Name: "apart", Type: ft.RuleAntiAffinity, Members: []string{full.Pairs[0].Name, full.Pairs[1].Name}, Level: ft.LevelHost}}
	full.Groups = []ft.Group{{Name: "db", Keep: 1, Members: []ft.GroupMember{{Instance: ft.Instance{Domain: "pg-1", Host: "h0"}}, {Instance: ft.Instance{Domain: "pg-2", Host: "h1"}}}}}
	v, err = planner.Suppose(full, planner.WhatIfOptions{Remove: []string{"h0"}})
	if err != nil || len(v.Homeless) == 0 {
		t.Errorf("%+v, %v: want pairs without a place", v, err)
	}
	if _, err := planner.Suppose(instance, planner.WhatIfOptions{Remove: []string{"h0", "h1", "h2", "h3"}}); err == nil {
		t.Error("a cluster without hosts is taken")
	}
}

// If several sizes of guests are equally common, the free capacity is expressed in the largest size, whatever the guests' names
// are.
func TestSupposeTakesTheLargestOfCommonSizes(t *testing.T) {
	for larger := range 2 {
		s := racks(4, 4)
		for i := range s.Pairs {
			if i%2 == larger {
				s.Pairs[i].Demand.MemoryMiB = 2
			}
		}
		if v, err := planner.Suppose(s, planner.WhatIfOptions{}); err != nil || v.More.Demand.MemoryMiB != 2 {
			t.Errorf("pair %d is larger: more guests of %d MiB, %v; want 2 MiB", larger, v.More.Demand.MemoryMiB, err)
		}
	}
}

// What to buy is enough for every guest, not only for those that have a place without it, and one host fewer is not enough.
func TestPurchase(t *testing.T) {
	tiny := ft.Resources{CPU: 1, MemoryMiB: 1, DiskGiB: 1, NICMbps: 1}
	across := racks(6, 6) // each pair in two datacenters, and on two of three power feeds
	for i := range across.Hosts {
		across.Hosts[i].Labels.Datacenter, across.Hosts[i].Labels.More = fmt.Sprint("dc", i%2), ft.MoreLabels(fmt.Sprint("power=", i%3))
	}
	for name, tt := range map[string]struct {
		in              ft.Snapshot
		o               planner.WhatIfOptions
		homeless, apart bool
	}{
		"removed hosts leave pairs without a place": {in: racks(4, 8), o: planner.WhatIfOptions{Remove: []string{"h0", "h1"}}, homeless: true, apart: true},
		"new guests have no place":                  {in: racks(4, 6), o: planner.WhatIfOptions{Add: []planner.NewPairs{{Count: 16, Demand: tiny}}}, apart: true},
		"any power feed may fail":                   {in: across, o: planner.WhatIfOptions{FailAny: "power", Add: []planner.NewPairs{{Count: 3, Demand: tiny}}}},
		"any datacenter may fail":                   {in: across, o: planner.WhatIfOptions{FailAny: "datacenter"}},
	} {
		t.Run(name, func(t *testing.T) {
			v, err := planner.Suppose(tt.in, tt.o)
			if err != nil || v.NPlusOne || v.Buy == nil || len(v.Homeless) > 0 != tt.homeless || v.Buy.Apart != tt.apart {
				t.Fatalf("%+v, buy %+v, %v: want no N+1, and what to buy", v, v.Buy, err)
			}
			for fewer := range 2 {
				buy := *v.Buy
				if buy.Count -= fewer; buy.Count == 0 {
					continue
				}
				o := tt.o
				o.Hosts = []planner.NewHosts{buy}
				then, err := planner.Suppose(tt.in, o)
				if err != nil || then.NPlusOne != (fewer == 0) {
					t.Errorf("with %d more hosts at %+v: N+1 %v, %v, %v", buy.Count, buy.Labels, then.NPlusOne, then.Why, err)
				}
			}
		})
	}
}

// Members of a group leave a removed host, as in a drain, and so does a pair with both instances on removed hosts.
func TestSupposeEmptiesRemovedHosts(t *testing.T) {
	s := racks(5, 2)
	s.Groups = []ft.Group{{Name: "db", Keep: 2}}
	for i := range 3 {
		s.Groups[0].Members = append(s.Groups[0].Members, ft.GroupMember{Instance: ft.Instance{Domain: fmt.Sprint("pg-", i), Host: s.Hosts[i].Name}, Demand: s.Pairs[0].Demand})
	}
	v, err := planner.Suppose(s, planner.WhatIfOptions{Remove: []string{"h0", "h1"}})
	if err != nil || !v.NPlusOne || len(v.Homeless) > 0 || v.Hosts != 3 {
		t.Errorf("%+v, %v: want all guests on 3 hosts, and N+1", v, err)
	}
	s.Pairs[0].Secondaries = nil // a pair without a secondary goes elsewhere without one
	v, err = planner.Suppose(s, planner.WhatIfOptions{Remove: []string{"h0", "h1"}})
	if err != nil || v.NPlusOne || len(v.Homeless) > 0 || fmt.Sprint(v.Why) != "[1 guest is without a replica that could take over: vm-0-0]" {
		t.Errorf("%+v, %v: want all guests on 3 hosts, and one without a secondary", v, err)
	}
}
