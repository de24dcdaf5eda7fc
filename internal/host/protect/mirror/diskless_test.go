package mirror_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/relay"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

func failDisks(w *protecttest.World) {
	w.Lock()
	defer w.Unlock()
	w.Primary().FailDisks()
}

func rescue(ctx context.Context, t *testing.T, w *protecttest.World) error {
	t.Helper()
	return w.Engine(t, "p").GoDiskless(ctx, protecttest.Lease(), protecttest.GuestUUID, "")
}

// diskless returns a world whose guest runs on its replica on x alone.
func diskless(t *testing.T, d qemusim.Definition) *protecttest.World {
	t.Helper()
	w := withReplica(t, d)
	failDisks(w)
	if err := rescue(t.Context(), t, w); err != nil {
		t.Fatal(err)
	}
	return w
}

// unrecorded returns what does not know yet that the guest runs without its own images, if it does. The world is locked.
func unrecorded(w *protecttest.World) string {
	switch {
	case !slices.ContainsFunc(w.Primary().Drives(), func(node string) bool { return node[:5] == "sole-" }):
		return ""
	case !w.Diskless:
		return "the ledger does not know that its images are stale"
	case w.Hosts["p"].Metadata().Replication.LocalDiskFailure == "":
		return "its metadata do not say that its images are stale"
	}
	return ""
}

// wantArrived checks that the guest runs on x with all that it has written, and that nothing on p can be taken for a replica.
func wantArrived(t *testing.T, w *protecttest.World, what string) {
	t.Helper()
	p, x := w.Hosts["p"], w.Hosts["x"]
	if q := x.QEMU(); q == nil || q.Run != "running" || x.Metadata().State() != ft.Unprotected {
		t.Errorf("%s: on x the guest is %+v: want it to run without a replica", what, x.Metadata().Replication)
	}
	if m := p.Metadata(); p.QEMU() != nil || m.State() != ft.ReplicaOutdated || m.Replication.LocalDiskFailure == "" {
		t.Errorf("%s: p has %+v, and a process: %v", what, m.Replication, p.QEMU() != nil)
	}
}

// A guest whose disk fails goes on from its replica, keeps that against everybody, is switched there, and gets another one.
func TestAGuestGoesOnFromItsReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := diskless(t, withVariables(2))
		p, q := w.Hosts["p"], w.Primary()
		time.Sleep(time.Second)
		if m := p.Metadata(); q.Run != "running" || m.State() != ft.Diskless || m.Replication.LocalDiskFailure != "vda: No space left on device" {
			t.Fatalf("the guest is %s, with %+v", q.Run, m.Replication)
		}
		if slices.ContainsFunc(q.Nodes(), protect.IsLibvirts) || p.Dom().Content() == w.Hosts["x"].Dom().Content() {
			t.Errorf("it has the nodes %v: want its images closed, and behind its replica", q.Nodes())
		}
		_, move := w.Execute(t.Context(), t, protecttest.MirrorOrder("x", "y"), false)
		_, unprotect := w.Execute(t.Context(), t, protecttest.MirrorOrder("x", ""), false)
		r := wire.SecondaryRef{Term: 3, Pair: "web", UUID: protecttest.GuestUUID}
		suspend := w.Engine(t, "p").Suspend(t.Context(), protecttest.Lease(), r, ft.Suspension{Until: time.Now().Add(time.Hour)})
		for _, err := range []error{move, unprotect, suspend} {
			if no, is := errors.AsType[*ft.Refusal](err); !is || no.Code != ft.RefusedDisk || w.Over > 0 {
				t.Errorf("got %v, and generations up to %d are outdated: want a refusal", err, w.Over)
			}
		}
		if err := p.Relay().Drop(t.Context(), protecttest.GuestUUID, 1); !errors.Is(err, relay.ErrSole) {
			t.Errorf("Drop: got %v, want %v", err, relay.ErrSole)
		}
		if err := switchOver(t.Context(), t, w, "p", "x"); err != nil {
			t.Fatal(err)
		}
		wantArrived(t, w, "switched")
		o := protecttest.MirrorOrder("", "p")
		o.Pair.Primary.Host = "x"
		if _, err := w.Execute(t.Context(), t, o, false); err != nil {
			t.Fatal(err)
		}
		if m := p.Metadata(); m.State() != ft.ReplicaInSync || m.Replication.LocalDiskFailure != "" || !p.Dom().Has(w.Hosts["x"].Dom().Contents()) {
			t.Errorf("after its repair p has %+v: want a replica with all data", m.Replication)
		}
	})
}

