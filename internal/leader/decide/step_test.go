package decide

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/moves"
)

// want calls step and compares the result.
func (w *world) want(said ...string) {
	w.t.Helper()
	got := w.step()
	if diff := cmp.Diff(got, said); diff != "" {
		w.t.Fatalf("step (-got +want):\n%s", diff)
	}
}

func TestMoveFromIntentToEnd(t *testing.T) {
	w := ordered(t)
	w.want() // not sent again at once
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderMigrating})
	w.want()
	w.put("vm-1s", "host-c")
	w.want() // the source is still working on the order, so its report is needed first
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderDone})
	w.want("result 1 done ", "end done")
	w.want()
}

// Guarantee 5: an intent is in the ledger before its order is sent.
func TestNoOrderWithoutCommittedIntent(t *testing.T) {
	w := newWorld(t)
	w.apply(move(1, "vm-1", "host-b", "host-c"))
	v := w.view()
	for range 3 { // each time, the intent is proposed and lost
		w.state.Ledger = w.ledger.Clone()
		s, actions := Step(w.now, w.state, v)
		w.state = s
		w.now = w.now.Add(time.Minute)
		for _, a := range actions {
			if a.Order != nil {
				t.Fatalf("order %s left before its intent was in the ledger", a.Order.ID)
			}
		}
	}
	w.want("intent 1")
	w.want("order p-1#3.1/1.1")
	if o := w.orders[0]; o.Term != w.term || o.Leader != "host-a" || o.Pair.FirstSecondary().UUID != uuidOf("vm-1s") {
		t.Errorf("order %+v: want the term, the leader and the guest's uuid in it", o)
	}
}

// Guarantee 5: a new leader first determines the outcome of each open intent.
func TestNewLeaderSettlesOpenIntents(t *testing.T) {
	tests := []struct {
		name   string
		become func(*world)
		want   []string
	}{
		{"it has arrived", func(w *world) { w.put("vm-1s", "host-c") }, []string{"result 1 done ", "end done"}},
		{"the source is at work on it", func(w *world) {
			w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderMigrating})
		}, nil},
		{"it runs at its destination, and part of its memory is still at the source", func(w *world) {
			w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderMigrating})
			for i := range w.hosts["host-b"].guests {
				w.hosts["host-b"].guests[i].State = ft.GuestIncoming
			}
			w.add("host-c", "vm-1", ft.RoleSecondary)
		}, nil},
		{"it failed", func(w *world) {
			w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderFailed, Code: "no-room"})
		}, []string{"result 1 failed no-room", "end partly"}},
		{"it failed, but the guest is arriving: by a migration of an earlier start", func(w *world) {
			w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderFailed, Code: "hypervisor"})
			w.add("host-c", "vm-1", ft.RoleSecondary)
			g := w.hosts["host-c"].guests
			g[len(g)-1].State = ft.GuestIncoming
		}, nil},
		{"it failed, with the guest seen to run on, and the destination's libvirt, which had the replica, is dead", func(w *world) {
			w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderFailed, Code: "migration", Stayed: true})
			w.add("host-c", "vm-1", ft.RoleSecondary)
			g := w.hosts["host-c"].guests
			g[len(g)-1].State = ft.GuestIncoming
			w.hosts["host-c"].broken = "nobody listens"
		}, []string{"result 1 failed migration", "end partly"}},
		{"it failed, with nobody having looked, and the destination's libvirt, which had the replica, is dead", func(w *world) {
			w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderFailed, Code: "primary"})
			w.add("host-c", "vm-1", ft.RoleSecondary)
			g := w.hosts["host-c"].guests
			g[len(g)-1].State = ft.GuestIncoming
			w.hosts["host-c"].broken = "nobody listens"
		}, nil},
		{"it went, and its destination has died", func(w *world) {
			w.put("vm-1s", "")
			w.hosts["host-c"].state = ft.StateDead
			w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderDone})
		}, []string{"result 1 done ", "end done"}},
		{"someone has moved it to a third host", func(w *world) {
			w.put("vm-1s", "host-d")
			w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderFailed, Code: "not-here"})
		}, []string{"result 1 failed not-here", "end partly"}},
		{"it is nowhere, and its destination has died", func(w *world) {
			w.put("vm-1s", "")
			w.hosts["host-c"].state = ft.StateDead
		}, nil},
		{"the order never left", func(*world) {}, []string{"intent 1"}},
		{"the source has not reported", func(w *world) { w.hosts["host-b"].guests, w.hosts["host-b"].silent = nil, true }, nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			w.with.Attempts = 1
			w.apply(move(1, "vm-1", "host-b", "host-c"))
			w.want("intent 1")
			w.term, w.state = 4, leader.State{} // a new leader, which only has the ledger
			tt.become(w)
			w.want(tt.want...)
		})
	}
	t.Run("taken over, the order carries the new term", func(t *testing.T) {
		w := newWorld(t)
		w.apply(move(1, "vm-1", "host-b", "host-c"))
		w.want("intent 1")
		w.term, w.state = 4, leader.State{}
		w.want("intent 1")
		w.want("order p-1#3.1/1.1")
		if got := w.orders[0].Term; got != 4 {
			t.Errorf("order's term %d, want 4", got)
		}
	})
}

