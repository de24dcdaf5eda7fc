package mirror_test

import (
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// attachUnfit gives the guest an interface that no replica may have.
func (r replicated) attachUnfit() (detach func()) {
	d := r.p.Dom()
	before := d.Live.NICs
	all := append(slices.Clone(before), qemusim.NIC{NICSpec: ft.NICSpec{NetDev: "hostnet9"}, Unfit: "SR-IOV"})
	d.Config.NICs, d.Live.NICs = all, all
	return func() { d.Config.NICs, d.Live.NICs = before, before }
}

func TestAnUnfitInterfaceDoesNotReachTheReplica(t *testing.T) {
	onReplicated(t, protecttest.MirrorShapes["one disk"], nil, func(r replicated) {
		process, detach := r.x.QEMU(), r.attachUnfit()
		if h := healthAfterUpdates(r.t, r.World, r.e); h.Protection != ft.ProtectionDegraded || !strings.Contains(h.Reason, "SR-IOV") {
			r.t.Errorf("got %v, %q; want it degraded because of the interface", h.Protection, h.Reason)
		}
		if err := r.switchOver(); err == nil || !strings.Contains(err.Error(), "SR-IOV") {
			r.t.Fatalf("switchover: got %v, want a refusal", err)
		}
		if r.x.QEMU() != process {
			r.t.Error("the replica's process was restarted")
		}
		detach()
		if h := healthAfterUpdates(r.t, r.World, r.e); h.Protection != ft.ProtectionProtected {
			r.t.Errorf("without the interface: got %v, %q", h.Protection, h.Reason)
		}
	})
}

func TestAnUnfitGuestGetsNoNewReplicaAndKeepsItsOld(t *testing.T) {
	onReplicated(t, protecttest.MirrorShapes["one disk"], nil, func(r replicated) {
		r.attachUnfit()
		if _, err := r.Execute(r.t.Context(), r.t, protecttest.MirrorOrder("x", "y"), false); err == nil || !strings.Contains(err.Error(), "SR-IOV") {
			r.t.Fatalf("got %v, want a refusal", err)
		}
		if err := r.failOver(); err != nil {
			r.t.Error(err)
		}
	})
}

// A released agent may have given it the interface.
func TestAReplicaWithAnUnfitInterfaceIsStillUpdated(t *testing.T) {
	onReplicated(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 1), nil, func(r replicated) {
		r.p.Dom().Live.NICs[0].Unfit, r.p.Dom().Config.Other = "OVN", "8 GiB"
		r.update()
		if err := r.failOver(); err != nil || r.x.Dom().Live.Other != "8 GiB" {
			r.t.Errorf("got %v, want a start with the new definition", err)
		}
	})
}
