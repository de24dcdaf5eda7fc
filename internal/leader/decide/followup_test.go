package decide

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

// partly returns a world whose run had one move, vm-1 to host-c, which failed with the given code.
func partly(t *testing.T, code string) *world {
	t.Helper()
	w := newWorld(t)
	w.with = leader.Settings{Attempts: 1, Replan: 2}
	w.run(&ft.Run{Plan: ft.Plan{ID: "p-1", Approach: ft.ApproachOptimal, Moves: []ft.Move{move(1, "vm-1", "host-b", "host-c")}}, By: "ann@host-a"})
	w.want("intent 1")
	w.want("order p-1#3.1/1.1")
	w.fails(1, code)
	w.want("result 1 failed "+code, "end partly")
	return w
}

// After a refusal, the follow-up plan uses another destination. It does not touch other pairs,
// although vm-5 and vm-6 are in violation too.
func TestFollowUpGoesElsewhere(t *testing.T) {
	w := partly(t, ft.RefusedClash)
	w.want("run by ann@host-a round 1: vm-1s host-b -> host-d")
	r := w.ledger.Run
	if r.Follows != "p-1#3.1" || len(r.Pairs) != 1 || r.Pairs[0].Pinned || len(r.Plan.Unresolved) != 0 {
		t.Errorf("the follow-up: follows %q, pairs %+v, unresolved %+v", r.Follows, r.Pairs, r.Plan.Unresolved)
	}
	id := r.Name()
	w.want("intent 1")
	w.want("order " + id + "/1.1")
	w.put("vm-1s", "host-d")
	w.report("host-b", ft.OrderStatus{ID: id + "/1.1", Phase: ft.OrderDone})
	w.want("result 1 done ", "end done")
	w.after(time.Minute)
	w.want() // vm-5 and vm-6 were not part of the request
}

// The number of follow-up plans is limited, also across a change of leader.
func TestFollowUpsEnd(t *testing.T) {
	w := partly(t, ft.RefusedClash)
	for round, said := range []string{"run by ann@host-a round 1: vm-1s host-b -> host-d", "run by ann@host-a round 2: vm-1s host-b -> host-c"} {
		w.want(said)
		w.want("intent 1")
		id := w.ledger.Run.Name()
		w.want("order " + id + "/1.1")
		w.fails(1, ft.RefusedClash)
		w.want("result 1 failed clash", "end partly")
		if round == 0 {
			w.term, w.state = 4, leader.State{}
		}
	}
	w.want()
	w.after(time.Minute)
	w.want()
}

func TestFollowUpDoesNotStart(t *testing.T) {
	for _, tt := range []struct {
		name   string
		code   string
		change func(*world)
	}{
		{"it is off", ft.RefusedClash, func(w *world) { w.with.Replan = 0 }},
		{"a person's will", ft.RefusedAborted, func(*world) {}},
		{"too slow wherever it goes", ft.RefusedTimeout, func(*world) {}},
		{"paused", ft.RefusedClash, func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryPause}) }},
		{"cancelled since", ft.RefusedClash, func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryCancel, RunName: w.ledger.Run.Name()}) }},
		{"not settled", ft.RefusedClash, func(w *world) { w.majority = false }},
		{"somebody has mended it", ft.RefusedClash, func(w *world) { w.put("vm-1s", "host-e") }},
		{"pinned since", ft.RefusedClash, func(w *world) {
			w.hosts["host-b"].guests[0].Pair = &ft.PairMetadata{Name: "vm-1", Role: ft.RoleSecondary, Pinned: true}
		}},
		{"no host is left", ft.RefusedClash, func(w *world) {
			for _, h := range []string{"host-d", "host-e", "host-f"} {
				w.commit(ledger.Entry{Kind: ledger.EntryCordon, Target: h})
			}
		}},
		{"long ago", ft.RefusedClash, func(w *world) { w.after(followUpTimeout + time.Second) }},
		{"many hosts are lost", ft.RefusedClash, func(w *world) { w.hosts["host-e"].state, w.hosts["host-f"].state = ft.StateDead, ft.StateDead }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := partly(t, tt.code)
			tt.change(w)
			w.want()
			w.after(time.Minute)
			w.want()
		})
	}
}