// A move is closed if its guest is on neither host, or if somebody has undone it, once both hosts have
// reported this for a while. Otherwise, its run would never end.
func TestWhatOthersHaveTakenAwayIsClosed(t *testing.T) {
	done := ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderDone}
	tests := []struct {
		name   string
		become func(*world)
		want   []string
	}{
		{"its host crashed before the order came, and is back without it", func(w *world) { w.put("vm-1s", "") }, []string{"result 1 failed not-here", "end partly"}},
		{"it arrived, and was stopped there", func(w *world) { w.put("vm-1s", ""); w.report("host-b", done) }, []string{"result 1 done ", "end done"}},
		{"it arrived, and was brought back", func(w *world) { w.report("host-b", done) }, []string{"result 1 done ", "end done"}},
		{"it is arriving", func(w *world) {
			w.put("vm-1s", "host-c")
			g := w.hosts["host-c"].guests
			g[len(g)-1].State = ft.GuestIncoming
		}, nil},
		{"it has left, its source does not know how it went, and its destination is dead", func(w *world) {
			w.put("vm-1s", "")
			w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderUnknown})
			w.hosts["host-c"].state = ft.StateDead
		}, []string{"result 1 done ", "end done"}},
		{"both ends are dead: they may be at work where we do not see", func(w *world) {
			w.put("vm-1s", "")
			w.hosts["host-b"].state, w.hosts["host-c"].state = ft.StateDead, ft.StateDead
		}, nil},
		{"its destination is silent", func(w *world) {
			w.put("vm-1s", "")
			w.hosts["host-c"].state = ft.StateSuspect
		}, nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			w.with.Attempts = 1
			w.apply(move(1, "vm-1", "host-b", "host-c"))
			w.want("intent 1")
			w.want("order p-1#3.1/1.1")
			tt.become(w)
			w.want()
			w.after(leader.LostTimeout - time.Second)
			w.want()
			w.after(time.Second)
			w.want(tt.want...)
		})
	}
	for _, gone := range []struct {
		name string
		host ft.HostID
		at   ft.HostID // the guest's location
		want []string
	}{
		{"membership has forgotten its source, which died with it", "host-b", "", []string{"result 1 failed host-down", "end partly"}},
		{"membership has forgotten its source, and it has arrived", "host-b", "host-c", []string{"result 1 done ", "end done"}},
	} {
		t.Run(gone.name, func(t *testing.T) {
			w := newWorld(t)
			w.apply(move(1, "vm-1", "host-b", "host-c"))
			w.want("intent 1")
			w.term, w.state = 4, leader.State{}
			w.put("vm-1s", gone.at)
			delete(w.hosts, gone.host)
			w.want()
			w.after(leader.LostTimeout)
			w.want(gone.want...)
		})
	}
	t.Run("an instant on neither host is not a loss", func(t *testing.T) {
		w := ordered(t)
		w.put("vm-1s", "")
		w.want()
		w.put("vm-1s", "host-b") // as if reports had arrived out of order
		w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderMigrating})
		w.after(leader.LostTimeout)
		w.want()
		w.put("vm-1s", "")
		w.hosts["host-b"].orders = nil
		w.want()
	})
}

