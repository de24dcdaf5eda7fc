package decide

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/stale"
)

func TestNoCopyIsSafeToDeleteWhileTheGuestsOwnDisksAreInDoubt(t *testing.T) {
	for name, damage := range map[string]func(*ft.Guest){
		"its disk has failed":  withoutDisks,
		"its start has failed": func(g *ft.Guest) { g.StartFailure = &ft.StartFailure{} },
	} {
		w := twoReplicas(t)
		w.putInstance("host-c", ft.RoleSecondary, 2, viaRelay, withPeer("host-b"))
		w.webOn("host-b").State = ft.GuestShutOff
		damage(w.webOn("host-b"))
		got, _, err := stale.Discard(&w.ledger, new(w.view()), wire.DiscardRequest{UUID: uuidOf("web"), Host: "host-c", OnlySafe: true})
		if got.Host != "host-c" || got.Safe || err == nil {
			t.Errorf("%s: got %+v and %v, want a stale copy that is not safe, and a refusal", name, got, err)
		}
	}
}
