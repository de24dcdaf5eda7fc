package decide

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

func TestFailedMoveIsTriedAgain(t *testing.T) {
	w := newWorld(t)
	w.apply(move(1, "vm-1", "host-b", "host-c"), move(2, "vm-5", "host-c", "host-b", 1), move(3, "vm-6", "host-e", "host-d"))
	w.want("intent 1", "intent 3")
	w.want("order p-1#3.1/1.1", "order p-1#3.1/3.1")
	w.fails(1, ft.RefusedMigration)
	w.want("result 1 waiting migration")
	w.want() // it waits for its next attempt, and move 2 still waits for it
	w.put("vm-6s", "host-d")
	w.report("host-e", ft.OrderStatus{ID: "p-1#3.1/3.1", Phase: ft.OrderDone})
	w.want("result 3 done ") // other moves continue
	w.after(9 * time.Second)
	w.want()
	w.after(time.Second)
	w.want("intent 1")
	w.want("order p-1#3.1/1.2")
	w.fails(2, ft.RefusedUnreachable)
	w.want("result 1 waiting unreachable")
	w.want()
	w.after(29 * time.Second)
	w.want()
	w.after(time.Second)
	w.want("intent 1")
	w.want("order p-1#3.1/1.3")
	w.fails(3, ft.RefusedMigration)
	w.want("result 1 failed migration", "result 2 skipped after", "end partly")
	if got := w.ledger.Run.Moves[0].Detail; got != "gave up after 3 attempts; no luck" {
		t.Errorf("detail %q", got)
	}
}

func TestFailureAllows(t *testing.T) {
	again := map[string]bool{
		ft.RefusedMigration: true, ft.RefusedUnreachable: true, ft.RefusedHypervisor: true, ft.RefusedBusy: true, ft.RefusedMember: true, ft.RefusedCapacity: true,
		ft.RefusedFaultDomain: true, "restarted": true, "stalled": true, ft.RefusedPrimary: true, ft.RefusedStaleTerm: true,
		ft.RefusedClash: false, ft.RefusedNotHere: false, ft.RefusedNotSecondary: false, ft.RefusedDestination: false,
		ft.RefusedMechanism: false, ft.RefusedUnauthorized: false, "timeout": false, "aborted": false,
		"a code of a later version": false,
	}
	for code, want := range again {
		t.Run(code, func(t *testing.T) {
			w := ordered(t)
			w.fails(1, code)
			if want {
				w.want("result 1 waiting " + code)
			} else {
				w.want("result 1 failed "+code, "end partly")
			}
		})
	}
}

// A new leader only loses the time of the next attempt, so it waits for the full delay.
func TestNewLeaderTriesAgain(t *testing.T) {
	w := rests(t, ft.RefusedMigration)
	w.after(9 * time.Second)
	w.term, w.state = 4, leader.State{}
	w.want()
	w.after(9 * time.Second)
	w.want()
	w.after(time.Second)
	w.want("intent 1")
	w.want("order p-1#3.1/1.2")
	if o := w.orders[1]; o.Term != 4 {
		t.Errorf("the second attempt is ordered under term %d, want 4", o.Term)
	}
}

// A host and the leader may learn of a changed label at different times. If the host refuses a move,
// the leader judges the move again with the labels that it knows by then.
func TestLabelsThatAreOnTheirWay(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*world)
		want   [][]string // by each step
		detail string
	}{
		{"to the host: it is asked again", func(*world) {}, [][]string{{"intent 1"}, {"order p-1#3.1/1.2"}}, "no luck"},
		{
			"to the leader", func(w *world) { w.hosts["host-c"].rack = "fd1" },
			[][]string{{"result 1 failed fault-domain", "end partly"}},
			"gave up after 1 attempt (fault-domain); host-c is in rack fd1, and so is the primary of vm-1",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := rests(t, ft.RefusedFaultDomain)
			tt.change(w)
			w.after(10 * time.Second)
			for _, step := range tt.want {
				w.want(step...)
			}
			if got := w.ledger.Run.Moves[0].Detail; got != tt.detail {
				t.Errorf("detail %q, want %q", got, tt.detail)
			}
		})
	}
}

// If something has changed while a move is waiting for its next attempt, the attempt is not made.
func TestRetryIsCheckedAgain(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*world)
		code   string
		detail string
	}{
		{
			"the destination is dead", func(w *world) { w.hosts["host-c"].state = ft.StateDead }, ft.RefusedDestination,
			"gave up after 1 attempt (migration); host-c is dead",
		},
		{
			"its label has changed", func(w *world) { w.hosts["host-c"].rack = "fd1" }, ft.RefusedFaultDomain,
			"gave up after 1 attempt (migration); host-c is in rack fd1, and so is the primary of vm-1",
		},
		{
			"somebody has moved the guest", func(w *world) { w.put("vm-1s", "host-d") }, ft.RefusedNotHere,
			"gave up after 1 attempt (migration); vm-1s is on host-d, not on host-b as planned",
		},
		{
			"the destination is cordoned", func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryCordon, Target: "host-c"}) }, ft.RefusedDestination,
			"gave up after 1 attempt (migration); host-c is cordoned",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := rests(t, ft.RefusedMigration)
			tt.change(w)
			w.after(10 * time.Second)
			w.want("result 1 failed "+tt.code, "end partly")
			if got := w.ledger.Run.Moves[0].Detail; got != tt.detail {
				t.Errorf("detail %q, want %q", got, tt.detail)
			}
		})
	}
}
