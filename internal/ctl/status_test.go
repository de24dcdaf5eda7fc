package ctl

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/planner"
)

// cluster returns a status with n pairs, the first of them not compliant, in this many racks.
func cluster(n, racks int) overview.Status {
	leader := ft.HostID("host-a")
	s := overview.Status{
		Version: 1, Leader: &leader, Term: 4, ViewAgeS: 1.2, Settled: true, Level: ft.LevelRack,
		Summary: ft.Compliance{Pairs: n, Compliant: n - 1, NonCompliant: 1},
	}
	for i := range racks {
		s.Matrix.Domains = append(s.Matrix.Domains, ft.Domain(fmt.Sprintf("r%02d", i)))
		s.Matrix.Cells = append(s.Matrix.Cells, make([]int, racks))
	}
	for i := range n {
		l := overview.PairStatus{
			Name: fmt.Sprintf("vm-%d", i), Status: ft.PairCompliant,
			Primary:     &overview.InstanceStatus{Instance: ft.Instance{Host: "host-a", Domain: "p"}, FaultDomain: "r00"},
			Secondaries: []overview.InstanceStatus{{Instance: ft.Instance{Host: "host-b", Domain: "s"}, FaultDomain: "r01"}},
		}
		if i == 0 {
			l.Status, l.Reason, l.FirstSecondary().FaultDomain = ft.PairNonCompliant, "both instances in rack r00", "r00"
			l.Short = &overview.ShortReason{Brief: "same rack", Common: "both instances in one rack", Shared: "r00"}
		}
		s.Pairs = append(s.Pairs, l)
	}
	return s
}

// If thousands of pairs are bad, the causes come first, then the worst pairs.
func TestStatusOfManyBadPairs(t *testing.T) {
	s := cluster(4000, 17)
	for i := range s.Pairs {
		l := &s.Pairs[i]
		l.Status, l.Reason = ft.PairNonCompliant, fmt.Sprintf("both instances in rack r%02d", i%2)
		l.Short = &overview.ShortReason{Brief: l.Reason, Common: "both instances in one rack", Shared: fmt.Sprintf("r%02d", i%2)}
	}
	s.Pairs[3999].Lost, s.Pairs[3999].Status, s.Pairs[3999].Reason = overview.LostBoth, ft.PairUnknown, "host-a and host-b, where its instances are, are dead"
	s.Pairs[3999].Short = nil
	got := ftctl(t.Context(), &fake{Reported: s}, "status")
	if n := strings.Count(got.stdout, "\n"); n > 40 {
		t.Errorf("%d lines", n)
	}
	_, story, _ := strings.Cut(got.stdout, "shows the matrix\n\n")
	for _, want := range []string{" 3999   non-compliant   both instances in one rack: r00 (2000), r01 (1999)\n", "\nvm-3999 ", "\nand 3980 more: ftctl pairs --status unknown,non-compliant\n"} {
		if !strings.Contains(story, want) {
			t.Errorf("no %q in\n%s", want, story)
		}
	}
	if first := strings.Index(story, "vm-3999"); first > strings.Index(story, "vm-0 ") {
		t.Error("a pair that is lost does not come first")
	}
}

// In a large cluster the problems are still easy to see.
func TestStatusOfALargeCluster(t *testing.T) {
	got := ftctl(t.Context(), &fake{Reported: cluster(480, 17)}, "status")
	want := `GUESTS 480   DEGRADED 1   STANDBY-ONLY 479   PROTECTED 0   (unprotected guests not counted)

WARNING  vm-0 is degraded
    ftctl rebalance

LEVEL rack   PAIRS 480   COMPLIANT 479   NON-COMPLIANT 1   LEADER host-a (term 4)   VIEW 1.2s old

17 fault domains: "ftctl matrix" shows the matrix

PAIR   PRIMARY        SECONDARY      STATUS          WHY
vm-0   host-a (r00)   host-b (r00)   non-compliant   same rack

479 guests are compliant: "ftctl pairs" lists all 480
`
	if diff := cmp.Diff(want, got.stdout); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if got := ftctl(t.Context(), &fake{Reported: cluster(480, 17)}, "matrix", "-o", "wide"); strings.Count(got.stdout, "\n") != 19 {
		t.Errorf("matrix has %d lines, want all 19:\n%s", strings.Count(got.stdout, "\n"), got.stdout)
	}
	if got := ftctl(t.Context(), &fake{Reported: cluster(480, 17)}, "pairs"); strings.Count(got.stdout, "\n") != 481 {
		t.Errorf("pairs has %d lines, want all 481", strings.Count(got.stdout, "\n"))
	}
}

