package moves

import (
	"slices"
	"testing"

	"ftagent/internal/ft"
)

func TestTheOrderOfRebuilds(t *testing.T) {
	want := []rebuild{
		{index: 6, from: "busy", to: "b", mib: 4000, priority: 1},
		{index: 5, from: "a", to: "c", mib: 10},
		{index: 4, from: "a", to: "b", mib: 1000}, // b has the most left to do
		{index: 3, from: "a", to: "c", mib: 900},
		{index: 2, from: "a", to: "busy", mib: 1},
		{index: 1, from: "a", to: "c", mib: 1, priority: 9, replicas: 1},
	}
	got := slices.Clone(want)
	slices.Reverse(got)
	if sortRebuilds(got, map[ft.HostID]int{"busy": 1}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
