package decide

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
)

// ripening returns a world with the automatic mode on, in which the violations have just been
// recorded.
func ripening(t *testing.T, a leader.Auto) *world {
	t.Helper()
	w := newWorld(t)
	a.On = true
	w.with = leader.Settings{Attempts: 1, Auto: a}
	w.want() // records the violations
	return w
}

func plain() leader.Auto {
	return leader.Auto{After: 5 * time.Minute, MovesPerHour: 20, Cooldown: time.Hour}
}

// carry carries out all moves of the run that has just started.
func (w *world) carry() {
	w.t.Helper()
	for range 20 {
		run := w.ledger.Run
		if run.Outcome != ft.RunRunning {
			return
		}
		w.step()
		for i, m := range run.Plan.Moves {
			if r := w.ledger.Run.Moves[i]; r.Phase == ft.MoveIntent {
				w.put(m.Domain, m.To)
				w.report(m.From, ft.OrderStatus{ID: ft.OrderID(run, m.ID, r.Attempt), Phase: ft.OrderDone})
			}
		}
	}
	w.t.Fatal("the run does not end")
}

const allThree = "run by auto round 0: vm-1s host-b -> host-e vm-5s host-c -> host-b vm-6s host-e -> host-c"

func TestAutomaticMode(t *testing.T) {
	w := ripening(t, plain())
	w.after(5*time.Minute - time.Second)
	w.want()
	w.after(time.Second)
	w.want(allThree)
	w.carry()
	w.after(5 * time.Second)
	w.want()
	if c := w.ledger.Compliance.Samples; c[len(c)-1].Compliance.Compliant != 6 {
		t.Errorf("compliance afterwards %+v", c[len(c)-1])
	}
	w.after(24 * time.Hour)
	w.want() // nothing is left to do
}

// Manual mode is the default: nothing starts automatically.
func TestManualMode(t *testing.T) {
	w := ripening(t, plain())
	w.with.Auto.On = false
	w.after(time.Hour)
	w.want()
	if w.state.Auto != (overview.AutoStatus{Mode: "manual"}) {
		t.Errorf("auto %+v", w.state.Auto)
	}
}

// A violation that was gone for a while has not lasted.
func TestViolationMustLast(t *testing.T) {
	w := ripening(t, plain())
	w.put("vm-5s", "host-a")
	w.put("vm-6s", "host-b")
	w.after(4 * time.Minute)
	w.put("vm-1s", "host-c")
	w.want()
	w.put("vm-1s", "host-b")
	w.after(10 * time.Second)
	w.want()
	w.after(4 * time.Minute)
	w.want()
	w.after(time.Minute)
	w.want("run by auto round 0: vm-1s host-b -> host-d")
}

func TestAutomaticModeIsHeld(t *testing.T) {
	night, err := ft.ParseWindow("* 22-5 * * *")
	if err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		name string
		set  func(*world)
		held string
		free func(*world)
	}{
		{
			"paused", func(w *world) {
				w.commit(ledger.Entry{Kind: ledger.EntryPause, AuditInfo: ft.AuditInfo{By: "ann@host-a"}})
			},
			"paused by ann@host-a", func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryResume}) },
		},
		{"no majority", func(w *world) { w.majority = false }, "the leader has no majority", func(w *world) { w.majority = true }},
		{
			"by day", func(w *world) { w.with.Auto.Windows = []ft.Window{night}; w.after(12 * time.Hour) },
			"outside the maintenance windows", func(w *world) { w.after(10 * time.Hour) },
		},
		{
			"a rack is lost", func(w *world) { w.lose("host-e", "host-f"); w.want(); w.after(time.Hour) },
			"2 of 6 hosts lost in 1s (rack fd3)", func(w *world) {
				w.back("host-e", "host-f")
				// vm-6, which has lost both instances, counts as in violation from here on.
				w.commit(ledger.Entry{Kind: ledger.EntryPause})
				w.after(leader.ComplianceInterval)
				w.want()
				w.after(5 * time.Minute)
				w.commit(ledger.Entry{Kind: ledger.EntryResume})
			},
		},
		{"the hour's moves were made", func(w *world) {
			w.with.Auto.MovesPerHour = 1
			w.run(&ft.Run{Plan: ft.Plan{ID: "p-2", Moves: []ft.Move{move(1, "vm-2", "host-d", "host-e")}}, By: "ann@host-a"})
			w.carry()
			w.run(&ft.Run{Plan: ft.Plan{ID: "p-3", Moves: []ft.Move{move(1, "vm-2", "host-e", "host-d")}}, By: "ann@host-a"})
			w.carry()
			w.with.Auto.MovesPerHour = 2
		}, "2 moves were made in the last hour, and the limit is 2", func(w *world) { w.with.Auto.MovesPerHour = 5 }},
		{"an operator has cancelled", func(w *world) {
			w.run(&ft.Run{Plan: ft.Plan{ID: "p-2", Moves: []ft.Move{move(1, "vm-2", "host-d", "host-e")}}, By: ft.AutoBy})
			w.cancels(false)
			w.want("result 1 skipped cancelled", "end cancelled")
		}, "plan p-2 was cancelled by ann@host-a: wrong rack; automatic plans resume in 1h0m0s", func(w *world) { w.after(time.Hour) }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := ripening(t, plain())
			w.after(5 * time.Minute)
			tt.set(w)
			w.wantHeld(tt.held)
			tt.free(w)
			if got := w.step(); len(got) != 1 || got[0] != allThree {
				t.Errorf("freed, it says %q, want %q", got, allThree)
			}
		})
	}
}

