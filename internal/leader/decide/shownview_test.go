package decide

import (
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader/status"
)

// A forgotten host that has never reported stays in the view for decisions. Operators see it only while something relies on it.
func TestAForgottenHostIsShownWhileItMatters(t *testing.T) {
	for name, tt := range map[string]struct {
		host                 ft.HostID
		forget, votes, shown bool
	}{
		"only dead":          {host: "host-g", shown: true},
		"forgotten":          {host: "host-g", forget: true},
		"a voter":            {host: "host-g", forget: true, votes: true, shown: true},
		"the guest's home":   {host: "host-e", forget: true, shown: true},
		"its replica's host": {host: "host-b", forget: true, shown: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := orderedWorld(t, ft.StartOrders{"web": {}})
			w.hosts["host-g"] = new(*w.hosts["host-f"])
			w.hosts["host-g"].guests = nil
			w.hosts[tt.host].state, w.hosts[tt.host].mute = ft.StateDead, true
			if tt.forget {
				w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: string(tt.host)})
			}
			w.state.Ledger = w.ledger
			v := w.view()
			v.Host(tt.host).Votes = tt.votes
			shown := status.Shown(w.now, w.state, v)
			alarmed := slices.ContainsFunc(shown.Alarms, func(a ft.Alarm) bool { return a.Host == tt.host })
			if listed := shown.Host(tt.host) != nil; listed != tt.shown || alarmed != tt.shown {
				t.Errorf("listed %v, with an alarm %v: want %v", listed, alarmed, tt.shown)
			}
			if err := shown.Snapshot.Validate(); err != nil {
				t.Error(err)
			}
			if v.Host(tt.host) == nil {
				t.Error("the view for decisions has lost the host")
			}
		})
	}
}

func TestAForgottenVoterCountsAsDead(t *testing.T) {
	w := newWorld(t)
	for _, h := range w.hosts {
		h.guests = nil // a guest that was lost with host-c would show that host as dead
	}
	w.commit(ledger.Entry{Kind: ledger.EntryLedger, Version: ft.LedgerNewest, Ledger: &w.ledger})
	w.protects("web", "host-e", "host-b", ft.StartOrder{})
	w.hosts["host-c"].state = ft.StateDead
	w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-c"})
	if g := w.webLine(); g.IfLost.Impact != overview.ImpactNoMajority || g.Help.Line != "ftctl voters replace host-c host-d" {
		t.Errorf("got %+v, want no majority without its host, and the command that replaces host-c", g)
	}
}

func TestAGuestThatAwaitsItsTurnIsNotBlocked(t *testing.T) {
	orders := ft.StartOrders{"web": {After: []string{"db"}}, "db": {}}
	w := orderedWorld(t, orders)
	w.losesHostE(orders)
	for range 15 {
		w.after(time.Second)
		w.step()
	}
	g := w.webLine()
	if g.Recovery != overview.RecoveryAutomatic {
		t.Errorf("got the recovery %q, want it automatic", g.Recovery)
	}
	wantText(t, "Detail", g.Detail, "web starts after db, which is not up yet")
}
