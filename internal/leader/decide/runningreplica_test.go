package decide

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

func TestTheStatusFindsAGuestThatRunsInItsReplica(t *testing.T) {
	w := orderedWorld(t, ft.StartOrders{"a": {}})
	w.namedInstance("a", "host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, func(g *ft.Guest) { g.Health.Runs = true })
	if got := w.guestLines()["a"]; got.Host != "host-e" {
		t.Errorf("while its primary runs, the guest is shown on %s, want host-e", got.Host)
	}
	w.namedInstance("a", "host-e", ft.RoleSecondary, 3, withPeer("host-b"), viaRelay)
	got := w.guestLines()["a"]
	if got.State != overview.ServiceRunning || got.Protection != overview.ProtectionLevelDegraded || got.Host != "host-b" {
		t.Errorf("got %+v, want it running and degraded on host-b", got)
	}
	if want := (overview.Command{Line: "virsh shutdown a", On: "host-b"}); got.Help != want {
		t.Errorf("got the command %+v, want %+v", got.Help, want)
	}
	wantText(t, "the advice", got.Detail, "run ftctl pause so that it does not restart from older disks, shut it down, and then run ftctl failover a --to host-b")
}
