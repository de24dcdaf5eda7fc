package lease

import (
	"testing"
	"time"
)

// The agent may hang after any pet, and be killed just before the reset. The kernel then pets once more.
func TestThePromiseHoldsWithTheKernelsLastPet(t *testing.T) {
	contact := time.Unix(1e9, 0)
	for _, fenceAfter := range []time.Duration{3 * time.Second, 10 * time.Second, time.Minute} {
		r := SelfReset{FenceAfter: fenceAfter}
		for silence := time.Duration(0); silence < 2*r.Promise(); silence += 100 * time.Millisecond {
			now := contact.Add(silence)
			is := Lookout{Armed: true, Contact: contact, Newest: Looked{At: now, Primaries: true, Loose: true}}
			if care, _ := r.Tend(now, is); care == CarePet && silence+2*r.Timeout(now, is) > r.Promise() {
				t.Fatalf("fence_after %v: a pet after %v for %v breaks the promise of %v", fenceAfter, silence, r.Timeout(now, is), r.Promise())
			}
			if r.ArmsAtOnce(silence) && silence+2*WatchdogTimeoutMin > r.Promise() {
				t.Fatalf("fence_after %v: an agent that starts after %v breaks the promise of %v", fenceAfter, silence, r.Promise())
			}
		}
	}
}

func TestAHostThatIsNoDangerHasTheWholeTimeout(t *testing.T) {
	r, now := SelfReset{FenceAfter: 10 * time.Second}, time.Unix(1e9, 0)
	for name, is := range map[string]Lookout{
		"a leader hears it":     {Contact: now.Add(-5 * time.Second), Newest: Looked{At: now, Primaries: true}},
		"its guests are paused": {Contact: now.Add(-time.Hour), Newest: Looked{At: now, Primaries: true}},
	} {
		if got := r.Timeout(now, is); got != WatchdogTimeout {
			t.Errorf("%s: %v, want %v", name, got, WatchdogTimeout)
		}
	}
}
