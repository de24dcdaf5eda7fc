package decide

import (
	"slices"
	"testing"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/leader/status"
)

func TestTheSmallRebuildStartsAndTheLastIsForeseen(t *testing.T) {
	w := newWorld(t)
	w.policy.Limits.Cluster, w.with.Reprotect.Always = 1, true
	for name, gib := range map[string]int64{"large": 8, "small": 1} {
		w.behind(name, false)
		w.newest("host-a").CopyGiB = gib
	}
	if got := w.started(); !slices.Equal(got, []string{"small"}) {
		t.Fatalf("got %v, want the small guest first", got)
	}
	w.report("host-a", ft.OrderStatus{
		ID: w.orderID(w.ledger.Run.NewReplica("small") + 1), Phase: ft.OrderMigrating,
		Progress: ft.Progress{TotalBytes: 1 << 30, RemainingBytes: 1 << 29, BytesPerSecond: 1 << 20},
	})
	want := overview.Rebuilding{Guests: 2, LeftGiB: 8.5, LeftS: 8.5*1024 + 1}
	v := w.view()
	s := fdmatrix.Status(v.Snapshot)
	status.Publish(&s, w.now, w.state, &v)
	if got := s.Rebuilding; got == nil || *got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	if got, want := phrase.Rebuilding(&want), "2 guests (8.5 GiB) are getting a replica; the last one will be protected in about 2 hours"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
