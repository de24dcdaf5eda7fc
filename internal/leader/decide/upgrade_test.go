package decide

import (
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader/moves"
	"ftagent/internal/leader/status"
	"ftagent/internal/planner"
)

// An agent that is not supported could misunderstand an order, so no replica is planned or begun on its host or for its guests.
func TestGuestsWaitForTheUpgradeOfAnAgent(t *testing.T) {
	tests := []struct {
		name        string
		unsupported []ft.HostID
		refusal     string // of a replica on host-c
	}{
		{name: "all are upgraded"},
		{name: "a voter holds no guest back", unsupported: []ft.HostID{"host-a"}},
		{name: "the destination", unsupported: []ft.HostID{"host-c", "host-d", "host-a"}, refusal: "host-c accepts no new mirrored guests or replicas"},
		{name: "the guest's host", unsupported: []ft.HostID{"host-e"}, refusal: "upgraded on host-e"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := requiredWorld(t)
			w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay)
			for _, h := range tt.unsupported {
				w.hosts[h].unsupported = true
			}
			w.commit(ledger.Entry{Kind: ledger.EntryDrain, Target: "host-b"})
			v := w.view()
			if alarms := status.UnsupportedAlarms(&v); len(alarms) != len(tt.unsupported) {
				t.Errorf("got the alarms %+v, want one for each of %v", alarms, tt.unsupported)
			}
			pair, m := ft.PairByName(v.Snapshot.Pairs, "web"), secondaryMove(1, "web", "host-b", "host-c", ft.KindMove)
			if code, why := moves.CheckMove(&v, pair, m); !strings.Contains(why.String(), tt.refusal) || (code == ft.RefusedVersion) != (tt.refusal != "") {
				t.Errorf("the move is refused with %q, %q: want %q", code, why, tt.refusal)
			}
			plan, err := planner.Plan(v.Snapshot, planner.Options{Protect: planner.ProtectOptions{Pairs: []string{"web"}}})
			if planned := slices.ContainsFunc(plan.Moves, func(m ft.Move) bool { return m.Pair == "web" }); err != nil || planned != (tt.refusal == "") {
				t.Errorf("planned %v, %v: want a move only if it is not refused", plan.Moves, err)
			}
		})
	}
}
