package ui

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader/status"
)

// The most important lines come first.
func TestStatusInTrouble(t *testing.T) {
	s := cluster(2, 2)
	none := ft.HostID("")
	s.Leader, s.ViewAgeS = &none, 75
	s.Summary = ft.Compliance{Pairs: 4, Compliant: 1, NonCompliant: 1, Unknown: 1, Unprotected: 1}
	s.Pairs = []overview.PairStatus{{Name: "db", Status: ft.PairConflict, Reason: "two primaries"}}
	s.Matrix = overview.StatusMatrix{}
	s.Unsettled = "1 of 3 voters answers"
	s.Auto = &overview.AutoStatus{Mode: "auto", Held: "3 of 12 hosts lost in 20s (rack fd3)"}
	s.Alarms = []ft.Alarm{{Code: ft.AlarmSplitBrain, Pair: "db", Text: "db-s is active on host-a and host-b"}}
	s.Run = &ft.RunSummary{Plan: "p-1", By: "ann@host-a", Outcome: ft.RunRunning, Moves: 4, Done: 1, Failed: 1, Running: 2}
	want := `GUESTS 1   DEGRADED 1   PROTECTED 0   (unprotected guests not counted)

CRITICAL  db is degraded. ftagent takes no action on it until you resolve the conflict

LEVEL rack   PAIRS 4   COMPLIANT 1   NON-COMPLIANT 1   UNKNOWN 1   UNPROTECTED 1   LEADER none
CRITICAL ALARM seen-twice db: db-s is active on host-a and host-b
HOLD  no plan can be created now: 1 of 3 voters answers
HOLD  automatic mode held: 3 of 12 hosts lost in 20s (rack fd3)
PLAN  p-1 by ann@host-a: 1 of 4 moves done, 1 failed or skipped, 2 in progress (watch: ftctl plan show --follow)

PAIR   PRIMARY   SECONDARY   STATUS     WHY
db     -         -           conflict   two primaries
`
	p := &Page{}
	status.PublishFromPairs(&s)
	p.Status(s, "")
	if diff := cmp.Diff(want, p.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// Colors do not move the columns.
func TestColorsKeepTheColumns(t *testing.T) {
	plain, colored := &Page{}, &Page{color: true}
	for _, p := range []*Page{plain, colored} {
		s := cluster(3, 2)
		status.PublishFromPairs(&s)
		p.Status(s, "")
		p.PlanText(twoMoves, nil)
		p.Hosts([]overview.HostStatus{{Host: ft.Host{Name: "host-a", State: ft.StateDead, Cordoned: true}}}, nil)
	}
	if !strings.Contains(colored.String(), "\x1b[31mnon-compliant\x1b[0m") {
		t.Errorf("no color in\n%q", colored.String())
	}
	bare := colored.String()
	for _, s := range []style{styleGood, styleWarn, styleBad, styleHead, styleLoud, "0"} {
		bare = strings.ReplaceAll(bare, "\x1b["+string(s)+"m", "")
	}
	trimmed := ""
	for l := range strings.Lines(bare) { // there may be a space before the end of a color
		trimmed += strings.TrimRight(l, " \n") + "\n"
	}
	if diff := cmp.Diff(plain.String(), trimmed); diff != "" {
		t.Errorf("(-plain +colored):\n%s", diff)
	}
}

func TestMatrixGrowsWithItsContent(t *testing.T) {
	p := &Page{}
	p.Matrix([]ft.Domain{"dc1/p1/r1", "r2"}, [][]int{{1000, 0}, {7, 0}})
	got := strings.TrimSuffix(p.String(), "\n")
	want := `              SECONDARY IN
PRIMARY IN    dc1/p1/r1         r2
dc1/p1/r1         1000!         ·
r2                   7          ·`
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// Two wide matrices are printed one below the other.
func TestWideMatricesAreStacked(t *testing.T) {
	m := ft.PlanMatrix{Domains: []ft.Domain{"datacenter-1/pod-1/rack-1", "datacenter-1/pod-1/rack-2"}, Before: [][]int{{1, 0}, {0, 1}}, After: [][]int{{0, 1}, {1, 0}}}
	p := &Page{}
	p.twoMatrices(m)
	if got := p.String(); !strings.HasPrefix(got, "\nBEFORE\n") || !strings.Contains(got, "\n\nAFTER\n") {
		t.Errorf("got\n%s", got)
	}
}

func TestPlanThatSolvesLittle(t *testing.T) {
	plan := twoMoves
	plan.Reason = "auto: swap, the spread of RA is 4 %"
	plan.Unresolved = []ft.Problem{{Pair: "vm-9", Code: ft.ProblemNoCapacity, Reason: "host-c lacks memory 2 GiB", Remedy: "add memory to rack fd2"}}
	p := &Page{}
	p.PlanText(plan, []overview.HostStatus{{Host: ft.Host{Name: "host-b"}, FaultDomain: "fd1"}, {Host: ft.Host{Name: "host-c"}, FaultDomain: "fd2"}})
	want := `PLAN p-1   APPROACH swap   MOVES 2   COMPLIANT 0 → 2 of 2   NOT SOLVED 1
auto: swap, the spread of RA is 4 %

ID   PAIR   GUEST   MOVE                          AFTER   WAVE   WHY
 1   vm-1   vm-1s   host-b (fd1) → host-c (fd2)   -          1   both instances there; swaps with vm-2
 2   vm-2   vm-2s   host-c (fd2) → host-b (fd1)   1          2   both instances there; swaps with vm-1

NOT SOLVED: 1 guest
vm-9 (no-capacity): host-c lacks memory 2 GiB
    remedy: add memory to rack fd2
`
	if diff := cmp.Diff(want, p.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	plan.Moves = nil
	plan.Compliance.After = plan.Compliance.Before
	p.Reset()
	p.PlanText(plan, nil)
	if got := p.String(); !strings.HasPrefix(got, "no move helps: 0 of 2 guests compliant\n\nNOT SOLVED") {
		t.Errorf("got\n%s", got)
	}
	plan.Compliance.Before.Compliant = plan.Compliance.Before.Pairs
	p.Reset()
	p.PlanText(plan, nil)
	if got := p.String(); !strings.HasPrefix(got, "no moves were found that solve the problems below\n\nNOT SOLVED") {
		t.Errorf("with all guests compliant: got\n%s", got)
	}
}

// Pairs with the same rule and remedy share a line; others have their own.
func TestProblemsOfOneRule(t *testing.T) {
	p := &Page{}
	p.problems([]ft.Problem{
		{Pair: "x", Code: ft.ProblemRule, Rule: "apart", Reason: "it shares a fault domain with y", Remedy: "fix it"},
		{Pair: "y", Code: ft.ProblemRule, Rule: "apart", Reason: "it shares a fault domain with x", Remedy: "fix it"},
		{Pair: "z", Code: ft.ProblemRule, Rule: "apart", Reason: "it is pinned", Remedy: "unpin it"},
		{Pair: "zz", Code: ft.ProblemPinned, Reason: "both instances in fd1", Remedy: "unpin it"},
	})
	want := `
NOT SOLVED: 4 guests
x, y (rule apart, such as x): it shares a fault domain with y
    remedy: fix it
z (rule): it is pinned
    remedy: unpin it
zz (pinned): both instances in fd1
    remedy: unpin it
`
	if diff := cmp.Diff(want, p.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAge(t *testing.T) {
	for in, want := range map[float64]string{0: "0.0s", -1: "0.0s", 1.23: "1.2s", 37.4: "37s", 75: "1m15s", 7261: "2h1m1s"} {
		if got := Age(in); got != want {
			t.Errorf("age(%v) = %q, want %q", in, got, want)
		}
	}
}

// On a terminal no line is wider than the terminal, and no word is lost. Elsewhere nothing is wrapped.
func TestTextFitsTheTerminal(t *testing.T) {
	plan := twoMoves
	plan.Reason = "goal load-levelling: free resources are spread unevenly over the hosts (spread of RA 0.124, above 0.10 is uneven)"
	plan.Unresolved = []ft.Problem{{Pair: "vm-9", Code: ft.ProblemNoCapacity, Reason: "both instances in rack fd1, and no sequence of moves was found that frees enough capacity for it outside rack fd1", Remedy: "4 cpu, 8 GiB of memory, 40 GiB of disk and 400 Mbit/s of network more on host-c, or vm-3s moved off it"}}
	text := func(columns int) string {
		p := &Page{color: true, columns: columns, wraps: columns > 0}
		p.PlanText(plan, nil)
		return p.String()
	}
	narrow, wide := text(90), text(0)
	for line := range strings.Lines(narrow) {
		if n := width(strings.TrimSuffix(line, "\n")); n > 90 {
			t.Errorf("%d columns: %s", n, line)
		}
	}
	words := func(s string) []string {
		return slices.Sorted(slices.Values(strings.Fields(colors.ReplaceAllString(s, ""))))
	}
	if d := cmp.Diff(words(wide), words(narrow)); d != "" || strings.Count(narrow, "\n") <= strings.Count(wide, "\n") {
		t.Errorf("words differ, or nothing was wrapped (-wide +narrow):\n%s", d)
	}
}

// colors matches the color codes, which are repeated on wrapped lines.
var colors = regexp.MustCompile("\x1b\\[[0-9;]*m")

// WHY has the planner's brief reason, and the whole one of a leader that gives no other.
func TestWhyAMove(t *testing.T) {
	for want, m := range map[string]ft.Move{
		"both instances there":                  {Reason: "vm-1 has both instances in r1", Brief: "both instances there"},
		"vm-1 has both instances in r1":         {Reason: "vm-1 has both instances in r1"},
		"both instances there; swaps with vm-2": {Reason: "vm-1 has both instances in r1", Brief: "both instances there", With: "vm-2"},
		"swaps with vm-2":                       {Reason: "vm-1 trades places with vm-2", With: "vm-2"},
	} {
		if got := whyMove(m); got != want {
			t.Errorf("%+v: got %q, want %q", m, got, want)
		}
	}
}

func TestAnAlarmNamesTheGuestAndNotItsPair(t *testing.T) {
	p := &Page{}
	p.notices(overview.Status{
		Pairs:  []overview.PairStatus{{Name: "my-vm", Mechanism: ft.MechanismMirror, Defined: "my vm"}},
		Alarms: []ft.Alarm{{Code: ft.AlarmArchive, Pair: "my-vm", Text: "it has no restore point"}},
	})
	if got, want := p.String(), "ALARM archive my vm: it has no restore point\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
