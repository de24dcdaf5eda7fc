package planner

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/snapshot"
)

// restricted is setsOn for a cluster whose first guest is allowed only on the hosts with the given letters.
func restricted(text, letters string) ft.Snapshot {
	s := setsOn(text)
	s.Pairs[0].AllowedHosts = strings.Split(letters, "")
	return s
}

func TestPlansForRestrictedGuests(t *testing.T) {
	tests := []struct {
		name, cluster, allowed string
		o                      Options
		want                   string
	}{
		{name: "all copies are allowed", cluster: "ac", allowed: "ac"},
		{name: "the replica is outside", cluster: "ac", allowed: "abf", want: "g0 move c>f[]"},
		{name: "the approach move", cluster: "ac", allowed: "abf", o: Options{Approach: ft.ApproachMove}, want: "g0 move c>f[]"},
		{name: "the guest is outside", cluster: "ac", allowed: "ce", want: "g0 rule"},
		{name: "both are outside", cluster: "ac", allowed: "bf", want: "g0 move c>f[], g0 rule"},
		{name: "the replica stays rather than join its guest's rack", cluster: "ac", allowed: "ab", want: "g0 no-fault-domain"},
		{name: "old images on another host are not reused", cluster: "ac bare=0 former=c", allowed: "af", want: "g0 protect >f[]"},
		{name: "a drain finds no allowed host", cluster: "ac drain=c", allowed: "ac", want: "g0 no-fault-domain"},
		{name: "the drain of another host leaves it alone", cluster: "ac drain=e", allowed: "af", o: Options{DrainOnly: true}},
		{name: "the guest's own host is drained", cluster: "ac drain=a", allowed: "af", o: Options{DrainOnly: true}, want: "g0 move c>f[]"},
		{name: "one of two replicas is outside", cluster: "ace", allowed: "acd", want: "g0 move e>d[]"},
		{name: "the surplus replica is the one outside", cluster: "ace wants=1", allowed: "ae", want: "g0 shrink c>e[]"},
	}
	for _, test := range tests {
		plan, err := Plan(restricted(test.cluster, test.allowed), test.o)
		if got := inShort(plan); err != nil || got != test.want {
			t.Errorf("%s: got %q, %v; want %q", test.name, got, err, test.want)
		}
	}
}

func randomRestrictedCluster(r *rand.Rand) ft.Snapshot {
	letters := func(n int) (some string) {
		for _, h := range r.Perm(6)[:n] {
			some += string(rune('a' + h))
		}
		return some
	}
	var places []string
	for range 2 + r.IntN(5) {
		places = append(places, letters(2+r.IntN(4)/3))
	}
	s := mirroredOn(places...)
	for i := range s.Pairs {
		if r.IntN(4) > 0 {
			s.Pairs[i].AllowedHosts = strings.Split(letters(2+r.IntN(4)), "")
		}
	}
	for i := range s.Hosts {
		s.Hosts[i].Draining = r.IntN(10) == 0
		s.Hosts[i].Free.CPU = []int64{0, 1, 1, 8}[r.IntN(4)]
	}
	return s
}

