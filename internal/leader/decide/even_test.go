package decide

import (
	"testing"
	"time"

	"ftagent/internal/ft"
)

// With auto.even, the hosts' memory use is evened out once it has been uneven for long enough. Not
// while a host is being drained, because that would make it uneven again.
func TestHostsAreEvenedOut(t *testing.T) {
	a := plain()
	a.Even = 0.2
	w := ripening(t, a)
	w.after(5 * time.Minute)
	w.want(allThree)
	w.carry()
	w.after(time.Hour) // the cooldown of the pairs ends
	w.want()
	w.hosts["host-a"].free = ft.Resources{CPU: 8, MemoryMiB: 2048}
	w.after(time.Minute)
	w.want()
	w.after(4 * time.Minute)
	w.want()
	w.ledger.Controls.Drains = []ft.Control{{Target: "host-f"}}
	w.after(2 * time.Minute)
	w.want()
	w.ledger.Controls.Drains = nil
	w.after(2 * time.Minute)
	w.want()
	w.after(5 * time.Minute)
	w.want("run by auto round 0: vm-4s host-a -> host-b")
}

func TestBalancingMigratesNoGuestWhoseAddressWouldStayBehind(t *testing.T) {
	a := plain()
	a.Even = 0.2
	w := ripening(t, a)
	w.after(5 * time.Minute)
	w.want(allThree)
	w.carry()
	w.putAllOnLocalNetworks()
	w.hosts["host-a"].free = ft.Resources{CPU: 8, MemoryMiB: 2048}
	for range 3 {
		w.after(time.Hour)
		w.want()
	}
}

func TestUnevenHostsAreLeftAlone(t *testing.T) {
	w := ripening(t, plain())
	w.after(5 * time.Minute)
	w.want(allThree)
	w.carry()
	w.hosts["host-a"].free = ft.Resources{CPU: 8, MemoryMiB: 2048}
	w.after(24 * time.Hour)
	w.want()
	w.after(time.Hour)
	w.want()
}