// Whichever step fails, no write passes the guest's own images before that is recorded, and the switchover finishes the rest.
func TestGoingDisklessMayFailAnywhere(t *testing.T) {
	tier.Check(t)
	withEachFault(t, func(t *testing.T, f *fault) {
		w := withReplica(t, withVariables(1))
		keepConnected(t, w)
		failDisks(w)
		f.mayPause = true
		_ = rescue(f.arm(t, w, func() string { return unrecorded(w) }), t, w) // it may fail
		f.disarm()
		if f.n%2 == 0 || w.Hosts["p"].Metadata().State() != ft.Diskless {
			if err := rescue(t.Context(), t, w); err != nil || w.Primary().Run != "running" {
				t.Fatalf("%v: %v, and the guest is %s", f, err, w.Primary().Run)
			}
		}
		if err := switchOver(t.Context(), t, w, "p", "x"); err != nil {
			t.Fatalf("%v: %v", f, err)
		}
		wantArrived(t, w, f.String())
	})
}

// Without a replica in sync, or without a leader, the guest stays paused on its own disk, as it would without protection.
func TestNoGuestGoesDisklessWithout(t *testing.T) {
	for name, lose := range map[string]func(*testing.T, *protecttest.World){
		"a replica":              loseCopy,
		"a replica that is well": func(_ *testing.T, w *protecttest.World) { w.Hosts["x"].End(protecttest.GuestUUID) },
		"the ledger's replica":   func(_ *testing.T, w *protecttest.World) { w.Over = 1 },
		"a leader":               func(_ *testing.T, w *protecttest.World) { w.Freed = errors.New("no leader") },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := withReplica(t, protecttest.MirrorShapes["one disk"])
			lose(t, w)
			failDisks(w)
			_ = rescue(t.Context(), t, w) // an error only says that it is worth another try
			if q, s := w.Primary(), w.Hosts["p"].Metadata().State(); q.Run != "io-error" || s == ft.Diskless || w.Diskless || q.Drives()[0] != "top-vda" {
				t.Errorf("without %s: the guest is %s and %v, on %v", name, q.Run, s, q.Drives())
			}
			if err := w.Hosts["p"].Relay().Drop(t.Context(), protecttest.GuestUUID, 1); err != nil {
				t.Errorf("without %s: %v", name, err)
			}
		})
	}
}

// A guest that its replica's host refuses at the last moment goes on where it was, from that replica.
func TestADisklessGuestIsTakenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := diskless(t, protecttest.MirrorShapes["one disk"])
		keepConnected(t, w)
		w.Hosts["x"].QEMU().Fail["cont"] = "no"
		err := switchOver(t.Context(), t, w, "p", "x")
		if s := w.Hosts["p"].Metadata().State(); !errors.As(err, new(*ft.Refusal)) || s != ft.Diskless || w.Primary().Run != "running" {
			t.Fatalf("got %v, and the guest is %s and %v", err, w.Primary().Run, s)
		}
		time.Sleep(time.Second)
		if err := switchOver(t.Context(), t, w, "p", "x"); err != nil {
			t.Fatal(err)
		}
		wantArrived(t, w, "the second time")
	})
}

// The copy may take hours, and cannot end without the disk.
func TestAMoveGivesWayToAFailedDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withReplica(t, protecttest.MirrorShapes["one disk"])
		e := w.Engine(t, "p")
		defer clock.Go(t.Context(), func(ctx context.Context) { _ = e.Run(ctx) })()
		w.Late = 100 // the new host keeps the order waiting
		time.AfterFunc(5*time.Second, func() { failDisks(w) })
		err := e.Execute(t.Context(), protecttest.Lease(), protecttest.MirrorOrder("x", "y"), false, func(ft.OrderStatus) {}, func() *ft.Refusal { return nil })
		protecttest.WantCode(t, err, ft.RefusedBlocked)
		time.Sleep(2 * time.Second)
		w.Lock()
		defer w.Unlock()
		if m := w.Hosts["p"].Metadata(); m.State() != ft.Diskless || m.Replication.Peer.Host != "x" || w.Primary().Run != "running" || w.Hosts["y"].Dom() != nil {
			t.Errorf("the guest is %s with %+v: want it to run on its replica on x, and none on y", w.Primary().Run, m.Replication)
		}
	})
}

// withErrorPolicy returns a guest's definition as its protection leaves it.
func withErrorPolicy(d qemusim.Definition) qemusim.Definition {
	d.ErrorPolicies = map[string]string{}
	for _, disk := range d.Disks {
		d.ErrorPolicies[disk.Target] = ft.ErrorPolicyStop
		d.AddedPolicies = append(d.AddedPolicies, disk.Target)
	}
	return d
}
