package cluster

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
)

// TestSets runs the scenarios in testdata/sets, with the leader on the guest's host, on that of each replica, and on another one.
func TestSets(t *testing.T) {
	tier.Check(t)
	files, err := filepath.Glob("testdata/sets/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	for _, f := range files {
		for _, leader := range []string{"h000", "h001", "h002", "h003"} {
			t.Run(strings.TrimSuffix(filepath.Base(f), ".txt")+"/"+leader, func(t *testing.T) {
				sc := readScene(t, f)
				sc.acts = append(sc.acts, sceneAct{at: 30 * time.Second, latest: 30 * time.Second, say: []string{"lead", leader}})
				checkScenario(t, sc)
			})
		}
	}
}

// TestSetSeeds runs a few seeds of -sets.
func TestSetSeeds(t *testing.T) {
	tier.Check(t)
	var all Figures
	runAll(12, 1, Options{Sets: true}, func(r Result) {
		if all.Add(r.Figures); r.Violation != nil {
			t.Errorf("%v\nreplay: make sim SETS=1 SEEDS=1 FROM=%d", r.Violation, r.Violation.Seed)
		}
	})
	reaches(t, all, countCommitted, countWhole)
	checkExcuses(t, Options{Sets: true}, all)
}

// wantScene asks for a number of replicas, with the next one on a host if that is named.
func (s *Sim) wantScene(l *lead, g *guest, count string, at []*host) string {
	n, err := strconv.Atoi(count)
	if err != nil {
		return err.Error()
	}
	w := ft.ReplicaSpec{Pair: g.protected.pair, Count: n}
	for _, h := range at {
		w.Host = h.name
	}
	s.op.want(l, w)
	return ""
}

// expectReplicas compares the replicas that protect a guest, both in reality and according to the status, with a number or a
// list of hosts.
func (s *Sim) expectReplicas(g *guest, want []string) string {
	var are, said []string
	for _, o := range s.protectors(g) {
		are = append(are, string(o.at.name))
	}
	if l := s.op.leader(); l != nil {
		if is := l.judge(g.protected.pair).Status.Protection; is != nil && is.State == ft.ProtectionProtected {
			for _, r := range is.Replicas {
				if r.InSync {
					said = append(said, string(r.Host))
				}
			}
		}
	}
	if slices.Sort(said); !slices.Equal(are, said) || !slices.Equal(are, want) && want[0] != strconv.Itoa(len(are)) {
		return fmt.Sprintf("they are on %v, and by the status on %v: %s", are, said, s.whereInstances(g))
	}
	return ""
}

// keep fails the scenario if, from now on, a guest has no replica that could take over, or a host reads whole disks for a replica. A
// replica that is distrusted must not protect before its host has done that.
func (s *Sim) keep(g *guest, what string, at []*host) string {
	scans := func() (n int) {
		for _, h := range at {
			n += h.kvm.Scans
		}
		return n
	}
	before := scans()
	holds := map[string]func() bool{
		"unread": func() bool { return scans() == before },
		"distrusted": func() bool {
			return scans() > before || !slices.ContainsFunc(s.protectors(g), func(o *instance) bool { return slices.Contains(at, o.at) })
		},
		"protected": func() bool {
			w := s.truth.ledger.FailoverRecord(g.protected.pair)
			return slices.ContainsFunc(s.instances(g), func(o *instance) bool {
				m := o.metadata()
				return o.at.up && isReplica(m) && !m.Replication.Outdated && !m.Replication.Uncompared && !w.Outdated(m.Replication.Generation) && !o.selfOutdated() && !o.lacks()
			})
		},
	}[what]
	if holds == nil {
		return "not understood"
	}
	var look func()
	look = func() {
		if !holds() && s.o.Mutants.Without == "" {
			s.fail(checkScene, "%s is not kept %s: %s", g.name, what, s.whereInstances(g))
		}
		s.after(10*time.Millisecond, "keep", look)
	}
	look()
	return ""
}

// A host that was listed as a voter twice would count twice towards the majority.
func TestSetSeedsHaveAHostForEachVoter(t *testing.T) {
	for seed := uint64(1); seed <= 100; seed++ {
		if sh := emptySim(Options{Seed: seed, Sets: true}, seed).drawShape(); sh.voters > sh.hosts {
			t.Errorf("seed %d has %d voters on %d hosts", seed, sh.voters, sh.hosts)
		}
	}
}
