package failback_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/failback"
	"ftagent/internal/operation/goals"
	"ftagent/internal/operation/operationtest"
)

// awayFromB returns a cluster whose guests prefer host-b, and the goal of returning them.
func awayFromB() (*operationtest.Drains, *failback.Guests) {
	d := operationtest.NewDrains(operationtest.Protected("web", "host-a", "host-b"), operationtest.Protected("db", "host-c", "host-b"))
	d.Preferred = map[string]ft.HostID{"web": "host-b", "db": "host-b"}
	s, _ := d.Status(context.Background())
	draft, _ := failback.Draft(context.Background(), d, wire.FailbackRequest{All: true, Target: "host-b"})
	return d, failback.Of(s, draft)
}

func TestAFailbackReportsWhereEachGuestIs(t *testing.T) {
	operationtest.Disturb(t, operationtest.Case{
		Setup: func() (*operationtest.Leader, operation.Goal) {
			d, goal := awayFromB()
			return d.Fake, goal
		},
		IsReached: func(l *operationtest.Leader) bool {
			return l.Guest("web").Host == "host-b" && l.Guest("db").Host == "host-b"
		},
		Check: func(t *testing.T, l *operationtest.Leader, result wire.OperationStatus) {
			for _, g := range l.Guests {
				if text := operationtest.ResultFor(result, g.Name); !strings.Contains(text, " on "+string(g.Host)) {
					t.Errorf("%s is on %s, but the result says %q", g.Name, g.Host, text)
				}
			}
		},
	})
}

func TestTheResultOfAnEarlierFailbackDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, goal := awayFromB()
		d.Guest("web").Record.Failback = ft.Failback{State: ft.FailbackFailed, To: "host-b", Why: "it was too early"}
		d.Report()
		if result := operationtest.Submit(t, d.Fake, goal).AwaitEnd(); result.State != wire.OperationDone {
			t.Errorf("%s after %v", operation.JSON(result), d.Changes)
		}
	})
}

func TestAFailbackToAnotherHostMustBeConfirmedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, goal := awayFromB()
		d.Preferred["web"], d.Guest("web").Replicas = "host-d", []ft.HostID{"host-d"}
		if _, err := operationtest.TrySubmit(t, d.Fake, goal); ft.CauseOf(err) != ft.CauseChanged {
			t.Errorf("got %v, want it refused as changed", err)
		}
	})
}

// sharedDB is a leader that leaves the failback of db to the operation, as it does for a guest on shared storage.
type sharedDB struct {
	*operationtest.Drains
	afterRequest func()
}

func (l sharedDB) Failback(ctx context.Context, r wire.FailbackRequest) (wire.FailbackPlan, error) {
	r.Pairs = []string{"web"}
	plan, err := l.Drains.Failback(ctx, r)
	plan.Moves = append(plan.Moves, wire.FailbackMove{Pair: "db", Guest: "db", From: "host-c", To: "host-b", Shared: true})
	l.afterRequest()
	return plan, err
}

func TestTheResultHasAGuestOnSharedStorage(t *testing.T) {
	for isTaken, want := range map[bool]string{
		false: "db is running on host-b, after 4s",
		true:  "the failback of db to host-b was not completed; a newer request has changed it",
	} {
		synctest.Test(t, func(t *testing.T) {
			d, goal := awayFromB()
			db := d.Guest("db").Ref()
			r := operation.Local(d.Status, operation.Running, ft.AuditInfo{}, operation.Discard)
			l := sharedDB{d, func() {
				if isTaken {
					_ = r.Release(t.Context(), db) // A local run stores nothing, and cannot fail.
				}
			}}
			err := r.Complete(t.Context(), goals.Planner(goal, l))
			time.Sleep(time.Minute)
			result := goal.Result
			if (err != nil) != isTaken || r.Result(db).Text != want || (len(result.Staying) == 1) != isTaken || len(result.Moves)+len(result.Staying) != 2 {
				t.Errorf("got %v, %+v and %s, want %q", err, r.Result(db), operation.JSON(result), want)
			}
		})
	}
}
