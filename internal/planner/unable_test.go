package planner_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/snapshot"
	"ftagent/internal/ft/wire"
	"ftagent/internal/planner"
)

var noQuorum, noReplication = ft.Unable{Mirror: "no quorum"}, ft.Unable{COLO: "no replication"}

// Whatever a plan is for, no secondary goes to a host that cannot run it.
func TestNoSecondaryGoesToAHostThatCannotRunIt(t *testing.T) {
	r, replicated := rand.New(rand.NewPCG(1, 2)), 0
	for range 300 {
		s := racksOf(8192, 8192, 8192, 8192, 8192, 8192, 8192, 8192)
		for i := range s.Hosts {
			s.Hosts[i].Unable, s.Hosts[i].Draining = []ft.Unable{{}, {}, noQuorum, noReplication}[r.IntN(4)], r.IntN(8) == 0
		}
		for i := range 8 {
			at := r.Perm(len(s.Hosts))
			p := toBe(fmt.Sprint("g", i), s.Hosts[at[0]].Name, 1024<<r.IntN(3))
			if p.Mechanism = ft.Mechanism(r.IntN(3)); !p.Mechanism.IsMirroredOrCOLO() || r.IntN(3) > 0 {
				p.Secondaries = []ft.Instance{{Domain: p.Name + "s", Host: s.Hosts[at[1]].Name}}
			}
			s.Pairs = append(s.Pairs, p)
		}
		s, err := snapshot.Decode(bytes.NewReader(s.Canonical()))
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range []planner.Options{{}, {Approach: ft.ApproachSwap}, {Approach: ft.ApproachMove}, {Even: 0.1}} {
			plan, err := planner.Plan(s, o)
			if err != nil {
				t.Fatalf("%v\n%s", err, s.Canonical())
			}
			for _, m := range plan.Moves {
				to := s.Hosts[slices.IndexFunc(s.Hosts, func(h ft.Host) bool { return h.Name == m.To })]
				if to.Unable.Why(ft.PairByName(s.Pairs, m.Pair).Mechanism) != "" {
					t.Fatalf("%+v: %+v\n%s", o, m, s.Canonical())
				}
				if to.Unable == noQuorum {
					replicated++
				}
			}
		}
	}
	if replicated == 0 {
		t.Error("no secondary of a replicated pair went to such a host")
	}
}

func TestAPlanSaysThatNoHostCanRunASecondary(t *testing.T) {
	s := racksOf(8192, 8192, 8192)
	s.Hosts[2].Unable = noQuorum
	beside := toBe("beside", "h1", 1024)
	beside.Secondaries = []ft.Instance{{Domain: "beside", Host: "h2"}}
	s.Pairs = []ft.Pair{toBe("alone", "h1", 1024), beside}
	const want = "h3 cannot run mirrored guests or COLO pairs: no quorum"
	plan, err := planner.Plan(s, planner.Options{})
	if err != nil || len(plan.Moves) > 0 || len(plan.Unresolved) != 2 {
		t.Fatalf("%+v, %v", plan, err)
	}
	for _, u := range plan.Unresolved {
		if !strings.Contains(u.Reason, want) {
			t.Errorf("got %q, want %q in it", u.Reason, want)
		}
	}
	if slots, err := planner.SecondaryHosts(s, []string{"alone"}, nil); err != nil || !strings.Contains(slots["alone"].Why, want) {
		t.Errorf("for many guests: %+v, %v", slots, err)
	}
}

// A guest that needs a new process for COLO is not migrated to a host on which it could not be protected.
func TestNoNewProcessOnAHostThatCannotRunThePair(t *testing.T) {
	s := racksOf(8192, 8192, 8192)
	s.Hosts[1].Unable = noReplication
	guest := toBe("web", "h1", 1024)
	guest.Mechanism = ft.MechanismCOLO
	all, why, err := planner.NewProcesses(s, guest, wire.MigrateSpec{Host: "h2"})
	if err != nil || len(all) > 0 || why != "h2 cannot run COLO pairs: no replication" {
		t.Errorf("%+v, %q, %v", all, why, err)
	}
}

func TestANewReplicaPrefersACPUToWhichItsGuestCanBeSwitched(t *testing.T) {
	for _, tt := range []struct {
		third, fourth ft.CPUFeatures
		want          ft.HostID
	}{{"avx", "avx avx2", "h4"}, {"avx", "amx avx avx2", "h4"}, {"amx avx avx2", "avx avx2", "h4"}, {"avx", "avx", "h3"}} {
		s := racksOf(8192, 8192, 8192, 2048)
		s.Hosts[0].CPU, s.Hosts[2].CPU, s.Hosts[3].CPU = "avx avx2", tt.third, tt.fourth
		s.Pairs = []ft.Pair{toBe("web", "h1", 1024)}
		s.Pairs[0].CPU = s.Hosts[0].CPU
		if plan, err := planner.Plan(s, planner.Options{}); err != nil || len(plan.Moves) != 1 || plan.Moves[0].To != tt.want {
			t.Errorf("%+v: got %+v, %v", tt, plan.Moves, err)
		}
	}
}
