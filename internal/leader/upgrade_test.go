package leader

import (
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/planner"
)

// No replica is planned, or begun by an older plan, unless it can have the relay.
func TestMirroredGuestsWaitForTheUpgrade(t *testing.T) {
	released := func(g *ft.Guest) { g.Pair.Replication.ReplicaRequired = false }
	standalone := func(g *ft.Guest) {
		g.Pair.Replication.State, g.Health.Protection, g.Health.Mode = ft.ProtectionUnprotected, ft.ProtectionUnprotected, "none"
	}
	tests := []struct {
		name    string
		older   []ft.HostID
		set     []func(*ft.Guest)
		refusal string // of a replica on host-c
	}{
		{name: "all are upgraded"},
		{name: "an older voter holds no latched guest back", older: []ft.HostID{"host-a"}},
		{name: "the destination is older", older: []ft.HostID{"host-c", "host-d", "host-a"}, refusal: "host-c accepts no new mirrored guests or replicas"},
		{name: "standalone on an upgraded host", set: []func(*ft.Guest){released, standalone}},
		{name: "standalone on an older host", older: []ft.HostID{"host-e"}, set: []func(*ft.Guest){released, standalone}, refusal: "upgraded on host-e"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := requiredWorld(t)
			w.putInstance("host-e", ft.RolePrimary, 3, append([]func(*ft.Guest){withPeer("host-b"), viaRelay}, tt.set...)...)
			for _, h := range tt.older {
				w.hosts[h].older = true
			}
			w.commit(ledger.Entry{Kind: ledger.EntryDrain, Target: "host-b"})
			v := w.view()
			pair, m := ft.PairByName(v.Snapshot.Pairs, "web"), secondaryMove(1, "web", "host-b", "host-c", ft.KindMove)
			if len(pair.Secondaries) == 0 {
				m = secondaryMove(1, "web", "", "host-c", ft.KindProtect)
			}
			if code, why := checkMove(&v, pair, m); !strings.Contains(why, tt.refusal) || (code == ft.RefusedVersion) != (tt.refusal != "") {
				t.Errorf("the move is refused with %q, %q: want %q", code, why, tt.refusal)
			}
			plan, err := planner.Plan(v.Snapshot, planner.Options{Protect: planner.ProtectOptions{Pairs: []string{"web"}}})
			if planned := slices.ContainsFunc(plan.Moves, func(m ft.Move) bool { return m.Pair == "web" }); err != nil || planned != (tt.refusal == "") {
				t.Errorf("planned %v, %v: want a move only if it is not refused", plan.Moves, err)
			}
		})
	}
}

func TestWhoIsOlder(t *testing.T) {
	run := func(epoch uint64, relay bool) ft.Availability {
		return ft.Availability{ReportVersion: ft.ReportVersion{Epoch: epoch, Seq: 1}, Relay: relay}
	}
	tests := []struct {
		name               string
		gossiped, reported ft.Availability
		want               bool
	}{
		{"never heard", ft.Availability{}, ft.Availability{}, false},
		{"only by gossip", run(1, false), ft.Availability{}, true},
		{"passed on by an older agent", run(2, false), run(2, true), false},
		{"just upgraded", run(2, true), run(1, false), false},
		{"just downgraded", run(3, false), run(2, true), true},
	}
	for _, tt := range tests {
		if got := lacksRelayAgent(tt.gossiped, tt.reported); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
