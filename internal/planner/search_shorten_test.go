package planner

import (
	"slices"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// No move of a plan is unnecessary: without it, the others are no longer possible one after another, or more
// pairs are left.
func TestNoMoveToSpare(t *testing.T) {
	tier.Check(t)
	detours := 0
	for _, seed := range []uint64{1, 2} {
		table := fdmatrix.Build(clusterOf(mixed, 12, 4, 0.01, false, seed))
		w := newWorld(table, Options{})
		bad := len(w.pairsToMove())
		w.optimal(levelLoad)
		left := len(w.pairsToMove())
		detours += len(w.hops) - (bad - left)
		for i, h := range w.hops {
			then := newWorld(table, Options{})
			follow := func(hops []hop) bool {
				return !slices.ContainsFunc(hops, func(h hop) bool {
					if h.to != then.secondaryHost[h.pair] && !then.mayGo(h.pair, h.to) {
						return true
					}
					then.put(h.pair, h.to)
					return false
				})
			}
			if follow(w.hops[:i]) && follow(w.hops[i+1:]) && len(then.pairsToMove()) <= left {
				t.Errorf("seed %d: move %d of %d, %s to %s, can be left out", seed, i+1, len(w.hops), w.snap.Pairs[h.pair].Name, w.snap.Hosts[h.to].Name)
			}
		}
	}
	if detours < 10 {
		t.Errorf("%d moves more than violations: the test shows nothing", detours)
	}
}

// shorten removes an intermediate stop, and all moves of a secondary that might as well stay. If another
// secondary then finds its host full, it goes to a different one.
func TestShorten(t *testing.T) {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	for name, free := range map[ft.HostID]int64{"a": 0, "b": 2, "c": 2, "d": 2} {
		rack := map[ft.HostID]string{"a": "r1", "b": "r2", "c": "r3", "d": "r4"}[name]
		s.Hosts = append(s.Hosts, ft.Host{Name: name, Labels: ft.Labels{Rack: rack}, Capacity: ft.Resources{CPU: 9}, Free: ft.Resources{CPU: free}})
	}
	for name, on := range map[string]ft.HostID{"bad": "a", "ok": "b", "wide": "a"} {
		s.Pairs = append(s.Pairs, ft.Pair{Name: name, Primary: &ft.Instance{Domain: name + "p", Host: "a"}, Secondaries: []ft.Instance{{Domain: name + "s", Host: on}}, Demand: ft.Resources{CPU: 2}})
	}
	table := fdmatrix.Build(s.Natural())
	const a, b, c, d = 0, 1, 2, 3
	const bad, ok, wide = 0, 1, 2
	for _, test := range []struct {
		what       string
		plan, want [][2]int // pair and host
	}{
		{"a stop", [][2]int{{bad, c}, {bad, d}, {wide, c}}, [][2]int{{bad, c}, {wide, b}}},
		{"a way there and back", [][2]int{{ok, d}, {bad, c}, {ok, b}, {wide, d}}, [][2]int{{bad, c}, {wide, b}}},
		{"one that may stay", [][2]int{{bad, c}, {ok, d}, {wide, b}}, [][2]int{{bad, c}, {wide, b}}},
		{"a host that has no room then", [][2]int{{ok, c}, {bad, b}, {wide, d}}, [][2]int{{bad, b}, {wide, d}}},
		{"none to spare", [][2]int{{bad, b}, {wide, c}}, [][2]int{{bad, b}, {wide, c}}},
	} {
		x := newSearch(newModel(newWorld(table, Options{})), 1, 0)
		for _, m := range test.plan {
			x.move(m[0], m[1])
		}
		x.shorten()
		var got [][2]int
		for _, m := range x.moves {
			got = append(got, [2]int{int(m.pair), int(m.to)})
		}
		if !slices.Equal(got, test.want) || x.unsolved > 0 {
			t.Errorf("%s: %v becomes %v and leaves %d, want %v", test.what, test.plan, got, x.unsolved, test.want)
		}
	}
}
