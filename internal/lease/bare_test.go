package lease

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/latch"
)

// While the relay is down, its last answer is about the process that has crashed.
func TestARestartedGuestHasNoLeaseFromTheBeatsOfItsPredecessor(t *testing.T) {
	mark := ft.PairSettings{Mechanism: ft.MechanismMirror}.Primary("web", 3)
	mark.Replication.Latched, mark.Replication.State, mark.Replication.Peer.Host = true, ft.ProtectionProtected, "host-d"
	o := Observation{Guest: ft.Guest{State: ft.GuestPaused, Pair: &mark}, Latch: latch.Status{Latched: []latch.Replica{{Generation: 3}}}}
	for startedWithout, want := range map[int]basis{0: onBeats, 2: onBeats, 3: onNothing} {
		l := Lease{startedWithout: startedWithout}
		l.followLatch(o)
		if got := l.basis(o); got != want {
			t.Errorf("restarted without generation %d: basis %d, want %d", startedWithout, got, want)
		}
	}
}