// Guarantee 6: no answer means unknown, never failed.
func TestUnknownIsNotFailed(t *testing.T) {
	w := ordered(t)
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderUnknown})
	for range 5 {
		w.now = w.now.Add(time.Hour)
		w.want()
	}
	w.hosts["host-b"].silent = true
	w.hosts["host-b"].state = ft.StateSuspect
	w.now = w.now.Add(time.Hour)
	w.want()
	w.hosts["host-b"].silent, w.hosts["host-b"].state = false, ft.StateAlive
	w.put("vm-1s", "host-c")
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderDone})
	w.want("result 1 done ", "end done")
}

// If the destination's libvirt does not answer, the plan can still end, because the source saw the
// guest leave.
func TestADestinationWithoutLibvirtHoldsNoPlan(t *testing.T) {
	w := ordered(t)
	w.put("vm-1s", "")
	w.hosts["host-c"].broken, w.hosts["host-c"].anew = "no answer", true
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderMigrating})
	w.want()
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderDone})
	w.want("result 1 done ", "end done")
}

// A lost source may only be cut off from this leader. If it is about to start the migration, that will
// be visible at the destination after a while. After that, the source counts as dead, with its guest.
func TestLostSource(t *testing.T) {
	start := func() *world {
		w := ordered(t)
		w.lose("host-b")
		w.hosts["host-b"].silent = true
		w.want()
		w.after(deadTimeout - time.Second)
		w.want()
		return w
	}
	w := start()
	w.hosts["host-c"].silent = true
	w.view()
	w.after(10 * time.Second)
	w.want() // the destination has not reported since then
	w.hosts["host-c"].silent = false
	w.want("result 1 failed host-down", "end partly")

	w = start()
	w.put("vm-1s", "host-c")
	w.after(time.Minute)
	w.want("result 1 done ", "end done")

	w = start() // its last report shows the guest there, but is from before the switch-over
	for _, g := range w.hosts["host-b"].guests {
		if g.Name == "vm-1s" {
			w.hosts["host-c"].guests = append(w.hosts["host-c"].guests, g)
		}
	}
	w.want("result 1 done ", "end done")

	w = start() // its agent has since left the cluster
	w.hosts["host-b"].left = true
	w.want()
	w.after(time.Second)
	w.want("result 1 failed host-down", "end partly")

	w = start() // a new leader waits for the full time
	w.term, w.state = 4, leader.State{}
	w.after(10 * time.Second)
	w.want()
	w.after(deadTimeout)
	w.want("result 1 failed host-down", "end partly")
}

// Guarantee 6: a guest that is seen on two hosts freezes its pair and raises an alarm.
func TestGuestSeenTwiceFreezesItsPair(t *testing.T) {
	w := ordered(t)
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderDone})
	w.add("host-c", "vm-1", ft.RoleSecondary)
	w.want()
	v := w.view()
	if p := ft.PairByName(v.Snapshot.Pairs, "vm-1"); !strings.Contains(p.Conflict, "is running on both host-b and host-c") {
		t.Errorf("conflict %q, want it to name both hosts", p.Conflict)
	}
	if len(v.Alarms) != 1 || v.Alarms[0].Code != ft.AlarmSplitBrain {
		t.Errorf("alarms %v, want one %s", v.Alarms, ft.AlarmSplitBrain)
	}
	w.now = w.now.Add(time.Hour)
	w.want()
}

func TestFailedMoveSkipsWhatWaitsForIt(t *testing.T) {
	w := newWorld(t)
	w.with.Attempts = 1
	w.apply(move(1, "vm-1", "host-b", "host-c"), move(2, "vm-5", "host-c", "host-b", 1), move(3, "vm-6", "host-e", "host-d"))
	w.want("intent 1", "intent 3")
	w.want("order p-1#3.1/1.1", "order p-1#3.1/3.1")
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderFailed, Code: ft.RefusedMigration, Detail: "no route to host"})
	w.want("result 1 failed migration", "result 2 skipped after")
	if got := w.ledger.Run.Moves[1].Detail; got != "it depends on move 1, whose result was failed" {
		t.Errorf("detail %q", got)
	}
	w.put("vm-6s", "host-d")
	w.report("host-e", ft.OrderStatus{ID: "p-1#3.1/3.1", Phase: ft.OrderDone})
	w.want("result 3 done ", "end partly")
}

