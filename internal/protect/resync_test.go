package protect

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/qmp"
	"ftagent/internal/sim/qemusim"
)

// loseCopy ends the copy on x, and makes the guest run alone, as its watch would.
func (w *world) loseCopy(t *testing.T) {
	t.Helper()
	w.hosts["x"].End(guestUUID)
	mark := *w.hosts["p"].mark()
	m := *mark.Replication
	if err := NewPrimary(w.primary()).GoAlone(t.Context(), linkOf(guestUUID, m), m.Generation); err != nil {
		t.Fatal(err)
	}
	m.State, mark.Replication = ft.ProtectionUnprotected, &m
	if err := w.hosts["p"].SetPair(t.Context(), guestUUID, &mark); err != nil {
		t.Fatal(err)
	}
	w.over = max(w.over, m.Generation)
	w.primary().Said = nil
}

func (w *world) sends(command string) bool {
	return slices.ContainsFunc(w.primary().Said, func(s string) bool { return strings.HasPrefix(s, command+" nbd") })
}

// A new replica that misses a write before the metadata name it is not in sync, whether the order sees that or only the watch.
func TestAWriteIsLostAtTheEndOfAResync(t *testing.T) {
	const lost = `{"node-name":"nbd2","type":"write","error":"No space left on device"}`
	synctest.Test(t, func(t *testing.T) {
		w := withReplica(t, qemusim.Ordinary(guestUUID, "web", 1, 1))
		q := w.primary()
		q.Before = func(command string) {
			if command == "cont" && slices.Contains(written(q, 1), 2) {
				q.Emit("QUORUM_REPORT_BAD", lost)
			}
		}
		if _, err := w.carry(t.Context(), t, mirrorOrder("x", "y"), false); err == nil {
			t.Error("the order has succeeded")
		}
		w.wantMirror(t, "x", 1, "rolled back")
	})
	for _, tt := range []struct {
		name   string
		joined int // meanwhile
		lost   bool
	}{{"it is named", 2, true}, {"it is given up, and made again", 0, false}} {
		var v Health
		var at time.Time
		mark := ft.PairMark{Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 1, State: ft.ProtectionSeeding}}
		v.Marked(mark)
		v.Event(at, qmp.Event{Event: "QUORUM_REPORT_BAD", Data: []byte(lost)})
		v.Poll(at, State{Mode: "none", Generation: 1, Joined: tt.joined})
		mark.Replication = &ft.Replication{Generation: 2, State: ft.ProtectionProtected}
		v.Marked(mark)
		v.Poll(at, State{Mode: "primary", Generation: 2, Joined: 2})
		if why := v.Lost(at, 0); (why != "") != tt.lost {
			t.Errorf("%s: the guest must leave it because %q", tt.name, why)
		}
	}
}

// A copy that was disconnected gets only what has changed since, every time. A copy on another host, or of a guest that
// was restarted, is made in full.
func TestACopyIsBroughtUpToDate(t *testing.T) {
	for name, d := range mirrorShapes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, disks := newWorld(t, d), len(d.Disks)
				protect := func(at ft.HostID, whole bool, what string) {
					t.Helper()
					if _, err := w.carry(t.Context(), t, mirrorOrder("", at), false); err != nil {
						t.Fatalf("%s: %v", what, err)
					}
					w.wantMirror(t, at, disks, what)
					if _, copied := w.primary().WritesTo(w.hosts[at].Host, w.hosts["p"].mark().Replication.Generation); !copied {
						t.Errorf("%s: the copy lacks something", what)
					}
					if w.sends("blockdev-mirror") != whole || w.sends("blockdev-backup") == whole {
						t.Errorf("%s: all of it is copied: %v, want %v", what, !whole, whole)
					}
				}
				protect("x", true, "first")
				for late := range 2 {
					w.loseCopy(t)
					w.late = late
					protect("x", false, "away and back")
				}
				w.loseCopy(t)
				w.primary().Fail["blockdev-backup"] = "no"
				if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err == nil {
					t.Error("what has changed is not sent, and nobody says so")
				}
				w.primary().Fail = map[string]string{}
				protect("x", true, "after a failure")
				w.loseCopy(t)
				protect("y", true, "elsewhere")
				if w.hosts["x"].dom() != nil || len(w.hosts["x"].Images) > 0 {
					t.Errorf("the old host keeps %+v, %v", w.hosts["x"].dom(), w.hosts["x"].Images)
				}
			})
		})
	}
}
