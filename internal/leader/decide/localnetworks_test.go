package decide

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

func (w *world) putAllOnLocalNetworks() {
	for _, h := range w.hosts {
		for i := range h.guests {
			h.guests[i].LocalNetworks = []string{"the network routed"}
		}
	}
}

func TestTheAutomaticModeMigratesNoGuestWhoseAddressWouldStayBehind(t *testing.T) {
	w := grouped(t, "host-a", "host-b", "host-c") // The group and three replicated pairs are misplaced.
	w.with.Auto = leader.Auto{On: true, After: time.Minute, MovesPerHour: 10, Cooldown: time.Minute}
	w.putAllOnLocalNetworks()
	for range 3 {
		w.after(2 * time.Minute)
		w.want()
	}

	w.ledger.Controls.Drains = []ft.Control{{Target: "host-a"}}
	w.after(2 * time.Minute)
	w.step()
	if run := w.ledger.Run; run == nil || len(run.Plan.Moves) == 0 {
		t.Error("nothing is moved off the host that is being drained")
	}
}
