package decide

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// agents simulates the hosts. Each one carries out an order once, if its term is not lower than the
// highest seen, and the guest arrives two seconds later.
type agents struct {
	w      *world
	starts map[string]int
	due    map[string]time.Time
	orders map[string]ft.Order
}

func (a *agents) take(o ft.Order) {
	h := a.w.hosts[o.Move.From]
	if o.Term < h.fence {
		return
	}
	h.fence = o.Term
	if _, known := a.orders[o.ID]; known {
		return
	}
	a.starts[o.Move.String()]++
	a.orders[o.ID], a.due[o.ID] = o, a.w.now.Add(2*time.Second)
	a.w.report(o.Move.From, ft.OrderStatus{ID: o.ID, Phase: ft.OrderMigrating})
}

func (a *agents) work() {
	for id, at := range a.due {
		if a.w.now.Before(at) {
			continue
		}
		o := a.orders[id]
		a.w.put(o.Move.Domain, o.Move.To)
		a.w.report(o.Move.From, ft.OrderStatus{ID: id, Phase: ft.OrderDone})
		delete(a.due, id)
	}
}

// Guarantees 5 and 8: the leader dies before or after each of its actions, and another one continues
// from the ledger and the reports alone. Every step must be done exactly once.
func TestLeaderDiesAtEachAction(t *testing.T) {
	run := func(t *testing.T, dies int, after bool) (acted int) {
		w := newWorld(t)
		a := &agents{w: w, starts: map[string]int{}, due: map[string]time.Time{}, orders: map[string]ft.Order{}}
		w.apply(move(1, "vm-1", "host-b", "host-c"), move(2, "vm-5", "host-c", "host-b", 1), move(3, "vm-6", "host-e", "host-d"))
		died := false
		for range 60 {
			w.state.Ledger = w.ledger.Clone()
			s, actions := Step(w.now, w.state, w.view())
			w.state = s
			for _, act := range actions {
				acted++
				last := acted == dies && !died
				if last && !after {
					break
				}
				switch {
				case act.Propose != nil:
					w.commit(*act.Propose)
				case act.Order != nil:
					a.take(*act.Order)
				}
				if last {
					break
				}
			}
			if acted >= dies && !died {
				died = true
				w.term++
				w.state = leader.State{}
				for _, h := range w.hosts {
					h.fence = w.term // they hear of the new leader before it hears from them
				}
			}
			w.after(500 * time.Millisecond)
			a.work()
		}
		if got := w.ledger.Run.Outcome; got != ft.RunDone {
			t.Errorf("outcome %v: %+v", got, w.ledger.Run.Moves)
		}
		want := map[string]int{"vm-1s host-b -> host-c": 1, "vm-5s host-c -> host-b": 1, "vm-6s host-e -> host-d": 1}
		if diff := cmp.Diff(a.starts, want); diff != "" {
			t.Errorf("migrations started (-got +want):\n%s", diff)
		}
		return acted
	}
	all := run(t, 0, false)
	if all < 10 {
		t.Fatalf("only %d actions", all)
	}
	for n := 1; n <= all; n++ {
		for _, when := range []string{"before", "after"} {
			t.Run(fmt.Sprintf("%s action %d", when, n), func(t *testing.T) { run(t, n, when == "after") })
		}
	}
}
