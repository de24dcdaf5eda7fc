package mirror_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/protect/protecttest"
)

// A guest that a released version has protected keeps its replica until it is converted. It can be unprotected.
func TestOrdersForAGuestThatAwaitsTheRelay(t *testing.T) {
	for name, d := range protecttest.MirrorShapes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, disks := protecttest.MirroredByReleased(t, d), len(d.Disks)
				_, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("x", "y"), false)
				protecttest.WantCode(t, err, ft.RefusedVersion)
				if err := update(t.Context(), t, w, 1); err != nil {
					t.Error(err)
				}
				w.Hosts["p"].Attach(protecttest.GuestUUID, added, disks)
				protecttest.WantCode(t, update(t.Context(), t, w, 1), ft.RefusedVersion)
				wantMirror(t, w, "x", disks, "refused")
				w.Primary().Before = func(command string) {
					if s := staleReplica(w, disks); s != "" {
						t.Errorf("before %s a stale replica could be started: %s", command, s)
					}
				}
				mustOrder(t, w, "x", "")
				if wantOrdinary(t, w, "unprotected"); w.Hosts["x"].Dom() != nil {
					t.Error("the replica is left behind")
				}
			})
		})
	}
}

// Once it is standalone, it gets its next replica through the relay, from a host that can do that. What has changed is still known.
func TestAStandaloneGuestLeavesItsQuorums(t *testing.T) {
	for why, leave := range map[string]func(*testing.T, *protecttest.World){
		"lost": loseCopy,
		"suspended": func(t *testing.T, w *protecttest.World) {
			if err := errors.Join(suspendFor(t.Context(), t, w, time.Hour), suspendFor(t.Context(), t, w, 0)); err != nil {
				t.Fatal(err)
			}
		},
	} {
		for name, d := range protecttest.MirrorShapes {
			t.Run(why+", "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := protecttest.MirroredByReleased(t, d)
					leave(t, w)
					mustOrder(t, w, "", "x")
					if wantMirror(t, w, "x", len(d.Disks), "afterwards"); sentInFull(w) || !w.Primary().UsesRelay() {
						t.Errorf("copied in full: %v, on %v: want the changes sent through the relay", sentInFull(w), w.Primary().Drives())
					}
					mustOrder(t, w, "x", "")
					wantOrdinary(t, w, "unprotected")
				})
			})
		}
	}
}

// The graph of a guest stays as it is if the new host's agent has no relay.
func TestNoReplicaOnAnOlderHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.MirroredByReleased(t, protecttest.MirrorShapes["one disk"])
		loseCopy(t, w)
		w.First = "y"
		_, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "y"), false)
		protecttest.WantCode(t, err, ft.RefusedVersion)
		if m := w.Hosts["p"].Metadata(); len(w.Primary().Said) > 0 || !m.AwaitsRelay() || m.State() != ft.Unprotected {
			t.Errorf("QEMU got %q, and the metadata say %+v: want nothing changed", w.Primary().Said, m.Replication)
		}
	})
}

// Whatever fails while such a guest leaves its quorums: it runs on, and no stale replica can be started.
//
//test:long
func TestLeavingTheQuorumsMayFailAnywhere(t *testing.T) {
	for _, to := range []ft.HostID{"x", ""} {
		t.Run(fmt.Sprintf("to %q", to), func(t *testing.T) {
			withEachFault(t, func(t *testing.T, f *fault) {
				w := protecttest.MirroredByReleased(t, protecttest.MirrorShapes["one disk"])
				if to != "" {
					loseCopy(t, w)
				}
				keepConnected(t, w)
				ctx := f.arm(t, w, func() string { return staleReplica(w, 1) })
				_, err := w.Execute(ctx, t, protecttest.MirrorOrder("", to), false)
				f.disarm()
				finish(t, w, f, err, "", to, 1)
			})
		})
	}
}
