package resync

import (
	"testing"

	"ftagent/internal/ft"
)

func TestWhichStrategiesSuitImagesWithSnapshots(t *testing.T) {
	checkpoints, internal := ft.NewLibvirtSnapshots(nil, []string{"monday"}), ft.NewLibvirtSnapshots([]string{"old"}, nil)
	external := &ft.LibvirtSnapshots{Snapshots: ft.ListOf("old"), Layered: true}
	for _, test := range []struct {
		strategy Strategy
		points   *ft.LibvirtSnapshots
		want     bool
	}{
		{Copy, nil, true},
		{Copy, checkpoints, true},
		{Copy, internal, false},
		{Compare, internal, true},
		{Compare, external, false},
		{CatchUp, external, true},
		{CatchUpAndCompare, external, true},
	} {
		if got := (Decision{Strategy: test.strategy}).SuitsSnapshots(test.points); got != test.want {
			t.Errorf("strategy %d with %+v: got %v, want %v", test.strategy, test.points, got, test.want)
		}
	}
}
