package decide

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

func TestAnAutomaticMoveThatIsNoLongerNeededIsNoFailure(t *testing.T) {
	for _, tt := range []struct {
		name, by     string
		movedTo      ft.HostID
		result, end  string
		wantFailures int
	}{
		{"the guest is compliant by now", ft.AutoBy, "host-d", "result 1 skipped unneeded", "end done", 0},
		{"the guest is still misplaced", ft.AutoBy, "host-a", "result 1 skipped not-here", "end partly", 1},
		{"an operator has asked for the move", "ann", "host-d", "result 1 skipped not-here", "end partly", 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			w.run(&ft.Run{Plan: ft.Plan{ID: "p-1", Moves: []ft.Move{move(1, "vm-1", "host-b", "host-c")}}, By: tt.by})
			w.put("vm-1s", tt.movedTo)
			w.want(tt.result, tt.end)
			if got := w.ledger.Run.Summary().Failed; got != tt.wantFailures {
				t.Errorf("%d moves count as failed, want %d", got, tt.wantFailures)
			}
		})
	}
}

func TestARepairThatASwitchoverOvertakesIsNoFailure(t *testing.T) {
	w := repairWorld(t, leader.FailoverAuto)
	w.step()
	w.put("web", "host-a")
	w.step()
	run := w.ledger.Run
	if run.Outcome != ft.RunDone || !run.Moves[0].IsUnneeded() || run.Summary().Failed > 0 {
		t.Errorf("the plan is %v with the move %+v, want it done without a failure", run.Outcome, run.Moves[0])
	}
}

func TestACancelledPlanHasTheComplianceThatItReached(t *testing.T) {
	w := newWorld(t)
	planned := ft.BeforeAfter{Before: ft.Compliance{Pairs: 6, Compliant: 3, NonCompliant: 3}, After: ft.Compliance{Pairs: 6, Compliant: 6}}
	moves := []ft.Move{move(1, "vm-1", "host-b", "host-c"), move(2, "vm-5", "host-c", "host-b", 1)}
	w.run(&ft.Run{Plan: ft.Plan{ID: "p-1", Moves: moves, Compliance: planned}, By: "ann"})
	w.want("intent 1")
	w.want("order p-1#3.1/1.1")
	w.cancels(false)
	w.carry()
	want := ft.BeforeAfter{Before: planned.Before, After: ft.Compliance{Pairs: 6, Compliant: 4, NonCompliant: 2}}
	if got := w.ledger.Run.Summary(); got.Outcome != ft.RunCancelled || got.Compliance != want {
		t.Errorf("the plan is %v with %+v, want it cancelled with %+v", got.Outcome, got.Compliance, want)
	}
}
