package protect

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/wire"
)

// olderSession is that of an agent that exports the disks of all guests under the same names, and asks for these.
type olderSession struct{ *qemusim.Session }

func (s olderSession) QMP(ctx context.Context, command string, a, reply any) error {
	in, _ := a.(args)
	for _, key := range []string{"id", "name", "export"} {
		if v, ok := in[key].(string); ok {
			in[key] = strings.ReplaceAll(v, ownName(guestUUID, ""), "")
		}
	}
	return s.Session.QMP(ctx, command, a, reply)
}

// A copy has ended, and another guest's copy listens on its port. A primary that still writes to the first one does not reach
// the other.
func TestNobodyWritesToAnotherGuestsCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, mirrorShapes["by vhost, several disks"])
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		first, x := w.hosts["x"].mark().Replication, w.hosts["x"]
		if err := x.halves.Drop(t.Context(), wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: guestUUID, Generation: first.Generation}); err != nil {
			t.Fatal(err)
		}
		x.halves.used = usedPorts{} // its agent was restarted
		d := qemusim.Ordinary("u-2", "db", 3, 1)
		d.UEFI = true
		w.hosts["y"].Run(d)
		o := mirrorOrder("", "x")
		o.Move.Pair, o.Move.Domain, o.Pair.Name, o.Pair.Primary = "db", "db", "db", &ft.Half{Domain: "db", Host: "y", UUID: "u-2"}
		if _, err := w.carry(t.Context(), t, o, false); err != nil {
			t.Fatal(err)
		}
		other := x.Domain("u-2")
		if got := other.Mark().Replication.Ports; got.NBD != first.Ports.NBD {
			t.Fatalf("the other copy listens on %d, not on %d", got.NBD, first.Ports.NBD)
		}
		if w.primary().Replicated(other.QEMU) { // the world fails the test, too
			t.Error("web writes to the copy of db")
		}
	})
}

// Agents that name all exports alike work with those that do not, on either side, and also if one of them is upgraded while
// the guest has its copy.
func TestExportsOfOlderAgents(t *testing.T) {
	for name, older := range map[string][]ft.HostID{"the copy's host": {"x"}, "the guest's host": {"p"}, "both": {"p", "x"}, "none": nil} {
		for _, upgraded := range [][]ft.HostID{nil, {"x"}, {"p"}, {"p", "x"}} {
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { exportsOfOlderAgents(t, older, upgraded) })
			})
		}
	}
}

func exportsOfOlderAgents(t *testing.T, older, upgraded []ft.HostID) {
	t.Helper()
	d := mirrorShapes["by vhost, several disks"]
	w, disks := newWorld(t, d), len(d.Disks)
	for _, h := range older {
		w.hosts[h].older = true
	}
	goes := func(at ft.HostID, what string) {
		t.Helper()
		w.wantMirror(t, at, disks, what)
		if !w.primary().Replicated(w.hosts[at].qemu()) {
			t.Errorf("%s: the writes do not reach the copy", what)
		}
	}
	if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
		t.Fatal(err)
	}
	goes("x", "protected")
	for _, h := range upgraded {
		w.hosts[h].older = false
	}
	x := w.hosts["x"]
	g, err := x.Guest(t.Context(), guestUUID)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := x.halves.renew(t.Context(), g, client{knows: !x.older && !w.hosts["p"].older}); err != nil { // as for a new device
		t.Fatal(err)
	}
	if err := w.engine(t, "p").Renew(t.Context(), guestUUID); err != nil {
		t.Fatal(err)
	}
	goes("x", "its process was restarted")
	if err := w.swap(t.Context(), t, "p", "x"); err != nil {
		t.Fatal(err)
	}
	w.wantSwapped(t, "x", "p", disks, "there")
	if err := w.swap(t.Context(), t, "x", "p"); err != nil {
		t.Fatal(err)
	}
	w.wantSwapped(t, "p", "x", disks, "and back")
	if _, err := w.carry(t.Context(), t, mirrorOrder("x", "y"), false); err != nil {
		t.Fatal(err)
	}
	goes("y", "moved")
	names := 0
	for _, n := range w.hosts["y"].qemu().Exports() {
		if !strings.HasPrefix(n, guestUUID) {
			names++
		}
	}
	if alike := w.hosts["p"].older; alike != (names > 0) {
		t.Errorf("the copy on y has %d exports with the names of all guests", names)
	}
}
