package ui

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/monitor/doctor"
)

// Messages are merged if they differ only in their host, and a host is not taken for one with a longer name.
func TestMergeByHost(t *testing.T) {
	if got := mergeByHost([]int{1, 2, 3, 4, 5}, func(i *int) ft.HostID { return ft.HostID(fmt.Sprint("h", *i)) }, func(i *int) string { return fmt.Sprint("h", *i, " is ill", *i/5) }); len(got) != 2 || len(got[0].otherHosts) != 3 {
		t.Errorf("folded to %+v", got)
	}
	hosts := []ft.HostID{"h1", "h2", "h3", "h4"}
	got := mergeByHost(hosts, func(h *ft.HostID) ft.HostID { return *h }, func(h *ft.HostID) string { return fmt.Sprintf("%s waits for %s0", *h, *h) })
	if len(got) != len(hosts) {
		t.Errorf("four hosts wait for different ones, folded to %+v", got)
	}
}

func TestOurOwnEscapesStay(t *testing.T) {
	for _, own := range []string{"\x1b[3A\x1b[Jmove 1", "\x1b[1;31mlost\x1b[0m", "plain → text"} {
		if got := finalText(strings.ReplaceAll(own, realEscape, ownEscape)); got != own {
			t.Errorf("%q became %q", own, got)
		}
	}
}

func TestFindingsAreInNaturalOrder(t *testing.T) {
	var got []string
	for _, f := range sortWithinChecks([]doctor.Finding{{Code: "clock", Host: "h10"}, {Code: "clock", Host: "h2"}, {Code: "tls", Host: "h1"}, {Code: "clock", Host: "h1"}}) {
		got = append(got, f.Code+" "+string(f.Host))
	}
	if d := cmp.Diff([]string{"clock h2", "clock h10", "tls h1", "clock h1"}, got); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

// The host's own detail stays as it is when a move is shown as the making of a replica.
func TestAStepThatSyncs(t *testing.T) {
	var s moveProgress
	s.applyOrderStatus(ft.OrderStatus{Phase: ft.OrderMigrating, Detail: "disk migrated.img"})
	if want := "syncing 0 %; disk migrated.img"; s.syncText != want {
		t.Errorf("got %q, want %q", s.syncText, want)
	}
}