// At first no host has enough capacity, and later one does.
func TestFollowUpWaitsForAHost(t *testing.T) {
	w := partly(t, ft.RefusedClash)
	for _, h := range []string{"host-d", "host-e", "host-f"} {
		w.commit(ledger.Entry{Kind: ledger.EntryCordon, Target: h})
	}
	w.want()
	w.commit(ledger.Entry{Kind: ledger.EntryUncordon, Target: "host-d"})
	w.want() // not at every Step
	w.after(followUpInterval)
	w.want("run by ann@host-a round 1: vm-1s host-b -> host-d")
}

// If only half of a swap was made, the rest is planned again in a way that the plan's approach allows.
func TestHalfASwapIsPlannedAnew(t *testing.T) {
	w := newWorld(t)
	w.with = leader.Settings{Attempts: 1, Replan: 2}
	w.run(&ft.Run{Plan: ft.Plan{ID: "p-1", Approach: ft.ApproachOptimal, Moves: []ft.Move{
		move(1, "vm-5", "host-c", "host-b"), move(2, "vm-1", "host-b", "host-c", 1),
	}}, By: "ann@host-a"})
	w.want("intent 1")
	w.want("order p-1#3.1/1.1")
	w.put("vm-5s", "host-b")
	w.report("host-c", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderDone})
	w.want("result 1 done ", "intent 2")
	w.want("order p-1#3.1/2.1")
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/2.1", Phase: ft.OrderFailed, Code: ft.RefusedCapacity, Detail: "no"})
	w.want("result 2 failed no-room", "end partly")
	w.want("run by ann@host-a round 1: vm-1s host-b -> host-d")
}

// A follow-up finds other destinations for a drain, as long as the host is still being drained.
func TestFollowUpOfADrain(t *testing.T) {
	for _, stands := range []bool{true, false} {
		w := newWorld(t)
		w.with = leader.Settings{Attempts: 1, Replan: 2}
		w.commit(ledger.Entry{Kind: ledger.EntryDrain, Target: "host-d"})
		w.run(&ft.Run{
			Plan: ft.Plan{ID: "p-1", Approach: ft.ApproachOptimal, Moves: []ft.Move{move(1, "vm-2", "host-d", "host-e")}},
			By:   "ann@host-a", Drain: []string{"host-d", "rack=was-once"},
		})
		w.want("intent 1")
		w.want("order p-1#3.1/1.1")
		w.fails(1, ft.RefusedClash)
		w.want("result 1 failed clash", "end partly")
		if !stands {
			w.commit(ledger.Entry{Kind: ledger.EntryUndrain, Target: "host-d"})
			w.want()
			continue
		}
		w.want("run by ann@host-a round 1: vm-2s host-d -> host-c")
	}
}

// A COLO pair that lost its secondary during a move gets a new one, because whoever asked for the move
// wants it protected.
func TestFollowUpProtectsWhatAMoveHasLeftAlone(t *testing.T) {
	for _, code := range []string{ft.RefusedMigration, ft.RefusedAborted} {
		w := newWorld(t)
		w.with = leader.Settings{Attempts: 1, Replan: 2}
		w.putInstance("host-a", ft.RolePrimary, 1, withPeer("host-d"))
		w.putInstance("host-d", ft.RoleSecondary, 1)
		w.apply(secondaryMove(1, "web", "host-d", "host-e", ft.KindMove))
		w.want("intent 1")
		w.want("order " + webOrder)
		w.putInstance("host-a", ft.RolePrimary, 1, withPeer("host-d"), is(ft.ProtectionUnprotected, "none"))
		w.hosts["host-d"].state, w.hosts["host-d"].silent = ft.StateDead, true
		w.report("host-a", ft.OrderStatus{ID: webOrder, Phase: ft.OrderFailed, Code: code})
		w.want("result 1 failed "+code, "end partly")
		if code == ft.RefusedAborted { // aborted by a person
			w.want()
			continue
		}
		w.want("run by test round 1: web protected on host-c")
	}
}
