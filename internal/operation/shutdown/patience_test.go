package shutdown

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation/move"
)

func TestHowLongAShutdownWaitsForAGuest(t *testing.T) {
	const longest = leaveTimeout - leaveReserve
	noReplica := errors.New("web has no replica")
	for _, tt := range []struct {
		name  string
		state ft.Protection
		guest overview.GuestStatus
		err   error
		want  time.Duration
	}{
		{name: "a backup", state: ft.ProtectionProtected, err: ft.BusyWith("web", "a backup"), want: longest},
		{name: "a failed switchover", state: ft.ProtectionProtected, err: errors.New("QEMU has exited")},
		{name: "a resync without an estimate", state: ft.ProtectionSeeding, guest: overview.GuestStatus{Sync: &overview.GuestSync{}}, err: noReplica, want: longest},
		{name: "a resync of an hour", state: ft.ProtectionSeeding, guest: overview.GuestStatus{Sync: &overview.GuestSync{LeftS: 3600}}, err: noReplica, want: leavePatience},
		{name: "a resync and snapshots", state: ft.ProtectionSeeding, guest: overview.GuestStatus{Sync: &overview.GuestSync{}}, err: &move.SnapshotsError{}},
		{name: "no resync begins", state: ft.ProtectionUnprotected, err: noReplica, want: leavePatience},
		{name: "a dead host", state: ft.ProtectionUnprotected, guest: overview.GuestStatus{Cause: "host-b"}, err: noReplica},
	} {
		synctest.Test(t, func(t *testing.T) {
			tt.guest.Pair, tt.guest.State = "web", overview.ServiceRunning
			s := overview.Status{Settled: true, Guests: []overview.GuestStatus{tt.guest}}
			p := overview.PairStatus{Name: "web", Protection: &ft.PairProtection{State: tt.state}}
			waits, began := patience{}, time.Now()
			for waits.shouldWait(s, p, tt.err, leaveTimeout-time.Since(began)) {
				time.Sleep(time.Second)
			}
			if got := time.Since(began); got != tt.want {
				t.Errorf("%s: waited for %v, want %v", tt.name, got, tt.want)
			}
		})
	}
}