// Guarantees 1, 2 and 3 are checked against the newest view before each start.
func TestStartIsCheckedAgainstTheNewestView(t *testing.T) {
	unpaired := move(1, "vm-1", "host-b", "host-c")
	unpaired.Unpaired = true
	tests := []struct {
		name   string
		move   ft.Move
		change func(*world)
		code   string
	}{
		{"the primary has moved into the destination's rack", move(1, "vm-1", "host-b", "host-c"), func(w *world) { w.put("vm-1p", "host-d") }, ft.RefusedFaultDomain},
		{"the primary has moved onto the destination", move(1, "vm-1", "host-b", "host-c"), func(w *world) { w.put("vm-1p", "host-c") }, ft.RefusedFaultDomain},
		{"a label has changed", move(1, "vm-1", "host-b", "host-c"), func(w *world) { w.hosts["host-c"].rack = "fd1" }, ft.RefusedFaultDomain},
		{"the label is gone", move(1, "vm-1", "host-b", "host-c"), func(w *world) { w.hosts["host-c"].rack = "" }, ft.RefusedDestination},
		{"a compliant pair would not stay so", move(1, "vm-2", "host-d", "host-a"), func(*world) {}, ft.RefusedFaultDomain},
		{"the secondary is elsewhere", move(1, "vm-1", "host-b", "host-c"), func(w *world) { w.put("vm-1s", "host-d") }, ft.RefusedNotHere},
		{"the secondary is gone", move(1, "vm-1", "host-b", "host-c"), func(w *world) { w.put("vm-1s", "") }, ft.RefusedNotHere},
		{"the primary is gone", move(1, "vm-1", "host-b", "host-c"), func(w *world) { w.put("vm-1p", "") }, ft.RefusedPrimary},
		{"the primary's host is dead", move(1, "vm-1", "host-b", "host-c"), func(w *world) { w.hosts["host-a"].state = ft.StateDead }, ft.RefusedPrimary},
		{"the destination is dead", move(1, "vm-1", "host-b", "host-c"), func(w *world) { w.hosts["host-c"].state = ft.StateDead }, ft.RefusedDestination},
		{"the roles were changed", move(1, "vm-1", "host-b", "host-c"), func(w *world) {
			w.hosts["host-b"].guests[0].Pair = &ft.PairMetadata{Name: "vm-1", Role: ft.RolePrimary}
		}, "conflict"},
		{"a guest that was in no pair is in one", unpaired, func(*world) {}, ft.RefusedNotSecondary},
		{"a guest in no pair is gone", unpaired, func(w *world) { w.put("vm-1s", "") }, ft.RefusedNotHere},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			w.apply(tt.move)
			tt.change(w)
			w.want("result 1 skipped "+tt.code, "end partly")
			if len(w.orders) > 0 {
				t.Errorf("an order left: %+v", w.orders)
			}
		})
	}
}

func TestRelayMayStopInTheRackOfAPairThatIsNotCompliantYet(t *testing.T) {
	w := newWorld(t)
	w.add("host-b", "vm-9", ft.RolePrimary)
	w.add("host-a", "vm-9", ft.RoleSecondary)
	w.hosts["host-z"] = &worldHost{rack: "fd1", free: ft.Resources{CPU: 8, MemoryMiB: 8192}}
	m := move(1, "vm-9", "host-a", "host-z")
	w.apply(m)
	w.want("result 1 skipped fault-domain", "end partly")
	m.Kind = ft.KindRelay
	w.apply(m)
	w.want("intent 1")
	w.want("order p-1#3.2/1.1")
	if !w.orders[0].Relay {
		t.Error("the order does not say that it is a relay's")
	}
}

