//go:build lab

package lab

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// The patent's first example (Fig. 1 and 4), with real live migrations.
//
//test:debian13
//test:backports
//test:story
func TestSwapExample(t *testing.T) {
	before := placed(t, "swap")
	if before.Summary.Compliant != 3 || before.Summary.NonCompliant != 3 {
		t.Fatalf("before: %+v, want 3 of 6 non-compliant", before.Summary)
	}
	t.Logf("\n%s", must(t, "status"))
	want := []string{"vm-1s host-b -> host-c", "vm-5s host-c -> host-b", "vm-6s host-e -> host-d", "vm-2s host-d -> host-e"}
	if diff := cmp.Diff(planned(t, "swap"), want); diff != "" {
		t.Errorf("dry run (-got +want):\n%s", diff)
	}
	wantAt(t, guestHosts{"vm-1s": "host-b"}) // the dry run has moved nothing
	t.Logf("\n%s", must(t, "rebalance", "--approach", "swap", "--yes"))
	after(t, before, guestHosts{"vm-1s": "host-c", "vm-5s": "host-b", "vm-6s": "host-d", "vm-2s": "host-e", "vm-3s": "host-e", "vm-4s": "host-a"})
	documented(t, "Replicated pairs, groups")
}

// A rotation needs three migrations where the patent's approach takes four.
//
//test:long
func TestOptimalRotates(t *testing.T) {
	before := placed(t, "swap")
	if got := planned(t, "auto"); len(got) != 3 {
		t.Errorf("plan %v, want three moves", got)
	}
	t.Logf("\n%s", must(t, "rebalance", "--yes"))
	after(t, before, guestHosts{"vm-2s": "host-d", "vm-3s": "host-e", "vm-4s": "host-a"})
}

// A drain moves all secondaries off a rack, and lists the guests that stay there.
func TestDrainRack(t *testing.T) {
	before := placed(t, "swap")
	out := must(t, "rebalance", "--drain", "rack=fd3", "--yes")
	t.Logf("\n%s", out)
	for _, primary := range []string{"vm-4p", "vm-6p"} {
		if !strings.Contains(out, primary) {
			t.Errorf("nothing is said of %s, which stays", primary)
		}
	}
	s, err := status(t, "host-b")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range s.Pairs {
		if p.FirstSecondary().FaultDomain == "fd3" {
			t.Errorf("%s is still on %s", p.FirstSecondary().Domain, p.FirstSecondary().Host)
		}
	}
	after(t, before, guestHosts{"vm-2s": "host-d", "vm-4s": "host-a"})
}

// The patent's second example (Fig. 5, 8 and 9), with real live migrations. Its guests have other sizes, so all of them
// are started anew.
func TestMoveExample(t *testing.T) {
	before := placed(t, "move")
	if before.Summary.Compliant != 4 || before.Summary.NonCompliant != 2 {
		t.Fatalf("before: %+v, want 2 of 6 non-compliant", before.Summary)
	}
	t.Logf("\n%s", must(t, "hosts"))
	want := []string{"vm-1s host-b -> host-d", "vm-6s host-e -> host-b"}
	if diff := cmp.Diff(planned(t, "move"), want); diff != "" {
		t.Errorf("dry run (-got +want):\n%s", diff)
	}
	t.Logf("\n%s", must(t, "rebalance", "--approach", "move", "--yes"))
	after(t, before, guestHosts{"vm-1s": "host-d", "vm-6s": "host-b", "vm-2s": "host-c", "vm-3s": "host-e", "vm-4s": "host-a", "vm-5s": "host-a"})
}

func planned(t *testing.T, approach string) []string {
	t.Helper()
	var p ft.Plan
	if err := json.Unmarshal([]byte(must(t, "rebalance", "--dry-run", "--approach", approach, "-o", "json")), &p); err != nil {
		t.Fatal(err)
	}
	if len(p.Unresolved) > 0 {
		t.Errorf("unresolved: %+v", p.Unresolved)
	}
	var moves []string
	for _, m := range p.Moves {
		moves = append(moves, m.String())
	}
	return moves
}

// after checks that every pair is compliant, that the secondaries are where the plan put them and the primaries where
// they were, and that no guest has noticed more than a pause.
func after(t *testing.T, before overview.Status, want guestHosts) {
	t.Helper()
	s, err := status(t, "host-b")
	if err != nil {
		t.Fatal(err)
	}
	if s.Summary.Compliant != 6 {
		t.Errorf("after: %+v, want 6 of 6 compliant", s.Summary)
	}
	for _, p := range before.Pairs {
		want[p.Primary.Domain] = p.Primary.Host
	}
	wantAt(t, want)
	t.Logf("\n%s", lab(t, "verify"))
}
