package leader

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
)

// A host refuses the replica that a guest is to get after a backup. The leader tries again after a while, not at once.
func TestARefusedResyncIsNotRepeatedAtOnce(t *testing.T) {
	w := webWorld(t, FailoverConfirm)
	w.hosts["host-e"].drop(uuidOf("web"))
	w.putHalf("host-b", ft.RolePrimary, 3, is(ft.ProtectionUnprotected, "none"), func(g *ft.Guest) {
		g.Pair.Mechanism = ft.MechanismMirror
		g.Pair.Replication.State, g.Pair.Replication.Peer.Host, g.Pair.Replication.Suspended = ft.ProtectionUnprotected, "host-d", &ft.Suspension{}
	})
	for range 2 {
		if said := w.step(); len(said) != 1 || !strings.HasPrefix(said[0], "run by auto round 0: web protected on host-d") {
			t.Fatalf("%q: want a plan", said)
		}
		w.want("intent 1")
		w.want("order " + w.orderID(1))
		w.report("host-b", ft.OrderStatus{ID: w.orderID(1), Phase: ft.OrderFailed, Code: ft.RefusedDisk})
		w.want("result 1 failed disk", "end partly")
		w.want()
		w.after(reprotectEvery)
	}
}
