package ctl

import (
	"fmt"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// troublesShown is how many problems ftctl check lists.
const troublesShown = 20

// However many warnings there are, the check lists what makes it critical.
func TestCheckListsTheWorstFirst(t *testing.T) {
	f := &fake{Reported: overview.Status{Leader: new(ft.HostID("host-a")), Alarms: []ft.Alarm{{Code: ft.AlarmDisk, Host: "host-a", Text: "full"}}}}
	for i := range 24 {
		f.Reported.Pairs = append(f.Reported.Pairs, overview.PairStatus{Name: fmt.Sprintf("vm-%d", i+1), Status: ft.PairNonCompliant, Reason: "same rack"})
	}
	for i, p := range []overview.PairStatus{{Lost: overview.LostBoth}, {Status: ft.PairConflict}, {Status: ft.PairUnprotected}} {
		p.Name, p.Reason = f.Reported.Pairs[21+i].Name, "down"
		f.Reported.Pairs[21+i] = p
	}
	f.Reported.Groups = []overview.GroupStatus{{Name: "db", Status: ft.PairUnprotected, Reason: "down"}}
	is := ftctl(t.Context(), f, "check")
	lines := strings.Split(strings.TrimSpace(is.stdout), "\n")[1:]
	want := []string{"vm-22 is down: down", "group db is unprotected: down", "vm-23 is in conflict: down", "vm-24 is unknown: down"}
	if is.code != 2 || len(lines) != troublesShown+3 || lines[troublesShown+2] != "also, 1 alarm" || lines[troublesShown] != "and 6 more" {
		t.Errorf("exit code %d, %d lines:\n%s", is.code, len(lines), is.stdout)
	}
	for i, w := range want {
		if !strings.HasPrefix(lines[i], w) {
			t.Errorf("line %d is %q, want %q", i+1, lines[i], w)
		}
	}
}
