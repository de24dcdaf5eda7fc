package summary_test

import (
	"slices"
	"testing"

	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

func TestStaleCopiesTakeOneLinePerHost(t *testing.T) {
	got := summary.StaleByHost([]overview.StaleCopy{
		{Name: "db", Host: "host-b", DataGiB: 0.1, Safe: true},
		{Name: "db", Host: "host-a", Kept: true, Reason: "it has snapshots", Help: overview.Command{Line: "ftctl discard db host-a"}},
		{Name: "shop", Host: "host-b", DataGiB: 0.2, Safe: true, Kept: true},
		{Name: "web", Host: "host-b", DataGiB: 4, Kept: true},
		{Name: "db", Host: "host-c", Kept: true},
		{Name: "web", Host: "host-c", Kept: true, Unique: true},
		{Name: "db", Host: "host-d", Safe: true, AwaitsFailback: true},
		{Name: "web", Host: "host-d", Safe: true, AwaitsFailback: true},
	})
	const free = "To free the space now"
	list := overview.Command{Line: "ftctl status -o wide"}
	want := []summary.StaleLine{
		{Text: "the old replica of db on host-a is left over; it has snapshots", Command: overview.Command{Line: "ftctl discard db host-a"}, Purpose: free},
		{
			Text:    "host-b has 3 stale copies (4.3 GiB); 2 can be deleted safely, and 1 will be deleted automatically",
			Command: overview.Command{Line: "ftctl discard --all host-b"}, Purpose: free,
		},
		{Text: "host-c has 2 stale copies; 1 may have the only copy of some writes; 0 can be deleted safely", Command: list, Purpose: "To list them"},
		{Text: "host-d has 2 stale copies; 2 are kept for a failback", Command: list, Purpose: "To list them"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
