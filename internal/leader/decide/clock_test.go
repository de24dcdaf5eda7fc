package decide

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/plans"
)

// The clock of a leader was a month ahead, and has been corrected. What the ledger says about that month holds up
// nothing until it has come.
func TestClockGoesBack(t *testing.T) {
	const month = 30 * 24 * time.Hour
	w := ripening(t, plain())
	w.with.Auto.MovesPerHour = 1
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

	w.after(-month)
	w.term, w.state, w.since = 4, leader.State{}, w.since.Add(-month)
	w.with.Replan = 1
	if plans.MayFollow(w.ledger.Run, w.with, w.now) {
		t.Error("the rest of a plan of another month may follow")
	}
	w.want("run by auto round 0: vm-1s host-b -> host-d")
}
