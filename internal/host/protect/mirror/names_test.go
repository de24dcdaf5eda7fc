package mirror_test

import (
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// A replica has ended, and another guest's replica listens on its port. A primary that still writes to the first one does not reach
// the other.
func TestNobodyWritesToAnotherGuestsReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["by vhost, several disks"])
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		first, x := w.Hosts["x"].Metadata().Replication, w.Hosts["x"]
		if err := x.Secondaries.Drop(t.Context(), wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: protecttest.GuestUUID, Generation: first.Generation}); err != nil {
			t.Fatal(err)
		}
		x.RestartAgent(t)
		d := qemusim.Ordinary("u-2", "db", 3, 1)
		d.UEFI = true
		w.Hosts["y"].Run(d)
		o := protecttest.MirrorOrder("", "x")
		o.Move.Pair, o.Move.Domain, o.Pair.Name, o.Pair.Primary = "db", "db", "db", &ft.Instance{Domain: "db", Host: "y", UUID: "u-2"}
		if _, err := w.Execute(t.Context(), t, o, false); err != nil {
			t.Fatal(err)
		}
		other := x.Domain("u-2")
		if got := other.Metadata().Replication.Ports; got.NBD != first.Ports.NBD {
			t.Fatalf("the other replica listens on %d, not on %d", got.NBD, first.Ports.NBD)
		}
		if w.Primary().Replicated(other.QEMU) { // the world fails the test, too
			t.Error("web writes to the replica of db")
		}
	})
}
