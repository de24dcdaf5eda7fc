package livemigrate

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// script is a Mechanism that does what a test says.
type script struct {
	carry   func(ctx context.Context, o ft.Order, tell func(ft.OrderStatus), stopped func() *ft.Refusal) error
	carried []bool // the argument resumed of each call
}

func (s *script) Execute(ctx context.Context, o ft.Order, resumed bool, tell func(ft.OrderStatus), stopped func() *ft.Refusal) error {
	s.carried = append(s.carried, resumed)
	return s.carry(ctx, o, tell, stopped)
}

// coloOrder moves the secondary of web. Its primary is on src, the executor's host.
func coloOrder(r *rig) ft.Order {
	const uuid = "uuid-web"
	meta := ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{Generation: 1}}
	r.hosts["src"].Start(ft.Guest{UUID: uuid, Name: "web", Demand: demand, State: ft.GuestRunning, Pair: &meta})
	r.destinations["dst"].o.Observer = capacity{r.hosts["dst"], ft.Resources{CPU: 2, MemoryMiB: 2000}}
	o := order()
	o.Move.Pair, o.Move.Domain, o.Move.From = "web", "web", "pri"
	o.Pair = ft.Pair{
		Name: "web", Mechanism: ft.MechanismCOLO, Demand: demand,
		Primary: &ft.Instance{Domain: "web", Host: "src", UUID: uuid}, Secondaries: []ft.Instance{{Domain: "web", Host: "pri", UUID: uuid}},
	}
	return o
}

func inBubbleWith(t *testing.T, s *script, f func(t *testing.T, r *rig, o ft.Order)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.way = s
		r.restart(t)
		stop := r.run()
		defer func() { stop() }()
		f(t, r, coloOrder(r))
	})
}

func TestAnInjectedWayCarriesCOLOOrders(t *testing.T) {
	held := false
	s := &script{}
	inBubbleWith(t, s, func(t *testing.T, r *rig, o ft.Order) {
		s.carry = func(_ context.Context, _ ft.Order, tell func(ft.OrderStatus), _ func() *ft.Refusal) error {
			held = len(r.destinations["dst"].reservations.byOrder) == 1
			tell(ft.OrderStatus{Stage: ft.StageMirroring, MirrorFraction: 0.5, Phase: ft.OrderDone})
			if st := r.status(o.ID); st.Stage != ft.StageMirroring || st.Phase != ft.OrderMigrating || st.Term != o.Term {
				t.Errorf("status %+v: want what was told, but for the phase, which is ours", st)
			}
			tell(ft.OrderStatus{Unprotected: time.Second})
			return nil
		}
		if st := r.take(t, o); st.Phase != ft.OrderDone || st.Unprotected != time.Second {
			t.Errorf("ended %+v", st)
		}
		if !held || len(r.destinations["dst"].reservations.byOrder) > 0 {
			t.Errorf("room held %v, and still %v", held, r.destinations["dst"].reservations.byOrder)
		}
	})
}

func TestTheReasonsOfSeveralAttemptsStayInOneLine(t *testing.T) {
	s := &script{carry: func(context.Context, ft.Order, func(ft.OrderStatus), func() *ft.Refusal) error {
		return errors.Join(errors.New("the copy has failed"), errors.New("again, on dst"))
	}}
	inBubbleWith(t, s, func(t *testing.T, r *rig, o ft.Order) {
		if got, want := r.take(t, o).Detail, "the copy has failed; again, on dst"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestCOLORefusals(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*rig, *ft.Order)
		code   string
	}{
		{"the primary is not here", func(r *rig, _ *ft.Order) { r.hosts["src"].Remove("uuid-web") }, ft.RefusedNotHere},
		{"it is a secondary", func(_ *rig, o *ft.Order) {
			o.Move.Pair = "vm-1"
			o.Pair.Primary.UUID, o.Pair.FirstSecondary().UUID = "uuid-vm-1s", "uuid-vm-1s"
		}, ft.RefusedPrimary},
		{"in the primary's fault domain", func(r *rig, _ *ft.Order) { m := r.members["dst"]; m.Labels.Rack = "r1"; r.members["dst"] = m }, ft.RefusedFaultDomain},
		{"to the primary's host", func(_ *rig, o *ft.Order) { o.Move.To = "src" }, ft.RefusedFaultDomain},
		{"too little room", func(r *rig, _ *ft.Order) {
			r.hosts["src"].Start(ft.Guest{UUID: "uuid-web", Name: "web", Demand: ft.Resources{MemoryMiB: 9999}, State: ft.GuestRunning, Pair: &ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismCOLO}})
		}, ft.RefusedCapacity},
		{"an ordinary guest of that uuid is there", func(r *rig, _ *ft.Order) {
			r.hosts["dst"].Start(ft.Guest{UUID: "uuid-web", Name: "web"})
		}, ft.RefusedClash},
	} {
		s := &script{carry: func(context.Context, ft.Order, func(ft.OrderStatus), func() *ft.Refusal) error { return nil }}
		inBubbleWith(t, s, func(t *testing.T, r *rig, o ft.Order) {
			tt.change(r, &o)
			if st := r.take(t, o); st.Phase != ft.OrderFailed || st.Code != tt.code || len(s.carried) > 0 {
				t.Errorf("%s: %+v, carried %v: want %s", tt.name, st, s.carried, tt.code)
			}
		})
	}
}

