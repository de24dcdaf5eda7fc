package mirror_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// Whichever disk is detached, and whatever is attached next, the guest keeps its replica and can be switched to it.
func TestASwitchoverAfterADetach(t *testing.T) {
	tier.Check(t)
	const uuid = protecttest.GuestUUID
	for n := range 3 {
		for _, next := range []string{"nothing", "another disk", "one of the same name"} {
			t.Run(fmt.Sprint("disk ", n, ", then ", next), func(t *testing.T) {
				onReplicated(t, withVariables(3), nil, func(r replicated) {
					gone, k := r.p.Dom().Live.Disks[n], added
					if r.p.Detach(uuid, gone.Target); next == "one of the same name" {
						k.Target, k.Device = gone.Target, gone.Device
					}
					if next != "nothing" {
						r.p.Attach(uuid, k, n)
						if h := healthAfterUpdates(r.t, r.World, r.Engine(r.t, "p")); h.Protection != ft.ProtectionProtected || h.Disks != nil {
							r.t.Errorf("%v, %q, %+v: want it protected", h.Protection, h.Reason, h.Disks)
						}
						wantMirror(r.t, r.World, "x", 3, next)
					}
					disks := len(r.p.Dom().Live.Disks)
					if err := r.switchOver(); err != nil || len(r.x.Dom().Live.Disks) != disks || r.Outdated().Has(1) || r.x.Images[gone.Image] {
						r.t.Errorf("%v: x has %+v and %v, and %+v is outdated", err, r.x.Dom().Live.Disks, r.x.Images, r.Outdated())
					}
				})
			})
		}
	}
}

func TestASwapMayFailAnywhere(t *testing.T) {
	tier.Long(t)
	withEachFault(t, func(t *testing.T, f *fault) {
		w := withCopy(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 2, 1))
		p := w.Hosts["p"]
		k := p.Dom().Live.Disks[0]
		p.Detach(protecttest.GuestUUID, k.Target)
		p.Attach(protecttest.GuestUUID, k, 0)
		_ = update(f.arm(t, w, func() string { return staleReplica(w, 1) }), t, w, 2) // it is tried again
		f.disarm()
		if err := update(t.Context(), t, w, 3); err != nil || w.Outdated().Has(1) {
			t.Errorf("%v: %v, and %+v is outdated", f, err, w.Outdated())
		}
		wantMirror(t, w, "x", 2, f.String())
	})
}

func TestEachReplicaLosesADetachedDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withSet(t, "x", "y")
		keepConnected(t, w)
		w.Hosts["p"].Attach(protecttest.GuestUUID, added, 1)
		if err := update(t.Context(), t, w, 5); err != nil {
			t.Fatal(err)
		}
		w.Hosts["p"].Detach(protecttest.GuestUUID, "vda")
		err := update(t.Context(), t, w, 1)
		time.Sleep(time.Second)
		synctest.Wait()
		if err != nil || len(protectors(w)) != 2 || w.Primary().Held() || len(w.Hosts["x"].Images)+len(w.Hosts["y"].Images) != 2 {
			t.Errorf("%v, protected by %v with %v and %v: want one image on each", err, protectors(w), w.Hosts["x"].Images, w.Hosts["y"].Images)
		}
	})
}

// A failover would start the guest without the new disk.
func TestANameThatTheLedgerTakesForDetachedIsNotProtected(t *testing.T) {
	onReplicated(t, protecttest.MirrorShapes["one disk"], nil, func(r replicated) {
		r.p.Secondaries.Record = func(context.Context, ft.LeaseHolder) (ft.FailoverRecord, error) {
			return ft.FailoverRecord{LastKnown: ft.LastKnownGuest{Disks: &ft.DiskChanges{Generation: 1, Detached: []string{added.Target}}}}, nil
		}
		r.p.Attach(protecttest.GuestUUID, added, 1)
		if err := update(r.t.Context(), r.t, r.World, 3); err == nil || r.p.Metadata().Replication.Copied() != 1 {
			r.t.Errorf("%v, %+v: want the new disk not counted", err, r.p.Metadata().Replication)
		}
	})
}
