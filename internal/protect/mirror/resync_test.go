package mirror_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/protect/mirror"
	"ftagent/internal/protect/protecttest"
	"ftagent/internal/sim/qemusim"
)

// loseCopy ends the replica on x, and makes the guest run standalone, as its watch would.
func loseCopy(t *testing.T, w *protecttest.World) {
	t.Helper()
	w.Hosts["x"].End(protecttest.GuestUUID)
	mark := *w.Hosts["p"].Metadata()
	m := *mark.Replication
	if _, err := mirror.NewPrimary(w.Primary()).Standalone(t.Context(), protect.LinkOf(protecttest.GuestUUID, m)); err != nil {
		t.Fatal(err)
	}
	m.State, mark.Replication = ft.ProtectionUnprotected, &m
	if err := w.Hosts["p"].SetPair(t.Context(), protecttest.GuestUUID, &mark); err != nil {
		t.Fatal(err)
	}
	w.Over = max(w.Over, m.Generation)
	w.Primary().Said = nil
}

func hasSent(w *protecttest.World, command string) bool {
	return slices.ContainsFunc(w.Primary().Said, func(s string) bool { return strings.HasPrefix(s, command+" nbd") })
}

// A new replica that misses a write before the metadata name it is not in sync, whether the order sees that or only the watch.
func TestAWriteIsLostAtTheEndOfAResync(t *testing.T) {
	const lost = `{"node-name":"nbd2","type":"write","error":"No space left on device"}`
	synctest.Test(t, func(t *testing.T) {
		w := withReplica(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 1))
		q := w.Primary()
		q.Before = func(command string) {
			if command == "cont" && slices.Contains(written(q, 1), 2) {
				q.Emit("QUORUM_REPORT_BAD", lost)
			}
		}
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("x", "y"), false); err == nil {
			t.Error("the order has succeeded")
		}
		wantMirror(t, w, "x", 1, "rolled back")
	})
}

// A replica that was disconnected gets only what has changed since, every time. A replica on another host, or of a guest that
// was restarted, is made in full.
func TestAReplicaIsBroughtUpToDate(t *testing.T) {
	for name, d := range protecttest.MirrorShapes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, disks := protecttest.NewWorld(t, d), len(d.Disks)
				protect := func(at ft.HostID, whole bool, what string) {
					t.Helper()
					if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", at), false); err != nil {
						t.Fatalf("%s: %v", what, err)
					}
					wantMirror(t, w, at, disks, what)
					if _, copied := w.Primary().WritesTo(w.Hosts[at].Host, w.Hosts["p"].Metadata().Replication.Generation); !copied {
						t.Errorf("%s: the replica lacks something", what)
					}
					if hasSent(w, "blockdev-mirror") != whole || hasSent(w, "blockdev-backup") == whole {
						t.Errorf("%s: all of it is copied: %v, want %v", what, !whole, whole)
					}
				}
				protect("x", true, "first")
				for late := range 2 {
					loseCopy(t, w)
					w.Late = late
					protect("x", false, "away and back")
				}
				loseCopy(t, w)
				w.Primary().Fail["blockdev-backup"] = "no"
				if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err == nil {
					t.Error("what has changed is not sent, and nobody says so")
				}
				w.Primary().Fail = map[string]string{}
				protect("x", true, "after a failure")
				loseCopy(t, w)
				protect("y", true, "elsewhere")
				if w.Hosts["x"].Dom() != nil || len(w.Hosts["x"].Images) > 0 {
					t.Errorf("the old host keeps %+v, %v", w.Hosts["x"].Dom(), w.Hosts["x"].Images)
				}
			})
		})
	}
}
