package decide

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
)

// If both hosts of a move are gone, the move stays open until an operator forgets both.
func TestBothHostsForgotten(t *testing.T) {
	w := ordered(t)
	w.hosts["host-b"].state, w.hosts["host-c"].state = ft.StateDead, ft.StateDead
	for range 3 {
		w.after(time.Hour)
		w.want()
	}
	w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-b"})
	w.after(time.Hour)
	w.want() // host-c may know
	w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-c"})
	w.want("result 1 failed host-forgotten", "end partly")
	if v := w.view(); len(v.Hosts) != 4 || len(v.Snapshot.Hosts) != 4 {
		t.Errorf("hosts %+v, want those that are left", v.Snapshot.Hosts)
	}
	// The hosts come back after all, with the guest. Nothing is done twice.
	w.hosts["host-b"].state, w.hosts["host-c"].state = ft.StateAlive, ft.StateSuspect
	w.want("host-back", "host-back")
	w.want()
	if v := w.view(); len(v.Hosts) != 6 || len(v.Alarms) > 0 || ft.PairByName(v.Snapshot.Pairs, "vm-1").FirstSecondary().Host != "host-b" {
		t.Errorf("alarms %+v, pairs %+v: want all as before", v.Alarms, v.Snapshot.Pairs)
	}
}

// The last report of a forgotten host counts for as long as it is in the view. Here it shows that the
// guest has arrived.
func TestForgottenHostsHadArrived(t *testing.T) {
	w := ordered(t)
	w.put("vm-1s", "host-c")
	w.hosts["host-b"].state = ft.StateDead
	w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-b"})
	w.after(leader.LostTimeout)
	w.want()
	w.after(leader.LostTimeout)
	w.want("result 1 done ", "end done")
}

// The guest is still running on its source, which does not know how the migration ended.
func TestForgottenDestination(t *testing.T) {
	w := ordered(t)
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderUnknown})
	w.hosts["host-c"].state = ft.StateDead
	w.after(time.Hour)
	w.want()
	w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-c"})
	w.want()
	w.after(leader.LostTimeout)
	w.want("result 1 failed host-forgotten", "end partly")
}

// An operator who forgets lost hosts confirms that they are lost.
func TestForgottenHostsDoNotBrake(t *testing.T) {
	w := newWorld(t)
	w.step()
	w.hosts["host-e"].state, w.hosts["host-f"].state = ft.StateDead, ft.StateDead
	w.step()
	if w.state.Brake == nil {
		t.Fatal("the loss of a rack does not brake")
	}
	w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-e"})
	w.step()
	if w.state.Brake == nil {
		t.Error("one of two lost hosts is forgotten, and the brake is off")
	}
	w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-f"})
	w.step()
	if w.state.Brake != nil {
		t.Errorf("braked by hosts that are forgotten: %s", w.state.Brake.Text)
	}
}

// If a host may have an instance of a COLO pair, its last report and the time of that report still count after the host was
// forgotten. So forgetting a host never speeds up a promotion.
func TestForgottenCOLOHostStays(t *testing.T) {
	w := newWorld(t)
	w.hosts["host-f"].state = ft.StateDead
	w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-f"})
	there := func() bool { v := w.view(); return v.Host("host-f") != nil }
	if there() {
		t.Error("host-f is in the view, and has no half of a COLO pair")
	}
	g := ft.Guest{UUID: "uuid-web", Name: "web", State: ft.GuestRunning, Pair: &ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismCOLO}}
	w.hosts["host-a"].guests = append(w.hosts["host-a"].guests, g)
	if there() {
		t.Error("host-f is in the view, and the COLO pair is elsewhere")
	}
	w.hosts["host-f"].mute = true
	if !there() {
		t.Error("host-f has told this leader nothing, and is left out")
	}
	w.hosts["host-f"].mute = false
	g.Pair = &ft.PairMetadata{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismCOLO}
	w.hosts["host-f"].guests = append(w.hosts["host-f"].guests, g)
	if !there() {
		t.Error("host-f has a half of a COLO pair, and is left out")
	}
}

// An agent that was stopped is forgotten after a day, and its guests still run. If the connection of their replicas then
// breaks, no leader starts the replicas by itself. An operator who forgets the host says that it is gone.
func TestAHostThatNobodyKnowsIsNotDead(t *testing.T) {
	w := webWorld(t, leader.FailoverAuto)
	w.hosts["host-e"].state, w.hosts["host-e"].left = ft.StateDead, true
	w.after(24 * time.Hour)
	w.dies("host-e")
	delete(w.hosts, "host-e")
	w.step()
	w.after(time.Hour)
	for _, s := range w.step() {
		if strings.HasPrefix(s, "failover ") {
			t.Errorf("%s, and the guest may still run on host-e", s)
		}
	}
	v := w.view()
	if p := assess.Judge(w.now, w.state, &v, "web"); !p.Safe() || !strings.Contains(p.ForceReason.String(), "host-e has not responded for a day") {
		t.Errorf("%+v: want it only for an operator who insists", p)
	}
	w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-e"})
	w.want(begins)
}

// A host that is shut down stops its agent, which says goodbye, and may never come back. Its guests may be started elsewhere
// by somebody who has looked at it.
func TestAHostThatWasShutDown(t *testing.T) {
	w := webWorld(t, leader.FailoverAuto)
	w.dies("host-e")
	w.hosts["host-e"].left = true
	w.step()
	w.after(leader.AgentRestartGrace + time.Minute)
	for _, s := range w.step() {
		if strings.HasPrefix(s, "failover ") {
			t.Errorf("%s, and the guest may still run on host-e", s)
		}
	}
	insists := func(leader string) {
		v := w.view()
		if p := assess.Judge(w.now, w.state, &v, "web"); !p.Safe() || !strings.Contains(p.ForceReason.String(), "was stopped before it was lost") {
			t.Errorf("%s: %+v: want it for an operator who insists", leader, p)
		}
	}
	insists("the leader that heard it")
	w.term, w.state, w.hosts["host-e"].mute = w.term+1, leader.State{}, true
	w.step()
	w.after(leader.AgentRestartGrace + time.Minute)
	w.step()
	insists("a new leader")
}
