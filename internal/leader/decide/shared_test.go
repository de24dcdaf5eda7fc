package decide

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

// A guest with disks on shared storage is started elsewhere only if its host is certainly off. Otherwise an operator
// must have looked.
func TestFailoverOnSharedStorage(t *testing.T) {
	const offered = "offer web host-e -> host-b intent"
	off := func(w *world) {
		w.commit(ledger.Entry{Kind: ledger.EntryFence, Target: "host-e", Attempt: 1})
		w.commit(ledger.Entry{Kind: ledger.EntryFenceResult, Target: "host-e", Attempt: 1, Detail: "fence_test", Seen: &reportedVersion})
	}
	for name, tt := range map[string]struct {
		shared []string
		apart  time.Duration
		become func(*world)
		want   string
	}{
		"paused by its agent, as far as is known": {[]string{"vda"}, 0, func(*world) {}, offered},
		"no disk is shared":                       {nil, 0, watched, begins},
		"guarded by a watchdog, which lets a host be that has paused its guests": {[]string{"vda"}, 0, watched, offered},
		"switched off": {[]string{"vda"}, 0, off, begins},
		"disconnected long before, with nothing to copy": {[]string{"vda"}, time.Hour, off, begins},
	} {
		t.Run(name, func(t *testing.T) {
			w := webWorld(t, leader.FailoverAuto)
			instance := func(g *ft.Guest) {
				g.Pair.Mechanism, g.Pair.Replication.Shared, g.Health.DisconnectedFor = ft.MechanismMirror, tt.shared, tt.apart
			}
			w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), instance)
			w.want()
			w.dies("host-e")
			w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), is(ft.ProtectionDegraded, "secondary"), instance)
			tt.become(w)
			w.after(20 * time.Second)
			w.want(tt.want)
			if tt.want == offered && !strings.Contains(w.state.Offers[0].ForceReason.String(), "is off. Check its power") {
				t.Errorf("%+v: want it to say what to check", w.state.Offers)
			}
		})
	}
}

// A host that was told to start such a guest and is lost may have its disks open. Nobody else starts the guest then, not even
// under a leader that has never heard that host, until the host is off or an operator has declared it gone for good.
func TestSecondLossOnSharedStorage(t *testing.T) {
	const ends = "failover-result web host-e -> host-b failed"
	off := func(w *world, h string) {
		w.commit(ledger.Entry{Kind: ledger.EntryFence, Target: h, Attempt: 1})
		w.commit(ledger.Entry{Kind: ledger.EntryFenceResult, Target: h, Attempt: 1, Detail: "fence_test", Seen: &reportedVersion})
	}
	for _, tt := range []struct {
		name   string
		shared []string
		anew   bool // another leader, which has never heard the two hosts
		become func(*world)
		want   string
	}{
		{"shared", []string{"vda"}, false, nil, "promote web at host-b"},
		{"copied, gone for good", nil, false, func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-b"}) }, ends},
		{"shared, new leader", []string{"vda"}, true, nil, "promote web at host-b"},
		{"shared, switched off", []string{"vda"}, true, func(w *world) { off(w, "host-b") }, ends},
		{"shared, gone for good", []string{"vda"}, true, func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-b"}) }, ends},
		{"shared, left out of the membership", []string{"vda"}, true, func(w *world) { delete(w.hosts, "host-b") }, "promote web at host-b"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := webWorld(t, leader.FailoverAuto)
			instance := func(g *ft.Guest) { g.Pair.Mechanism, g.Pair.Replication.Shared = ft.MechanismMirror, tt.shared }
			w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), instance)
			w.want()
			w.dies("host-e")
			off(w, "host-e")
			w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), is(ft.ProtectionDegraded, "secondary"), instance)
			w.after(20 * time.Second)
			w.want(begins)
			w.want("promote web at host-b")
			w.hosts["host-b"].state, w.hosts["host-b"].silent = ft.StateDead, true
			if tt.anew {
				w.hosts["host-b"].mute, w.hosts["host-e"].mute = true, true
				w.term, w.state = 4, leader.State{}
				w.want(begins)
				w.want("promote web at host-b")
			}
			if tt.become != nil {
				tt.become(w)
			}
			w.after(time.Minute)
			if said := w.step(); !slices.Contains(said, tt.want) {
				t.Errorf("%q: want %q", said, tt.want)
			}
			if tt.want != ends {
				wantText(t, "Waits", w.state.Attempts["web"].WaitReason.String(), "make sure that it is off, and run ftctl forget host-b")
			}
		})
	}
}
