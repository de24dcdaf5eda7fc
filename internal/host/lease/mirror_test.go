package lease

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// A mirrored guest is never bound to its replica. If it is paused just after its replica joined, nobody paused it. If it was
// restarted, it reports at once that it runs standalone.
func TestActionsForAMirroredGuest(t *testing.T) {
	// In the first look it is paused for a moment, because its replica is just joining.
	meta := &ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 1, State: ft.ProtectionProtected}}
	long := ft.ReplicationHealth{Mode: "none", Protection: ft.ProtectionUnprotected, For: time.Minute}
	joins := Lease{}
	if got := joins.Next(Observation{Guest: ft.Guest{State: ft.GuestPaused, Health: &long, Pair: meta}, FenceAfter: 10 * time.Second}); got != ActionNone || joins.Paused() {
		t.Errorf("a guest that is paused for a moment: action %v, paused %v: want it let be", got, joins.Paused())
	}
	// It got a replica after QEMU was asked. Reporting it as standalone would end that replica.
	old := ft.ReplicationHealth{Mode: "none", Protection: ft.ProtectionUnprotected, For: time.Minute, Generation: -1}
	moved := *meta
	moved.Replication = &ft.Replication{Generation: 1, State: ft.ProtectionProtected}
	if got := (&Lease{}).Next(Observation{Guest: ft.Guest{State: ft.GuestRunning, Health: &old, Pair: &moved}, FenceAfter: 10 * time.Second}); got != ActionNone {
		t.Errorf("a guest that has a replica just now: action %v, want none", got)
	}
	for _, tt := range []struct {
		name   string
		state  ft.GuestState
		health ft.ReplicationHealth
		known  bool
		want   Action
	}{
		{"its replica has just joined", ft.GuestPaused, ft.ReplicationHealth{Mode: "primary", Protection: ft.ProtectionProtected, For: time.Second}, false, ActionNone},
		{"paused by an earlier agent", ft.GuestPaused, ft.ReplicationHealth{Mode: "primary", Protection: ft.ProtectionProtected, For: time.Minute}, false, ActionRequest},
		{"well", ft.GuestRunning, ft.ReplicationHealth{Mode: "primary", Protection: ft.ProtectionProtected, For: time.Minute}, true, ActionNone},
		{"started anew", ft.GuestRunning, ft.ReplicationHealth{Mode: "none", Protection: ft.ProtectionUnprotected, For: time.Minute}, true, ActionDrop},
	} {
		var w Lease
		g := ft.Guest{UUID: "u", State: tt.state, Health: &tt.health, Pair: &ft.PairMetadata{
			Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 3, State: ft.ProtectionProtected},
		}}
		if tt.known {
			w.apply(eventSeen)
			w.Grant(w.Request("a", "u", *g.Pair, ActionRequest), ft.FailoverRecord{Revision: 1})
		}
		may := strings.HasSuffix(tt.name, "and may") // an order is replacing that replica
		if may {
			w.Grant(w.Request("a", "u", *g.Pair, ActionDrop), ft.FailoverRecord{Revision: 2})
		}
		for range longPauseChecks - 1 {
			w.Next(Observation{Guest: g, FenceAfter: 10 * time.Second, Busy: may})
		}
		if got := w.Next(Observation{Guest: g, FenceAfter: 10 * time.Second, Busy: may}); got != tt.want {
			t.Errorf("%s: action %v, want %v", tt.name, got, tt.want)
		}
	}
	// It has left its old replica for a new one, and its metadata could not be written. Then its host is cut off.
	for joined, want := range map[int]Action{3: ActionNone, 4: ActionPause} {
		var w Lease
		g := ft.Guest{UUID: "u", State: ft.GuestRunning, Health: &ft.ReplicationHealth{Mode: "primary", Protection: ft.ProtectionProtected, For: time.Minute, Joined: joined}, Pair: &ft.PairMetadata{
			Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 3, State: ft.ProtectionProtected},
		}}
		w.Grant(w.Request("a", "u", *g.Pair, ActionDrop), ft.FailoverRecord{Revision: 2})
		if got := w.Next(Observation{Guest: g, SinceContact: time.Minute, FenceAfter: 10 * time.Second}); got != want {
			t.Errorf("cut off, and it writes to replica %d: action %v, want %v", joined, got, want)
		}
	}
}