// An earlier secondary of the same pair does not count as a clash. The code that builds the next one checks it.
func TestWhatAnEarlierSecondaryLeftIsNoClash(t *testing.T) {
	s := &script{carry: func(context.Context, ft.Order, func(ft.OrderStatus), func() *ft.Refusal) error { return nil }}
	inBubbleWith(t, s, func(t *testing.T, r *rig, o ft.Order) {
		r.hosts["dst"].Start(ft.Guest{UUID: "uuid-web", Name: "web", State: ft.GuestShutOff, Pair: &ft.PairMetadata{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{Generation: 1}}})
		if st := r.take(t, o); st.Phase != ft.OrderDone {
			t.Errorf("%+v", st)
		}
	})
}

func TestAWaySeesTheAbort(t *testing.T) {
	s := &script{carry: func(ctx context.Context, _ ft.Order, _ func(ft.OrderStatus), stopped func() *ft.Refusal) error {
		for ctx.Err() == nil {
			if why := stopped(); why != nil {
				return why
			}
			time.Sleep(100 * time.Millisecond) // in the bubble's time
		}
		return ctx.Err()
	}}
	inBubbleWith(t, s, func(t *testing.T, r *rig, o ft.Order) {
		if _, err := r.executor.Take(t.Context(), o); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if _, err := r.executor.Abort(t.Context(), wire.OrderAbort{ID: o.ID, Term: 3, Leader: "lead"}); err != nil {
			t.Fatal(err)
		}
		if st := r.ended(o.ID); st.Phase != ft.OrderFailed || st.Code != ft.RefusedAborted {
			t.Errorf("%+v", st)
		}
	})
}

// A Mechanism continues where an earlier agent was stopped. An order that had not begun fails.
func TestAWayGoesOnAfterARestart(t *testing.T) {
	s := &script{carry: func(ctx context.Context, _ ft.Order, _ func(ft.OrderStatus), _ func() *ft.Refusal) error {
		<-ctx.Done()
		return ctx.Err()
	}}
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.way = s
		r.restart(t)
		stop := r.run()
		o := coloOrder(r)
		if _, err := r.executor.Take(t.Context(), o); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		stop()
		s.carry = func(context.Context, ft.Order, func(ft.OrderStatus), func() *ft.Refusal) error {
			return errors.New("no")
		}
		r.restart(t)
		defer r.run()()
		if st := r.ended(o.ID); st.Phase != ft.OrderFailed || st.Detail != "no" {
			t.Errorf("%+v", st)
		}
		if len(s.carried) != 2 || s.carried[0] || !s.carried[1] {
			t.Errorf("carried %v: want once anew and once resumed", s.carried)
		}
	})
}

// The replica that stays needs no additional capacity, and may be on any host.
func TestAnOrderToShrinkHasNoDestination(t *testing.T) {
	s := &script{carry: func(context.Context, ft.Order, func(ft.OrderStatus), func() *ft.Refusal) error { return nil }}
	inBubbleWith(t, s, func(t *testing.T, r *rig, o ft.Order) {
		o.Move.Kind, o.Move.To = ft.KindShrink, "elsewhere"
		if JudgeInstances(o) == nil {
			t.Error("a guest without a set may give up a replica")
		}
		o.Pair.Replicas = 1
		if st := r.take(t, o); st.Phase != ft.OrderDone {
			t.Errorf("ended %+v", st)
		}
	})
}
