package decide

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

func (w *world) drain(target string) {
	w.t.Helper()
	w.commit(ledger.Entry{Kind: ledger.EntryDrain, Target: target, AuditInfo: ft.AuditInfo{At: w.now, By: "ann"}})
}

// A drain stays in effect, so nobody has to repeat it.
func TestDrainsAreGoneOnWith(t *testing.T) {
	w := newWorld(t)
	w.observed()
	w.drain("host-d") // has the secondary of vm-2
	w.drain("host-b") // has the secondary of vm-1
	w.after(drainDelay - time.Second)
	w.want() // the operator may apply a plan first
	w.after(time.Second)
	w.want("run by ann round 0: vm-1s host-b -> host-c vm-2s host-d -> host-e") // and no other moves
}

// A drain is finished whatever the policy's approach is, and in the automatic mode, too.
func TestDrainsUnderEachApproach(t *testing.T) {
	for _, a := range []ft.Approach{ft.ApproachAuto, ft.ApproachSwap, ft.ApproachMove} {
		for _, by := range []string{"ann", ft.AutoBy} {
			w := newWorld(t)
			w.observed()
			w.policy.Approach = a
			w.with.Auto = plain()
			w.with.Auto.On = by == ft.AutoBy
			w.drain("host-d") // has the secondary of vm-2
			if by != ft.AutoBy {
				w.after(drainDelay)
			}
			w.want("run by " + by + " round 0: vm-2s host-d -> host-c")
		}
	}
}

// A drain waits for the running plan, for a leader, and for free capacity.
func TestDrainsWait(t *testing.T) {
	w := newWorld(t)
	w.apply(move(1, "vm-5", "host-c", "host-a"))
	w.want("intent 1")
	w.drain("host-d")
	w.want("order p-1#3.1/1.1")
	w.report("host-c", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderMigrating})
	w.after(time.Minute)
	w.want()
	w.put("vm-5s", "host-a")
	w.report("host-c", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderDone})
	w.want("result 1 done ", "end done")
	w.term, w.state = 4, leader.State{}
	free := map[ft.HostID]ft.Resources{}
	for n, h := range w.hosts {
		free[n], h.free = h.free, ft.Resources{}
	}
	w.want()
	for n, h := range w.hosts {
		h.free = free[n]
	}
	w.want() // tried just before
	w.after(drainRetryInterval)
	w.want("run by ann round 0: vm-2s host-d -> host-e")
}

// When one of several drains is aborted, the others go on. Only if an operator cancels the plan itself, they wait for
// another order, such as a new drain.
func TestOtherDrainsGoOn(t *testing.T) {
	for _, tt := range []struct {
		name   string
		cancel []ledger.Entry
		order  string // a later drain
		want   []string
	}{
		{"one is aborted", []ledger.Entry{{Target: "host-b"}}, "", []string{"run by ann round 0: vm-2s host-d -> host-c"}},
		{"then the plan is cancelled", []ledger.Entry{{Target: "host-b"}, {}}, "", nil},
		{"the plan was cancelled before", []ledger.Entry{{}, {Target: "host-b", Abort: true}}, "", nil},
		{"a later drain", []ledger.Entry{{}}, "host-f", []string{"run by ann round 0: vm-2s host-d -> host-c"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			w.observed()
			w.drain("host-b")
			w.drain("host-d")
			w.run(&ft.Run{Plan: ft.Plan{ID: "p-1", Moves: []ft.Move{move(1, "vm-1", "host-b", "host-c"), move(2, "vm-2", "host-d", "host-e")}}, By: "ann", Drain: []string{"host-b", "host-d"}})
			w.commit(ledger.Entry{Kind: ledger.EntryUndrain, Target: "host-b"})
			for _, e := range tt.cancel {
				e.Kind, e.RunName, e.At = ledger.EntryCancel, w.ledger.Run.Name(), w.now
				w.commit(e)
			}
			w.want("result 1 skipped cancelled", "result 2 skipped cancelled", "end cancelled")
			w.after(time.Second)
			if tt.order != "" {
				w.drain(tt.order)
			}
			w.after(drainRetryInterval)
			w.want(tt.want...)
		})
	}
}

// A cancelled plan is not started again without the operator, and a failed move is not retried at
// once.
func TestDrainsHeedWhatWasSaid(t *testing.T) {
	for _, cancel := range []bool{true, false} {
		w := newWorld(t)
		w.with.Attempts = 1
		w.drain("host-d")
		w.apply(move(1, "vm-2", "host-d", "host-e"))
		w.want("intent 1")
		w.want("order p-1#3.1/1.1")
		if cancel {
			w.commit(ledger.Entry{Kind: ledger.EntryCancel, RunName: w.ledger.Run.Name(), AuditInfo: ft.AuditInfo{At: w.now, By: "ann"}})
		}
		w.fails(1, ft.RefusedClash)
		w.step()
		w.step()
		if r := w.ledger.Run; r.Outcome == ft.RunRunning {
			t.Fatalf("cancel %v: the run has not ended: %+v", cancel, r)
		}
		w.after(5 * time.Minute)
		w.want()
	}
}
