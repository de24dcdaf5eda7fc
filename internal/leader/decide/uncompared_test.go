package decide

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

func uncompared(g *ft.Guest) { g.Pair.Replication.Uncompared = true }

func TestAReplicaThatIsNotComparedYet(t *testing.T) {
	for _, tt := range []struct {
		name       string
		before     func(*world)
		loss       loss
		everyWrite bool
	}{
		{name: "the guest's host loses power", everyWrite: true},
		{name: "the ledger has outdated it", before: func(w *world) { w.alone(3) }},
		{name: "it has resigned", loss: loss{set: []func(*ft.Guest){outdatedInstance}}},
		{name: "its process has ended", loss: loss{set: []func(*ft.Guest){stopped}}},
		{name: "the guest may have been restarted", loss: loss{replica: 20 * time.Second}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := requiredWorld(t)
			w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, uncompared)
			if is := w.view().Protected[0].Protection; is.State != ft.ProtectionSeeding || !is.Uncompared {
				t.Errorf("got %+v, want it to be syncing", is)
			}
			if tt.before != nil {
				tt.before(w)
			}
			tt.loss.set = append(tt.loss.set, uncompared)
			if after := w.live(tt.loss); after != 0 {
				t.Fatalf("it is failed over after %v", after)
			}
			if g := w.webLine(); strings.Contains(g.Detail, "every acknowledged write") != tt.everyWrite || len(w.state.Waiting) > 0 {
				t.Errorf("the status says %q and %v, which is not what a failover says", g.Detail, w.state.Waiting)
			}
			is, _ := w.outdated()
			if is == nil || is.UnsafeReason != "" || strings.Contains(is.LossDescription, "every acknowledged write") != tt.everyWrite || !strings.Contains(is.LossDescription, " few blocks") {
				t.Errorf("got the last resort %+v, want one with every write: %v", is, tt.everyWrite)
			}
		})
	}
}
