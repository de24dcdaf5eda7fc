package power_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/operationtest"
	"ftagent/internal/operation/power"
)

func (h *hosts) failover(names ...string) *power.Failover {
	return &power.Failover{Scope: h.scope(names...), From: slices.Repeat([]ft.HostID{"host-a"}, len(names)), Several: len(names) > 1}
}

func TestDisturbedFailovers(t *testing.T) {
	for _, guests := range [][]string{{"web"}, {"db", "mail", "web"}} {
		t.Run(fmt.Sprint(guests), func(t *testing.T) {
			operationtest.Disturb(t, operationtest.Case{
				Setup: func() (*operationtest.Leader, operation.Goal) {
					h := newHosts(overview.ServiceDown, guests...)
					return h.l, h.failover(guests...)
				},
				IsReached: func(l *operationtest.Leader) bool {
					return !slices.ContainsFunc(l.Guests, func(g *operationtest.Guest) bool { return g.Host != "host-b" })
				},
				Check: func(t *testing.T, l *operationtest.Leader, result wire.OperationStatus) {
					for _, name := range guests {
						wantResult(t, result, name, name+" is running on host-b")
						if got := l.Count(name + " begins to move to host-b"); got != 1 {
							t.Errorf("%s was failed over %d times", name, got)
						}
					}
				},
			})
		})
	}
}

func TestFailoversBeginAtOnceEvenDuringAPlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosts(overview.ServiceDown, "db", "mail", "web")
		h.l.Lock()
		h.l.Execute(h.l.Store(ft.Move{Pair: "mail", From: "host-b", To: "host-c"}))
		h.l.Unlock()
		operationtest.Submit(t, h.l, h.failover("web", "db"))
		synctest.Wait()
		if h.count("web begins to move to host-b") != 1 || h.count("db begins to move to host-b") != 1 {
			t.Errorf("got the events %v", h.l.Changes)
		}
	})
}

func TestAFailoverIsRefusedIfTheGuestIsOnAnotherHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosts(overview.ServiceDown, "web")
		goal := h.failover("web")
		goal.From[0] = "host-c"
		if _, err := operationtest.TrySubmit(t, h.l, goal); ft.CauseOf(err) != ft.CauseChanged {
			t.Errorf("got %v, want a refusal", err)
		}
	})
}

func TestStuckFailoversShareOneTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, began := newHosts(overview.ServiceDown, "db", "mail", "web"), time.Now()
		for _, g := range h.l.Guests[:2] {
			g.Record.Failover = &ft.Failover{From: "host-a", To: "host-b", Phase: ft.FailoverIntent}
		}
		result := operationtest.Submit(t, h.l, h.failover("db", "mail", "web")).AwaitEnd()
		wantResult(t, result, "mail", "its result is not known")
		wantResult(t, result, "web", "web is running on host-b")
		if took := time.Since(began); took > 3*time.Minute {
			t.Errorf("the operation has ended after %v", took)
		}
	})
}

func TestTheSurvivorStartsTheGuestsOfTheLostHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosts(overview.ServiceDown, "db", "web")
		left, err := power.Survive(t.Context(), h.l, h.l.Status, "host-b", "host-a")
		if len(left) > 0 || err != nil || h.count("db is on host-b") != 1 || h.count("web is on host-b") != 1 {
			t.Errorf("got %v and %v", left, err)
		}
		time.Sleep(time.Minute) // The fake's timers must end.
	})
}

// refuser refuses every failover.
type refuser struct{ power.Leader }

func (refuser) StartFailover(_ context.Context, r wire.FailoverRequest) (wire.FailoverView, error) {
	return wire.FailoverView{}, wire.FailoverView{UnsafeReason: "its replica is outdated"}.Refusal(r.Pair, r)
}

func TestARefusedGuestOfSeveralGetsOnlyTheReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosts(overview.ServiceDown, "db", "web")
		goal := h.failover("web", "db")
		r := operation.Local(h.l.Status, operation.Running, ft.AuditInfo{}, operation.Discard)
		effect, err := goal.Plan(t.Context(), refuser{h.l}, &r.State)
		if err != nil {
			t.Fatal(err)
		}
		if err := effect.Steps[0].Do(t.Context(), r); err != nil {
			t.Fatal(err)
		}
		if got, want := goal.Result.All[0].SkipReason, "its replica is outdated"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
