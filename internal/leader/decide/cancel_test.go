package decide

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

// cancels cancels the run as an operator would.
func (w *world) cancels(abort bool) {
	w.t.Helper()
	w.commit(ledger.Entry{Kind: ledger.EntryCancel, RunName: w.ledger.Run.Name(), AuditInfo: ft.AuditInfo{By: "ann@host-a", Reason: "wrong rack"}, Abort: abort})
}

// twoMoves returns a world in which move 1 is under way, and move 2 is waiting for it.
func twoMoves(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	w.apply(move(1, "vm-1", "host-b", "host-c"), move(2, "vm-5", "host-c", "host-b", 1))
	w.want("intent 1")
	w.want("order p-1#3.1/1.1")
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderMigrating})
	return w
}

// Guarantee 9: a cancel takes effect at once, whatever the state of the view.
func TestCancel(t *testing.T) {
	w := twoMoves(t)
	w.majority = false
	w.cancels(false)
	w.want("result 2 skipped cancelled")
	w.majority = true
	if got := w.ledger.Run.Moves[1].Detail; got != "cancelled by ann@host-a: wrong rack" {
		t.Errorf("detail %q", got)
	}
	w.after(time.Minute)
	w.want() // move 1 continues
	w.put("vm-1s", "host-c")
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderDone})
	w.want("result 1 done ", "end cancelled")
	w.after(time.Minute)
	w.want()
}

func TestCancelTriesNothingAgain(t *testing.T) {
	w := twoMoves(t)
	w.cancels(false)
	w.want("result 2 skipped cancelled")
	w.fails(1, ft.RefusedMigration)
	w.want("result 1 failed migration", "end cancelled")
}

func TestCancelWhileAMoveRests(t *testing.T) {
	w := twoMoves(t)
	w.fails(1, ft.RefusedMigration)
	w.want("result 1 waiting migration")
	w.want()
	w.cancels(false)
	w.want("result 1 skipped cancelled", "result 2 skipped cancelled", "end cancelled")
}

// With abort, moves under way are aborted. The request is repeated until they have ended, and only the
// hosts' reports decide the outcome.
func TestCancelAborts(t *testing.T) {
	w := twoMoves(t)
	w.cancels(true)
	w.want("abort p-1#3.1/1.1 at host-b", "result 2 skipped cancelled")
	w.want()
	w.after(leader.ResendInterval)
	w.want("abort p-1#3.1/1.1 at host-b")
	w.term, w.state = 4, leader.State{} // a new leader takes over
	w.want("abort p-1#3.1/1.1 at host-b")
	w.hosts["host-b"].state = ft.StateSuspect
	w.after(leader.ResendInterval)
	w.want()
	w.hosts["host-b"].state = ft.StateAlive
	w.fails(1, "aborted")
	w.want("result 1 failed aborted", "end cancelled")
}

func TestAbortComesTooLate(t *testing.T) {
	w := twoMoves(t)
	w.cancels(true)
	w.want("abort p-1#3.1/1.1 at host-b", "result 2 skipped cancelled")
	w.put("vm-1s", "host-c")
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderDone})
	w.want("result 1 done ", "end cancelled")
}

// If all moves are done already, a cancel has no effect.
func TestCancelAfterTheLastMove(t *testing.T) {
	w := ordered(t)
	w.cancels(false)
	w.put("vm-1s", "host-c")
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderDone})
	w.want("result 1 done ", "end done")
}

// If a run is cancelled before an order was sent, its intent is closed, provided that no order can be
// under way: the source must have seen this leader's term, so that it refuses orders from earlier
// leaders.
func TestCancelBetweenIntentAndOrder(t *testing.T) {
	for _, tt := range []struct {
		name  string
		sent  bool
		term  ft.Term // term of the leader when the run is cancelled
		fence ft.Term // highest term that the source has seen
		want  []string
	}{
		{"not sent", false, 3, 3, []string{"result 1 failed cancelled", "end cancelled"}},
		{"sent, and lost perhaps: it is sent again", true, 3, 3, []string{"order p-1#3.1/1.1"}},
		{"an earlier leader's, at a source that would take it still", false, 4, 3, []string{"intent 1"}},
		{"an earlier leader's, which comes too late", false, 4, 4, []string{"result 1 failed cancelled", "end cancelled"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			w.apply(move(1, "vm-1", "host-b", "host-c"))
			w.want("intent 1")
			if tt.sent {
				w.want("order p-1#3.1/1.1")
			}
			if tt.term != w.term {
				w.term, w.state = tt.term, leader.State{}
			}
			w.hosts["host-b"].fence = tt.fence
			w.cancels(false)
			w.after(leader.ResendInterval)
			w.want(tt.want...)
		})
	}
}

