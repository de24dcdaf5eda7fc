package summary_test

import (
	"fmt"
	"strings"
	"testing"

	"ftagent/internal/monitor/summary"
)

// A condition never calls a guest by the name of a counter in which the guest is not counted.
func TestConditionsUseTheWordsOfTheCounters(t *testing.T) {
	for _, tt := range situations() {
		w := newWorld()
		own, replica := w.mirror("web", "b", "d")
		tt.change(w, own, replica)
		s := w.status()
		for _, condition := range summary.Conditions(s, now) {
			for _, count := range summary.StateCounts(s.GuestCount) {
				if count.N == 0 && strings.HasPrefix(condition.Text, "web is "+string(count.DisplayState)) {
					t.Errorf("%s: %q, but 0 %s", tt.name, condition.Text, count.DisplayState)
				}
			}
		}
	}
}

func TestNoZeroContradictsAGuestThatIsDownWithoutProtection(t *testing.T) {
	w := newWorld()
	w.mirror("web", "a", "c")
	shown := func() string {
		s := w.status()
		return fmt.Sprint(summary.ShownCounts(s.GuestCount, s.Guests))
	}
	if got, want := shown(), "[{unprotected 0} {protected 1}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	w.plain("scratch", "f")
	w.kill("f")
	if got, want := shown(), "[{down 1} {protected 1}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
