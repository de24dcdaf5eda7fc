package summary_test

import (
	"slices"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/monitor/summary"
)

func TestStaleCopiesTakeOneLinePerHost(t *testing.T) {
	got := summary.StaleByHost([]ft.StaleCopy{
		{Name: "db", Host: "host-b", DataGiB: 0.1, Safe: true},
		{Name: "db", Host: "host-a", Kept: true, Reason: "it has snapshots", Help: ft.Command{Line: "ftctl discard db host-a"}},
		{Name: "shop", Host: "host-b", DataGiB: 0.2, Safe: true, Kept: true},
		{Name: "web", Host: "host-b", DataGiB: 4, Kept: true},
	})
	want := []summary.StaleLine{
		{Text: "the old replica of db on host-a is left over; it has snapshots", Command: ft.Command{Line: "ftctl discard db host-a"}},
		{Text: "host-b has 3 stale copies (4.3 GiB); 2 can be deleted safely, and 1 will be deleted automatically", Command: ft.Command{Line: "ftctl discard --all host-b"}},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