// JSON is also for people: a < is not written as \u003c.
func TestJSONIsPlain(t *testing.T) {
	s := cluster(1, 1)
	s.Pairs[0].Reason = "a < b & c > d"
	got := ftctl(t.Context(), &fake{Reported: s}, "status", "-o", "json")
	if !strings.Contains(got.stdout, `      "reason": "a < b & c > d"`) || !strings.HasSuffix(got.stdout, "\n}\n") {
		t.Errorf("got\n%s", got.stdout)
	}
}

func TestOutputErrorIsNotSuccess(t *testing.T) {
	var stderr strings.Builder
	code := Run(t.Context(), Options{
		Args: []string{"status"}, Stdin: strings.NewReader(""), Stdout: full{}, Stderr: &stderr,
		Connect: func(Target) (Cluster, error) { return &fake{}, nil },
	})
	if want := "ftctl: write to standard output: no space left on device\n"; code != 1 || stderr.String() != want {
		t.Errorf("exit %d, stderr %q; want 1, %q", code, stderr.String(), want)
	}
}

func TestStatusOfAHostThatIsBeingSwitchedOff(t *testing.T) {
	at := time.Date(2026, 1, 5, 3, 12, 0, 0, time.Local)
	is := ft.SwitchOff{Control: ft.Control{Target: "host-b", AuditInfo: ft.AuditInfo{At: at, Reason: "it is lost, and web could continue elsewhere"}}, Attempt: 1, Running: true}
	c := &fake{Reported: overview.Status{Controls: &ft.Controls{SwitchOffs: []ft.SwitchOff{is}}}}
	const line = "FENCE  host-b is being powered off (started 03:12 (5 Jan)): it is lost, and web could continue elsewhere"
	if got := ftctl(t.Context(), c, "status").stdout; !strings.Contains(got, line+"\n") {
		t.Errorf("%s\nwant the line %s", got, line)
	}
	c.Reported.Controls.SwitchOffs[0].Detail = "fence_x: no answer"
	if got := ftctl(t.Context(), c, "status").stdout; !strings.Contains(got, line+"; it may still be on: fence_x, no answer\n") {
		t.Errorf("%s\nwant why it may be on", got)
	}
}

func TestADrillShowsEveryReplicaAndTheVoters(t *testing.T) {
	var p ui.Page
	p.Drill(&planner.DrillResult{
		Summary: planner.DrillSummary{Pairs: 2, LosePrimary: 2, ProtectedAgain: 2, Fewer: 1}, VoterRisk: "too few", Outage: &overview.Outage{},
		Pairs: []planner.DrillPair{{Pair: "a", NewSecondary: "h1", NewOthers: []ft.HostID{"h2"}}, {Pair: "b", Keeps: []ft.HostID{"h3"}, Why: "no room"}},
	}, &overview.Status{})
	for _, want := range []string{"VOTERS: too few", "1 guest has fewer", "h2", "h3"} {
		if !strings.Contains(p.String(), want) {
			t.Errorf("want %q in\n%s", want, p.String())
		}
	}
}

// The placement of the instances does not decide alone. The verdict of a drill is no better than its result for the guests.
func TestADrillIsNoBetterThanItsGuests(t *testing.T) {
	for want, o := range map[string]overview.Outage{
		"NO SERVICE IS LOST":               {StartAgain: 1, Unpaired: new(0)},
		"ONLY UNPROTECTED GUESTS ARE LOST": {StartAgain: 1, Unpaired: new(2)},
		"SERVICE IS LOST":                  {StartAgain: 1, NoMajority: true},
	} {
		v := planner.DrillResult{Summary: planner.DrillSummary{Pairs: 1, LosePrimary: 1}, Outage: &o}
		var p ui.Page
		if p.Drill(&v, &overview.Status{Failover: &overview.FailoverTerms{}}); !strings.Contains(p.String(), "\n"+want+"\n") || v.OK() == o.NoMajority {
			t.Errorf("%+v: OK is %v, want %q in\n%s", o, v.OK(), want, p.String())
		}
	}
}
