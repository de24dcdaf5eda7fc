package mirror_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/protect/protecttest"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/wire"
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
		x.Secondaries.Secondaries, _ = protect.NewSecondaries(x.Secondaries.SecondariesOptions) // its agent was restarted, with the same options
		d := qemusim.Ordinary("u-2", "db", 3, 1)
		d.UEFI = true
		w.Hosts["y"].Run(d)
		o := protecttest.MirrorOrder("", "x")
		o.Move.Pair, o.Move.Domain, o.Pair.Name, o.Pair.Primary = "db", "db", "db", &ft.Half{Domain: "db", Host: "y", UUID: "u-2"}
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

// Agents that name all exports alike work with those that do not, on either side, and also if one of them is upgraded while
// the guest has its replica.
func TestExportsOfOlderAgents(t *testing.T) {
	for name, older := range map[string][]ft.HostID{"the replica's host": {"x"}, "the guest's host": {"p"}, "both": {"p", "x"}, "none": nil} {
		for _, upgraded := range [][]ft.HostID{nil, {"x"}, {"p"}, {"p", "x"}} {
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { exportsOfOlderAgents(t, older, upgraded) })
			})
		}
	}
}

func exportsOfOlderAgents(t *testing.T, older, upgraded []ft.HostID) {
	t.Helper()
	d := protecttest.MirrorShapes["by vhost, several disks"]
	w, disks := protecttest.NewWorld(t, d), len(d.Disks)
	for _, h := range older {
		w.Hosts[h].Older = true
	}
	goes := func(at ft.HostID, what string) {
		t.Helper()
		wantMirror(t, w, at, disks, what)
		if !w.Primary().Replicated(w.Hosts[at].QEMU()) {
			t.Errorf("%s: the writes do not reach the replica", what)
		}
	}
	if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
		t.Fatal(err)
	}
	goes("x", "protected")
	for _, h := range upgraded {
		w.Hosts[h].Older = false
	}
	x := w.Hosts["x"]
	g, err := x.Guest(t.Context(), protecttest.GuestUUID)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := x.Secondaries.Restart(t.Context(), g, !x.Older && !w.Hosts["p"].Older); err != nil { // as for a new device
		t.Fatal(err)
	}
	if err := w.Engine(t, "p").Renew(t.Context(), protecttest.Lease(), protecttest.GuestUUID); err != nil {
		t.Fatal(err)
	}
	goes("x", "its process was restarted")
	if err := switchOver(t.Context(), t, w, "p", "x"); err != nil {
		t.Fatal(err)
	}
	wantSwapped(t, w, "x", "p", disks, "there")
	if err := switchOver(t.Context(), t, w, "x", "p"); err != nil {
		t.Fatal(err)
	}
	wantSwapped(t, w, "p", "x", disks, "and back")
	if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("x", "y"), false); err != nil {
		t.Fatal(err)
	}
	goes("y", "moved")
	names := 0
	for _, n := range w.Hosts["y"].QEMU().Exports() {
		if !strings.HasPrefix(n, protecttest.GuestUUID) {
			names++
		}
	}
	if alike := w.Hosts["p"].Older; alike != (names > 0) {
		t.Errorf("the replica on y has %d exports with the names of all guests", names)
	}
}
