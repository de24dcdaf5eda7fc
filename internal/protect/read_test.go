package protect

import (
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
)

// Read reports whether a guest can be protected and whether it must be restarted for that, without changing anything.
func TestReadSaysWhatProtectWouldDo(t *testing.T) {
	d := shapes["several of both"]
	d.NICs = slices.Clone(d.NICs)
	d.NICs[1].VHost = true
	w := newWorld(t, d)
	p := w.hosts["p"]
	g, err := Read(t.Context(), p, guestUUID, ft.MechanismCOLO)
	if err != nil || len(g.Disks) != 3 || len(g.NICs) != 2 || !g.Restart || !strings.Contains(g.Why, "hostnet1") {
		t.Errorf("%+v, %v: want a guest that must be restarted for hostnet1", g, err)
	}
	wantGenerations(t, w.primary(), 0, 0)
	w.primary().Version = [3]int{10, 0, 4}
	_, err = Read(t.Context(), p, guestUUID, ft.MechanismCOLO)
	wantCode(t, err, ft.RefusedVersion)
}

// A QEMU that was built without COLO can mirror.
func TestQEMUWithoutCOLO(t *testing.T) {
	w := newWorld(t, shapes["several of both"])
	w.primary().NoCOLO = true
	if is, err := Ask(t.Context(), w.primary()); err != nil || is.Mode != "none" || !is.Running {
		t.Errorf("its state: %+v, %v", is, err)
	}
	if _, err := Read(t.Context(), w.hosts["p"], guestUUID, ft.MechanismMirror); err != nil {
		t.Errorf("to mirror it: %v", err)
	}
	_, err := Read(t.Context(), w.hosts["p"], guestUUID, ft.MechanismCOLO)
	wantCode(t, err, ft.RefusedMechanism)
}