// A batch is interrupted after one of its orders was sent. The order is remembered, so a cancel does
// not treat it as never sent.
func TestCancelAfterABrokenBatch(t *testing.T) {
	w := newWorld(t)
	w.apply(move(1, "vm-1", "host-b", "host-c"), move(2, "vm-6", "host-e", "host-d"))
	w.want("intent 1", "intent 2")
	w.hosts["host-b"].fence = w.term
	w.state.Ledger, w.state.Settings = w.ledger.Clone(), w.with
	next, actions := Step(w.now, w.state, w.view())
	if len(actions) < 2 || actions[0].Order == nil {
		t.Fatalf("actions %+v, want orders", actions)
	}
	w.state = w.state.Interrupted(next)
	w.cancels(false)
	w.hosts["host-e"].fence = 0
	w.after(leader.ResendInterval)
	w.want("order p-1#3.1/1.1", "order p-1#3.1/2.1")
}

// Guarantee 9: during a pause, no move starts. Moves under way continue and are settled. The pause
// ends by itself.
func TestPause(t *testing.T) {
	w := twoMoves(t)
	until := w.now.Add(time.Hour)
	w.commit(ledger.Entry{Kind: ledger.EntryPause, AuditInfo: ft.AuditInfo{By: "ann@host-a", At: w.now, Reason: "new switches"}, Until: until})
	w.put("vm-1s", "host-c")
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderDone})
	w.want("result 1 done ")
	w.want()
	if got := w.state.HoldReason.String(); got != "paused by ann@host-a until 01:00 UTC (1 Jan): new switches" {
		t.Errorf("held %q", got)
	}
	w.now = until.Add(-time.Second)
	w.want()
	w.now = until
	w.want("resume", "intent 2")
	w.want("order p-1#3.1/2.1")
	if w.ledger.Controls.Pause != nil || !w.state.HoldReason.IsZero() {
		t.Errorf("pause %v, held %q", w.ledger.Controls.Pause, w.state.HoldReason)
	}
}

func TestPauseEndsWithNoPlan(t *testing.T) {
	w := newWorld(t)
	w.commit(ledger.Entry{Kind: ledger.EntryPause, Until: w.now.Add(time.Hour)})
	w.want()
	w.after(time.Hour)
	w.majority = false // an operator's setting does not depend on a settled view
	w.want("resume")
}

func TestPauseHoldsRetries(t *testing.T) {
	w := twoMoves(t)
	w.fails(1, ft.RefusedMigration)
	w.want("result 1 waiting migration")
	w.commit(ledger.Entry{Kind: ledger.EntryPause})
	w.after(time.Hour)
	w.want()
	w.commit(ledger.Entry{Kind: ledger.EntryResume, AuditInfo: ft.AuditInfo{By: "ann@host-a"}})
	w.want() // its delay starts now
	w.after(10 * time.Second)
	w.want("intent 1")
}

// losesReplicaAfterCancel has a cancelled plan whose move still runs, and a guest without a replica.
func losesReplicaAfterCancel(t *testing.T, abort bool) *world {
	w := ordered(t)
	w.report("host-b", ft.OrderStatus{ID: w.orderID(1), Phase: ft.OrderMigrating})
	w.cancels(abort)
	w.step()
	w.with.Reprotect.Always = true
	w.standalone("web", "host-a", "host-e")
	return w
}

func TestAResyncJoinsACancelledPlan(t *testing.T) {
	for _, abort := range []bool{false, true} {
		w := losesReplicaAfterCancel(t, abort)
		w.want("run by auto round 0: web protected on host-e")
		w.want("intent 2")
		w.want("order " + w.orderID(2))
		w.report("host-a", ft.OrderStatus{ID: w.orderID(2), Phase: ft.OrderMigrating})
		w.want()
	}
}

func TestASecondCancelEndsWhatHasJoined(t *testing.T) {
	w := losesReplicaAfterCancel(t, false)
	w.step()
	w.cancels(false)
	w.want("result 2 skipped cancelled")
	w.want()
}

// Released voters have refused such an entry, and an upgraded one applies their log again.
func TestMovesThatACancelHasOvertakenDoNotJoin(t *testing.T) {
	w := losesReplicaAfterCancel(t, false)
	e := ledger.Entry{Kind: ledger.EntryRun, Term: w.term, RunName: w.ledger.Run.Name(), Run: &ft.Run{Plan: ft.Plan{Moves: []ft.Move{{Pair: "web", Auto: true}}}}}
	if err := w.ledger.Apply(w.term, e); err == nil {
		t.Error("the ledger has accepted them")
	}
}
