package cluster

import (
	"path/filepath"
	"strings"
	"testing"

	"ftagent/internal/base/tier"
)

// TestScenarios runs the scenarios in testdata/scenarios.
func TestScenarios(t *testing.T) {
	tier.Check(t)
	files, err := filepath.Glob("testdata/scenarios/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	for _, f := range files {
		t.Run(strings.TrimSuffix(filepath.Base(f), ".txt"), func(t *testing.T) { checkScenario(t, readScene(t, f)) })
	}
}

// TestBasicScenarios runs the few scenarios that a plain go test has time for.
func TestBasicScenarios(t *testing.T) {
	for _, name := range []string{"takeover", "replication-network-cut", "no-majority", "switch-asked-again", "promoted-and-cut-off"} {
		t.Run(name, func(t *testing.T) { checkScenario(t, readScene(t, "testdata/scenarios/"+name+".txt")) })
	}
}

// checkScenario runs a scenario. If it fails, it is run again for its trace.
func checkScenario(t *testing.T, sc scene) {
	t.Helper()
	if r := runScene(sc, Options{}); r.Violation != nil {
		t.Errorf("%v\n%s", r.Violation, strings.Join(runScene(sc, Options{Trace: true}).Trace, "\n"))
	}
}

// Random seeds reach these mutants too rarely for TestMutants. Each has a scenario, in which the seed only chooses the moments.
func TestScenarioOfAMutant(t *testing.T) {
	tier.Check(t)
	tests := []struct {
		name, scenario string
		broken         Mutants
		want           Check
	}{
		{name: "a new leader assumes that nobody has requested the promotion", scenario: "drill-lost-with-its-leader", broken: Mutants{Drill: true}, want: checkVoid},
		{name: "a new leader forgets that after an interrupted batch", scenario: "drill-and-an-unheard-commit", broken: Mutants{Undone: true}, want: checkVoid},
		{name: "a primary without a leader does not pause", scenario: "promoted-and-cut-off", broken: Mutants{Lease: true}, want: checkServe},
		{name: "a failover waits for no clock", scenario: "promoted-and-cut-off", broken: Mutants{Wait: true}, want: checkServe},
		{name: "a switchover that is asked again resumes the old QEMU", scenario: "switch-asked-again", broken: Mutants{Stay: true}, want: checkData}, // which is the replica by then
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			sc := readScene(t, "testdata/scenarios/"+tt.scenario+".txt")
			for seed := uint64(1); seed <= 50; seed++ {
				r := runScene(sc, Options{Seed: seed, Mutants: tt.broken})
				if r.Violation == nil || r.Violation.Check != tt.want {
					continue
				}
				t.Logf("noticed at seed %d: %v", seed, r.Violation)
				if r := runScene(sc, Options{Seed: seed}); r.Violation != nil {
					t.Errorf("without the fault: %v", r.Violation)
				}
				return
			}
			t.Errorf("want %q", tt.want)
		})
	}
}

// Scenarios with errors are refused, and wrong expectations are noticed.
func TestScenariosThatAreWrong(t *testing.T) {
	const head = "hosts 6 racks=3 voters=3\nfailover auto fence=8s promote=14s\ncolo web h000 h001\n"
	for _, text := range []string{"hosts six\n", "failover maybe fence=8s promote=14s\n", "at noon crash h000\n", "whatever\n"} {
		if _, err := parseScene(text); err == nil {
			t.Errorf("%q is understood", text)
		}
	}
	for _, text := range []string{"at 20s expect web serves h001\n", "at 20s expect web unprotected\n", "at 20s expect voters h005\n", "at 20s explode h001\n", "at 20s failover web\n"} {
		sc, err := parseScene(head + text)
		if err != nil {
			t.Fatal(err)
		}
		if r := runScene(sc, Options{}); r.Violation == nil || r.Violation.Check != checkScene {
			t.Errorf("%q: %v, want it to fail", text, r.Violation)
		}
	}
}

// The old primary is paused, and the host that took over is lost. While the old one asks whether it may serve, the ledger
// does not grow.
func TestAPausedPrimaryWritesNothing(t *testing.T) {
	sc, err := parseScene(`hosts 6 racks=3 voters=3
failover auto fence=8s promote=14s
colo web h003 h004
at 20s cut h003
at 35s expect web serves h004
at 35s crash h004
at 50s heal
at 160s expect web serves nowhere
`)
	if err != nil {
		t.Fatal(err)
	}
	r := runScene(sc, Options{Trace: true})
	if r.Violation != nil {
		t.Fatalf("%v\n%s", r.Violation, strings.Join(r.Trace, "\n"))
	}
	if n := r.Figures.Faults["(entries that the ledger refused)"]; n > 5 {
		t.Errorf("%d entries were refused in two minutes", n)
	}
}
