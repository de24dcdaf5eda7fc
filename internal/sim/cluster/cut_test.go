package cluster

import (
	"testing"

	"ftagent/internal/base/tier"
)

const mirroredWeb = "hosts 6 racks=3 voters=3\nfailover auto fence=8s promote=14s\nmirror web h004 h003\n"

// eachRun runs a scenario with twenty seeds.
func eachRun(t *testing.T, text string, check func(seed uint64, r Result)) {
	t.Helper()
	sc, err := parseScene(text)
	if err != nil {
		t.Fatal(err)
	}
	for seed := uint64(1); seed <= 20; seed++ {
		check(seed, runScene(sc, Options{Seed: seed}))
	}
}

// A host's link is down for 4 s, as when a switch fails over. Its guest is neither booted elsewhere nor paused, and keeps its replica.
func TestAShortCut(t *testing.T) {
	tier.Check(t)
	for _, host := range []string{"h004", "h003"} {
		cut := "at 1s tolerate 5s\nat 20s cut " + host + "\nat 24s heal\nat 60s expect web serves h004\nat 60s expect web protected\n"
		eachRun(t, mirroredWeb+cut, func(seed uint64, r Result) {
			if paused := r.Figures.Faults["(primaries paused)"]; r.Violation != nil || paused > 0 {
				t.Errorf("seed %d, %s is cut off: %v; paused %d times", seed, host, r.Violation, paused)
			}
		})
	}
}

// A guest is restarted on a host that is cut off but whose agent is running. No write may be lost, and no documented limit may
// be needed.
func TestARestartInACut(t *testing.T) {
	tier.Check(t)
	cut := "at 20s cut h004\nat 20100ms virsh web destroy h004\nat 20500ms virsh web start h004\nat 60s expect web serves h003\n"
	restarts := 0
	eachRun(t, mirroredWeb+cut, func(seed uint64, r Result) {
		if r.Figures.Faults[countVirsh+"destroy"] == 0 { // it has a disk on shared storage, and its owner leaves it alone
			return
		}
		if restarts++; r.Violation != nil {
			t.Error(r.Violation)
		}
		for l := range r.Figures.excused {
			t.Errorf("seed %d needs the limit %q", seed, l.quote)
		}
	})
	if restarts < 10 {
		t.Errorf("the guest was restarted in only %d runs", restarts)
	}
}