// A plan is carried out as a whole, so if few moves are left in this hour, it is made for fewer pairs.
func TestMovesPerHour(t *testing.T) {
	a := plain()
	a.MovesPerHour = 2
	w := ripening(t, a)
	w.after(5 * time.Minute)
	w.want("run by auto round 0: vm-1s host-b -> host-c vm-5s host-c -> host-b")
	w.carry()
	w.wantHeld("2 moves were made in the last hour, and the limit is 2")
	w.after(59 * time.Minute)
	w.wantHeld("2 moves were made in the last hour, and the limit is 2")
	w.after(2 * time.Minute)
	w.want("run by auto round 0: vm-6s host-e -> host-a")
}

// A single pair may need more moves than the budget has left. Here vm-1s fits only if another secondary moves to host-a.
func TestPlanAboveTheBudget(t *testing.T) {
	a := plain()
	a.MovesPerHour = 1
	w := ripening(t, a)
	for n, h := range w.hosts {
		if h.free = (ft.Resources{}); n == "host-a" {
			h.free = size
		}
	}
	w.after(5 * time.Minute)
	for range 2 { // the status keeps the reason
		w.wantHeld("the plan for vm-1 needs 2 moves, but the hourly limit is 1, with 1 left")
		w.after(time.Second)
	}
	w.with.Auto.MovesPerHour = 2
	w.after(time.Minute)
	w.want("run by auto round 0: vm-5s host-c -> host-a vm-1s host-b -> host-c")
}

// After a move, a pair is left alone for a while, even if the move failed.
func TestCooldown(t *testing.T) {
	a := plain()
	w := ripening(t, a)
	w.put("vm-5s", "host-a")
	w.put("vm-6s", "host-b")
	w.after(5 * time.Second)
	w.want()
	w.after(5 * time.Minute)
	w.want("run by auto round 0: vm-1s host-b -> host-d")
	w.want("intent 1")
	w.step()
	w.fails(1, ft.RefusedClash)
	w.want("result 1 failed clash", "end partly")
	w.after(59 * time.Minute)
	w.want()
	w.after(2 * time.Minute)
	w.want("run by auto round 0: vm-1s host-b -> host-d")
}

// A follow-up of an automatic plan also keeps to the windows and to the moves per hour.
func TestFollowUpOfAnAutomaticPlan(t *testing.T) {
	for _, tt := range []struct {
		name string
		set  func(*world)
		want []string
	}{
		{"free", func(*world) {}, []string{"run by auto round 1: vm-1s host-b -> host-f"}},
		{"it was switched off", func(w *world) { w.with.Auto.On = false }, nil},
		{"the budget is used", func(w *world) { w.with.Auto.MovesPerHour = 1 }, nil},
		{"the window has closed", func(w *world) {
			noon, err := ft.ParseWindow("* 12 * * *")
			if err != nil {
				t.Fatal(err)
			}
			w.with.Auto.Windows = []ft.Window{noon}
		}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := ripening(t, plain())
			w.with.Replan = 2
			w.put("vm-5s", "host-a")
			w.put("vm-6s", "host-b")
			w.after(5 * time.Second)
			w.want()
			w.after(5 * time.Minute)
			w.want("run by auto round 0: vm-1s host-b -> host-d")
			w.want("intent 1")
			w.step()
			w.fails(1, ft.RefusedClash)
			w.want("result 1 failed clash", "end partly")
			tt.set(w)
			w.want(tt.want...)
		})
	}
}

// If there is no solution, the next attempt is a minute later, not at the next Step.
func TestNoSolutionIsAskedForOnceAMinute(t *testing.T) {
	w := ripening(t, plain())
	for _, h := range w.hosts {
		h.free = ft.Resources{}
	}
	w.put("vm-1s", "")
	w.put("vm-5s", "")
	w.after(5 * time.Minute)
	w.want()
	next := w.state.AutoNext
	w.after(time.Second)
	w.want()
	if !w.state.AutoNext.Equal(next) || !next.After(w.now) {
		t.Errorf("planned again at once: %v, then %v", next, w.state.AutoNext)
	}
}

// All secondaries leave a host that is being drained, whether their pair is compliant or not.
func TestAutomaticModeDrains(t *testing.T) {
	w := ripening(t, plain())
	for _, p := range []string{"vm-1s", "vm-5s", "vm-6s"} {
		w.put(p, "") // no violations
	}
	w.commit(ledger.Entry{Kind: ledger.EntryDrain, Target: "rack=fd2"})
	w.want("run by auto round 0: vm-2s host-d -> host-f")
	if d := w.ledger.Run.Drain; len(d) != 1 || d[0] != "rack=fd2" {
		t.Errorf("drain %v", d)
	}
}

// Making a plan takes a while. So none is made during a failover, nor in a Step that has other
// actions.
func TestPlanningWaitsForWhatCannot(t *testing.T) {
	w := ripening(t, plain())
	w.after(5 * time.Minute)
	f := ft.Failover{Pair: "web", Domain: "web", UUID: "uuid-web", From: "host-a", To: "host-c", Generation: 1}
	w.commit(ledger.Entry{Kind: ledger.EntryFailover, Failover: &f})
	w.want("promote web at host-c")
	w.want()
	w.after(time.Minute)
	w.want("promote web at host-c")
	w.want()
	f.Phase = ft.FailoverDone
	w.commit(ledger.Entry{Kind: ledger.EntryFailoverResult, Failover: &f})
	w.commit(ledger.Entry{Kind: ledger.EntryPause, Until: w.now.Add(time.Second)})
	w.after(time.Second)
	w.want("resume")
	w.want(allThree)
}
