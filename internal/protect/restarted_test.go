package protect

import (
	"context"
	"testing"
	"testing/synctest"
)

// An agent is stopped while it copies the disks, and the next one makes another copy. If the host loses power as soon as that one is
// complete, the guest may start there again only after the leader has ruled it out.
func TestARestartedGuestCountsEveryCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, mirrorShapes["one disk"])
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		w.primary().Before = func(string) {
			if len(w.primary().Jobs) > 0 {
				stop()
			}
		}
		if _, err := w.carry(ctx, t, mirrorOrder("x", "y"), false); err == nil {
			t.Fatal("the order was not stopped")
		}
		w.primary().Before = nil
		counted := 0
		w.told = func() error {
			counted = Restarted(*w.hosts["p"].mark()).Replication.Generation
			return nil
		}
		if _, err := w.carry(t.Context(), t, mirrorOrder("x", "y"), true); err != nil {
			t.Fatal(err)
		}
		if copied := w.hosts["y"].mark().Replication.Generation; counted < copied {
			t.Errorf("the copy is of generation %d, and the guest counts %d", copied, counted)
		}
	})
}
