package planner

import (
	"fmt"
	"strings"
	"testing"

	"ftagent/internal/ft"
)

// mirroredOn returns the hosts a to f, two in each rack, with a guest for each word: its host, and those of its replicas.
func mirroredOn(places ...string) ft.Snapshot {
	s := ft.Snapshot{Version: ft.SnapshotVersion, Policy: ft.DefaultPolicy()}
	all, demand := ft.Resources{CPU: 16, MemoryMiB: 16 << 10}, ft.Resources{CPU: 1, MemoryMiB: 1 << 10}
	for i, name := range "abcdef" {
		s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID(name), Labels: ft.Labels{Rack: fmt.Sprint("r", i/2+1)}, Capacity: all, Free: all})
	}
	for i, at := range places {
		name := fmt.Sprint("g", i)
		instance := func(h byte) *ft.Instance {
			s.Hosts[h-'a'].Free = s.Hosts[h-'a'].Free.Sub(demand)
			return &ft.Instance{Domain: name, UUID: name, Host: ft.HostID(h)}
		}
		s.Pairs = append(s.Pairs, ft.Pair{Name: name, Mechanism: ft.MechanismMirror, Primary: instance(at[0]), Secondaries: []ft.Instance{*instance(at[1])}, Demand: demand})
		for _, h := range []byte(at[2:]) {
			s.Pairs[i].Secondaries, s.Pairs[i].Replicas = append(s.Pairs[i].Secondaries, *instance(h)), len(at)-1
		}
	}
	return s
}

func TestWayTo(t *testing.T) {
	for _, tt := range []struct {
		target, want string
		change       func(*ft.Snapshot)
	}{
		{target: "a", want: "to a via  leaves ."},
		{target: "rack=r1", want: "to a via  leaves ."},
		{target: "rack=r2", want: "to c via  leaves ."},
		{target: "d", want: "to d via  leaves c"},
		{target: "rack=r3", want: "to f via  leaves c"},
		{target: "b", want: "to b via c leaves a"},
		{target: "rack=r2", want: "to d via  leaves c", change: func(s *ft.Snapshot) { s.Hosts[2].Cordoned = true }},
		{target: "c", want: "c cannot take it (cordoned)", change: func(s *ft.Snapshot) { s.Hosts[2].Cordoned = true }},
		{target: "b", want: "b cannot take it", change: func(s *ft.Snapshot) { s.Hosts[1].Free.MemoryMiB = 1 }},
		{target: "d", want: "pinned to c", change: func(s *ft.Snapshot) { s.Pairs[0].Pinned = true }},
		{target: "d", want: "is not mirrored", change: func(s *ft.Snapshot) { s.Pairs[0].Mechanism = ft.MechanismCOLO }},
		{target: "d", want: "is not running with a replica", change: func(s *ft.Snapshot) { s.Pairs[0].Secondaries = nil }},
		{target: "z", want: `"z"`},
	} {
		s := mirroredOn("ac", "ea")
		if tt.change != nil {
			tt.change(&s)
		}
		w, err := RouteTo(s, "g0", tt.target)
		if got := fmt.Sprintf("to %s via %s leaves %s. %v", w.To, w.Via, w.Leaves, err); !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.target, got, tt.want)
		}
	}
}

func TestSwitchovers(t *testing.T) {
	crowded := []string{"ac", "ac", "ac", "ae", "ae", "ae"}
	for name, tt := range map[string]struct {
		places []string
		change func(*ft.Snapshot)
		want   string
	}{
		"a crowded host":      {places: crowded, want: "cece"},
		"two replicas":        {places: []string{"ace", "ace", "ace"}, want: "ce"},
		"a single guest":      {places: []string{"ac"}},
		"even hosts":          {places: []string{"ac", "ce", "ea", "ac"}},
		"a cordoned host":     {places: crowded, change: func(s *ft.Snapshot) { s.Hosts[2].Cordoned = true }, want: "eee"},
		"other guests":        {places: crowded, change: func(s *ft.Snapshot) { s.Hosts[2].Free.MemoryMiB = 0 }, want: "eee"},
		"pinned or not ready": {places: crowded[:2], change: func(s *ft.Snapshot) { s.Pairs[0].Pinned, s.Pairs[1].Name = true, "busy" }},
	} {
		s, got := mirroredOn(tt.places...), ""
		if tt.change != nil {
			tt.change(&s)
		}
		for _, w := range Switchovers(s, func(pair string) bool { return pair != "busy" }) {
			got += string(w.To)
		}
		if got != tt.want {
			t.Errorf("%s: guests go to %q, want %q", name, got, tt.want)
		}
	}
}
