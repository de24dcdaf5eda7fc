package loop

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// On an overloaded machine, or behind a bad link, some host is suspected or cleared every second.
func TestHostsThatKeepFlappingDoNotHoldPlansForEver(t *testing.T) {
	var s settling
	began := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	settled := func(after time.Duration, b ft.HostState) bool {
		now := began.Add(after)
		return now.Sub(s.observe([]ft.Member{{Host: "a"}, {Host: "b", State: b}}, now)) >= leader.SettleFor
	}
	for i := range 300 {
		after := time.Duration(i) * time.Second
		if got, want := settled(after, []ft.HostState{ft.StateSuspect, ft.StateAlive}[i%2]), after >= leader.SettleWithin+leader.SettleFor; got != want {
			t.Fatalf("after %v: settled %v, want %v", after, got, want)
		}
	}
	if !settled(time.Hour, ft.StateAlive) || settled(time.Hour+time.Second, ft.StateDead) {
		t.Error("want the next loss to be waited for again")
	}
}
