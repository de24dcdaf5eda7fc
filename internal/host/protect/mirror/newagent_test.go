package mirror_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/sim/protecttest"
)

// runAgent runs a new agent on p for some time. Unless each is nil, it gets the agent's verdict twice a second.
func runAgent(t *testing.T, w *protecttest.World, d time.Duration, each func(ft.ReplicationHealth)) {
	t.Helper()
	driver := w.Engine(t, "p")
	watch := driver.Watching(protecttest.Watch{Settings: driver.Settings, PeerHealthy: true})
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- watch.Run(ctx) }()
	for ; ctx.Err() == nil; time.Sleep(time.Second / 2) {
		if h, known := watch.Health(protecttest.GuestUUID); known && each != nil {
			each(h)
		}
	}
	<-done
}

// A process that is started while the relay is down does not use it, whatever the relay has last said.
func TestAGuestThatIsRestartedWhileTheRelayIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		p := w.Hosts["p"]
		w.Lock()
		p.Relay().Stop(false)
		w.Unlock()
		var last ft.ReplicationHealth
		if runAgent(t, w, 5*time.Second, func(h ft.ReplicationHealth) { last = h }); last.Mode != "primary" || last.Protection != ft.ProtectionDegraded {
			t.Errorf("without its relay it is %+v, want a degraded primary", last)
		}
		if err := errors.Join(p.Destroy(t.Context(), protecttest.GuestUUID), p.Start(t.Context(), protecttest.GuestUUID)); err != nil {
			t.Fatal(err)
		}
		if runAgent(t, w, 5*time.Second, func(h ft.ReplicationHealth) { last = h }); last.Mode != "none" || last.Protection != ft.ProtectionUnprotected {
			t.Errorf("after its restart it is %+v, want it unprotected", last)
		}
	})
}

// The offset that a new agent finds may come from a heartbeat that is hours old.
func TestANewAgentHasSeenNoHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		x := w.Hosts["x"]
		x.RestartAgent(t)
		next := x.Secondaries
		for _, want := range []bool{false, true} {
			time.Sleep(time.Second)
			if b, err := next.Heartbeats(t.Context(), protecttest.GuestUUID, x.QEMU()); err != nil || b.Seen != want {
				t.Errorf("got %+v, %v; want that it has seen a beat: %v", b, err, want)
			}
		}
	})
}