// The same snapshot gives the same plan, and the hosts still remember the orders of the last run.
func TestSamePlanAgain(t *testing.T) {
	w := ordered(t)
	w.put("vm-1s", "host-c")
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderDone})
	w.want("result 1 done ", "end done")
	w.put("vm-1s", "host-b") // somebody has moved it back
	w.apply(move(1, "vm-1", "host-b", "host-c"))
	w.want("intent 1")
	w.want("order p-1#3.2/1.1")
}

func TestCapacityIsCountedWithMovesUnderWay(t *testing.T) {
	w := newWorld(t)
	w.hosts["host-d"].free = ft.Resources{CPU: 1, MemoryMiB: 1024}
	w.apply(move(1, "vm-1", "host-b", "host-d"), move(2, "vm-6", "host-e", "host-d"))
	w.want("intent 1")
	w.want("order p-1#3.1/1.1")
	w.now = w.now.Add(capacityTimeout * 2)
	w.want("order p-1#3.1/1.1") // move 2 still waits, because move 1 may fail and its capacity stays reserved
	w.put("vm-1s", "host-d")
	w.hosts["host-d"].free = ft.Resources{}
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderDone})
	w.want("result 1 done ")
	w.want()
	w.now = w.now.Add(capacityTimeout)
	w.want("result 2 skipped no-room", "end partly")
}

func TestLimits(t *testing.T) {
	three := []ft.Move{move(1, "vm-1", "host-b", "host-d"), move(2, "vm-6", "host-e", "host-d"), move(3, "vm-4", "host-a", "host-d")}
	tests := []struct {
		name   string
		limits ft.Limits
		moves  []ft.Move
		want   []string
	}{
		{"host in", ft.Limits{Cluster: 9, HostIn: 2, HostOut: 9}, three, []string{"intent 1", "intent 2"}},
		{"cluster", ft.Limits{Cluster: 1, HostIn: 9, HostOut: 9}, three, []string{"intent 1"}},
		{"domain out", ft.Limits{Cluster: 9, HostIn: 9, HostOut: 9, DomainOut: new(1)}, three, []string{"intent 1", "intent 2"}},
		{"domain in", ft.Limits{Cluster: 9, HostIn: 9, HostOut: 9, DomainIn: new(1)}, three, []string{"intent 1"}},
		{"none", ft.Limits{Cluster: 9, HostIn: 9, HostOut: 9}, three, []string{"intent 1", "intent 2", "intent 3"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			w.apply(tt.moves...)
			v := w.view()
			v.Snapshot.Policy.Limits = tt.limits
			_, actions := Step(w.now, leader.State{Ledger: w.ledger.Clone()}, v)
			var got []string
			for _, a := range actions {
				if a.Propose.Kind != ledger.EntryObserved {
					got = append(got, describe(*a.Propose))
				}
			}
			if diff := cmp.Diff(got, tt.want); diff != "" {
				t.Errorf("actions (-got +want):\n%s", diff)
			}
		})
	}
}

func TestNothingStartsFromAnUnsettledView(t *testing.T) {
	w := newWorld(t)
	w.apply(move(1, "vm-1", "host-b", "host-c"))
	w.majority = false
	w.want()
	w.majority = true
	w.hosts["host-f"].silent = true
	w.view()
	w.now = w.now.Add(time.Minute)
	w.want()
	w.hosts["host-f"].silent = false
	w.want("intent 1")
}

func TestCheckPlan(t *testing.T) {
	w := newWorld(t)
	v := w.view()
	plan := ft.Plan{ID: "p-1", Moves: []ft.Move{move(1, "vm-1", "host-b", "host-c")}}
	if err := moves.CheckPlan(&v, plan, w.pairs()); err != nil {
		t.Fatalf("fresh plan: %v", err)
	}
	pairs := w.pairs()
	w.put("vm-1s", "host-d")
	v = w.view()
	err := moves.CheckPlan(&v, plan, pairs)
	var fault *ft.Fault
	if !errors.As(err, &fault) || fault.Code != ft.FaultRefused || !strings.Contains(fault.Text, "vm-1s is on host-d, not on host-b as planned") {
		t.Errorf("stale plan: %v, want a refusal that says what changed", err)
	}
}
