package mirror_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/sim/protecttest"
)

// These tests cover package migrations/quorums, with guests that version 0.2 has mirrored.

// wantNoQuorums checks that the guest runs, and that QEMU has nothing left of its quorums and their replicas.
func wantNoQuorums(t *testing.T, w *protecttest.World) {
	t.Helper()
	q := w.Primary()
	left := slices.ContainsFunc(q.Nodes(), func(n string) bool { return strings.Contains(n, "colo-") || protect.IsReplicaNode(n) })
	if left || len(q.Jobs) > 0 || q.Run != "running" || q.Hung {
		t.Errorf("the guest is %s (hangs: %v), with the nodes %v and %d jobs", q.Run, q.Hung, q.Nodes(), len(q.Jobs))
	}
}

// The agent migrates the guest without an order. The resync does not trust the bitmap of changes that the guest had.
func TestAGuestLeavesItsQuorumsAndIsResynced(t *testing.T) {
	for name, d := range protecttest.MirrorShapes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := protecttest.MirroredByReleased(t, d)
				runAgent(t, w, 10*time.Second, func(h ft.ReplicationHealth) {
					if h.Protection == ft.ProtectionProtected {
						t.Error("the guest counts as protected")
					}
				})
				wantNoQuorums(t, w)
				if state := w.Hosts["p"].Metadata().State(); w.Over != 1 || state != ft.NeedsResync {
					t.Errorf("the guest is %v, and its replicas are outdated up to %d", state, w.Over)
				}
				mustOrder(t, w, "", "x")
				wantMirror(t, w, "x", len(d.Disks), "after the resync")
				if !sentInFull(w) && len(d.Disks) > 0 { // These agents cannot compare images.
					t.Error("the resync has sent only the recorded changes")
				}
			})
		})
	}
}

// The replica's host may run an agent that would still promote the replica.
func TestAGuestKeepsWritingToItsReplicaUntilTheLeaderAgrees(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.MirroredByReleased(t, protecttest.MirrorShapes["one disk"])
		w.Freed = errors.New("no leader")
		runAgent(t, w, 10*time.Second, nil)
		if q := w.Primary(); q.Run != "running" || !q.Replicated(w.Hosts["x"].QEMU()) {
			t.Fatalf("the guest is %s, and writes to the generations %v", q.Run, written(q, 1))
		}
		w.Freed = nil
		runAgent(t, w, 10*time.Second, nil)
		wantNoQuorums(t, w)
	})
}

// An order or a command may come before the routine.
func TestWorkOnAGuestWithQuorums(t *testing.T) {
	for why, work := range map[string]func(t *testing.T, w *protecttest.World, disks int){
		"resync": func(t *testing.T, w *protecttest.World, disks int) {
			mustOrder(t, w, "", "x")
			wantMirror(t, w, "x", disks, "resynced")
		},
		"other host": func(t *testing.T, w *protecttest.World, disks int) {
			mustOrder(t, w, "", "y")
			wantMirror(t, w, "y", disks, "moved")
		},
		"unprotect": func(t *testing.T, w *protecttest.World, _ int) {
			mustOrder(t, w, "x", "")
			wantOrdinary(t, w, "unprotected")
		},
		"suspend": func(t *testing.T, w *protecttest.World, _ int) {
			if err := suspendFor(t.Context(), t, w, time.Hour); err != nil {
				t.Fatal(err)
			}
		},
	} {
		for name, d := range protecttest.MirrorShapes {
			t.Run(why+", "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := protecttest.MirroredByReleased(t, d)
					work(t, w, len(d.Disks))
					wantNoQuorums(t, w)
				})
			})
		}
	}
}

// Whatever fails while a guest leaves its quorums, the guest keeps running and the next order completes the work.
func TestLeavingTheQuorumsMayFailAnywhere(t *testing.T) {
	tier.Long(t)
	for _, to := range []ft.HostID{"x", ""} {
		t.Run(fmt.Sprintf("to %q", to), func(t *testing.T) {
			withEachFault(t, func(t *testing.T, f *fault) {
				w := protecttest.MirroredByReleased(t, protecttest.MirrorShapes["one disk"])
				keepConnected(t, w)
				ctx := f.arm(t, w, func() string { return staleReplica(w, 1) })
				_, err := w.Execute(ctx, t, protecttest.MirrorOrder("", to), false)
				f.disarm()
				finish(t, w, f, err, "", to, 1)
			})
		})
	}
}

// An order of version 0.2 was interrupted after it had attached a replica, so the metadata still name the previous one.
func TestAReplicaInTheQuorumsThatTheMetadataDoNotName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.MirroredByReleased(t, protecttest.MirrorShapes["one disk"])
		q, m := protect.NewPrimary(w.Primary()), w.Hosts["p"].Metadata().Replication
		l := protect.Link{UUID: protecttest.GuestUUID, Generation: 2, Address: m.Peer.Address, Ports: m.Ports}
		err := errors.Join(q.Connect(t.Context(), l, l.Node(0), protect.ExportOf(0)), q.QEMU.Stop(t.Context()),
			q.QEMU.BlockdevAddChild(t.Context(), protect.ReplicasOf(0), l.Node(0)), q.QEMU.Cont(t.Context()))
		if all := written(w.Primary(), 1); err != nil || !slices.Equal(all, []int{1, 2}) {
			t.Fatalf("%v, and it writes to %v", err, all)
		}
		runAgent(t, w, 10*time.Second, nil)
		if wantNoQuorums(t, w); w.Over != 2 {
			t.Errorf("the replicas are outdated up to generation %d, want 2", w.Over)
		}
	})
}