// Whatever a plan is for, it moves no replica to a host that is not allowed, and never leaves a guest without a replica in another
// rack if it had one. A replica remains outside only if the plan says so, and the next plan has nothing to do.
func TestNoPlanBreaksARestriction(t *testing.T) {
	tier.Check(t)
	r, repairs := rand.New(rand.NewPCG(3, 4)), 0
	for range 300 {
		s, err := snapshot.Decode(bytes.NewReader(randomRestrictedCluster(r).Canonical()))
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range []Options{{}, {Approach: ft.ApproachSwap}, {Approach: ft.ApproachMove}, {Even: 0.1}, {LevelGain: 0.05}, {DrainOnly: true}} {
			plan, err := Plan(s, o)
			if err != nil {
				t.Fatalf("%v\n%s", err, s.Canonical())
			}
			after := s
			for _, m := range plan.Moves {
				p := slices.IndexFunc(s.Pairs, func(p ft.Pair) bool { return p.Name == m.Pair })
				allowed := s.Pairs[p].AllowedHosts
				wasApart := fdmatrix.Build(after).Rows[p].Placed == ft.PairCompliant
				after = Apply(after, ft.Plan{Moves: []ft.Move{m}})
				isApart := fdmatrix.Build(after).Rows[p].Placed == ft.PairCompliant
				if len(allowed) > 0 && !slices.Contains(allowed, string(m.To)) || wasApart && !isApart {
					t.Fatalf("%+v: %+v\n%s", o, m, s.Canonical())
				}
				repairs += boolToInt(len(allowed) > 0 && !slices.Contains(allowed, string(m.From)))
			}
			for _, p := range after.Pairs {
				isListed := slices.ContainsFunc(plan.Unresolved, func(u ft.Problem) bool { return u.Pair == p.Name })
				if len(p.DisallowedHosts(s.Hosts)) > 0 && !isListed && !o.DrainOnly {
					t.Fatalf("%+v: %s stays outside, but the plan is %q\n%s", o, p.Name, inShort(plan), s.Canonical())
				}
			}
			if next, _ := Plan(after, o); len(next.Moves) > 0 && o.Even+o.LevelGain == 0 {
				t.Fatalf("%+v: %q is followed by %q\n%s", o, inShort(plan), inShort(next), s.Canonical())
			}
		}
	}
	if repairs == 0 {
		t.Error("no plan moved a replica off a host that is not allowed")
	}
}

func TestARouteUsesOnlyAllowedHosts(t *testing.T) {
	for _, test := range []struct{ cluster, allowed, target, want string }{
		{"ac", "ae", "c", "c cannot take it (not among the allowed hosts)"},
		{"ac", "ac", "e", "e cannot take it (not among the allowed hosts)"},
		{"ac", "abe", "b", "b cannot take it (in rack r1, like the guest)"},
		{"ac", "af", "rack=r3", "to f via  leaves c"},
		{"ace", "abe", "b", "to b via e leaves a"},
	} {
		route, err := RouteTo(restricted(test.cluster, test.allowed), "g0", test.target)
		if got := fmt.Sprintf("to %s via %s leaves %s %v", route.To, route.Via, route.Leaves, err); !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %q", test, got)
		}
	}
	crowded := restricted("ac ac ac", "ae")
	for _, route := range Switchovers(crowded, func(pair string) bool { return pair == "g0" }) {
		t.Errorf("got the switchover %+v, want none to a host that is not allowed", route)
	}
}

func TestADrillUsesOnlyAllowedHosts(t *testing.T) {
	for _, test := range []struct{ cluster, allowed, want string }{
		{"ac", "acf", "on c, new [f] true"},
		{"ac", "ac", "on c, new [] false"},
		{"ac", "af", "on c, new [f] true"}, // An existing replica may take over.
		{"ace", "abde", "on e, new [b] true"},
	} {
		d, err := Drill(restricted(test.cluster, test.allowed), []string{"a"}, DrillOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("on %s, new %v %v", d.Pairs[0].RunsOn, d.Pairs[0].NewHosts(), d.OK()); got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

func TestPlaceAndWhatIfUseOnlyAllowedHosts(t *testing.T) {
	demand, allowed := ft.Resources{CPU: 4, MemoryMiB: 1024}, ft.AllowedHosts{"b", "f"}
	placed, err := Place(mirroredOn(), demand, PlaceOptions{Copies: 10, AllowedHosts: allowed})
	if err != nil || len(placed.Places) != 4 {
		t.Fatalf("got %+v, %v; want the 4 guests that fit on b and f", placed.Places, err)
	}
	for _, h := range placed.Hosts {
		if isOutside := !slices.Contains(allowed, string(h.Host)); isOutside != (h.Excluded == ft.ExcludedNotAllowed) {
			t.Errorf("got the verdict %q on %s", h.Excluded, h.Host)
		}
	}
	added, err := Suppose(mirroredOn(), WhatIfOptions{Add: []NewPairs{{Count: 1, Demand: demand}}, AllowedHosts: allowed})
	if err != nil || added.NPlusOne || added.More.Fit != 3 {
		t.Errorf("got %+v, %v; want 3 more, and no N+1 with two allowed hosts", added, err)
	}
	removed, err := Suppose(restricted("ac", "ac"), WhatIfOptions{Remove: []string{"c"}})
	if err != nil || !slices.Equal(removed.Homeless, []string{"g0"}) {
		t.Errorf("got %+v, %v; want g0 without a place", removed, err)
	}
}
