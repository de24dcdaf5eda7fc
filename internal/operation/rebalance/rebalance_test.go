package rebalance_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/operationtest"
	"ftagent/internal/operation/rebalance"
	"ftagent/internal/operation/shutdown"
	"ftagent/internal/planner"
)

// onePlan answers the requests about a stored plan.
type onePlan struct {
	operation.Cluster
	leader *operationtest.Leader
	plan   ft.Plan
}

func (c onePlan) Plan(context.Context, string) (ft.Plan, error) { return c.plan, nil }

func (c onePlan) Operate(_ context.Context, o wire.Operation) (wire.OperationResponse, error) {
	c.leader.Lock()
	defer c.leader.Unlock()
	c.leader.CancelPlan(o.Abort)
	return wire.OperationResponse{}, nil
}

// cluster returns a cluster with a stored plan that moves the replicas of web and db from host-b to host-c.
func cluster() (*operationtest.Leader, ft.Plan) {
	l := operationtest.NewLeader(operationtest.Protected("web", "host-a", "host-b"), operationtest.Protected("db", "host-a", "host-b"))
	plan := l.Store(ft.Move{Pair: "web", From: "host-b", To: "host-c"}, ft.Move{Pair: "db", From: "host-b", To: "host-c"})
	l.Cluster = onePlan{leader: l, plan: plan}
	return l, plan
}

func statusOf(l *operationtest.Leader) overview.Status {
	s, _ := l.Status(context.Background())
	return s
}

func hasMoved(g *operationtest.Guest) bool { return !slices.Contains(g.Replicas, "host-b") }

func toHost(guest string, to ft.HostID) []planner.Route {
	return []planner.Route{{Pair: guest, Guest: guest, From: "host-a", To: to}}
}

func TestARebalanceReportsWhatWasMoved(t *testing.T) {
	for name, routes := range map[string][]planner.Route{"a plan": nil, "a plan and a switchover": toHost("web", "host-c")} {
		t.Run(name, func(t *testing.T) {
			operationtest.Disturb(t, operationtest.Case{
				Setup: func() (*operationtest.Leader, operation.Goal) {
					l, plan := cluster()
					return l, rebalance.New(statusOf(l), plan, routes)
				},
				IsReached: func(l *operationtest.Leader) bool {
					return hasMoved(l.Guest("db")) && (routes == nil || l.Guest("web").Host == "host-c")
				},
				Check: func(t *testing.T, l *operationtest.Leader, result wire.OperationStatus) {
					if text := operationtest.ResultFor(result, "db"); text == "" || strings.HasSuffix(text, "is done") != hasMoved(l.Guest("db")) {
						t.Errorf("db has a replica on %v, but the result says %q", l.Guest("db").Replicas, text)
					}
					if text := operationtest.ResultFor(result, "web"); routes != nil && !strings.Contains(text, " on "+string(l.Guest("web").Host)) {
						t.Errorf("web is on %s, but the result says %q", l.Guest("web").Host, text)
					}
					if times := l.Count("plan p-1 is applied"); times != 1 {
						t.Errorf("the plan was applied %d times", times)
					}
				},
			})
		})
	}
}

func TestAnEarlierRunOfThePlanIsNotTakenForTheGoals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, plan := cluster()
		l.Execute(plan)
		l.CancelPlan(true)
		result := operationtest.Submit(t, l, rebalance.New(statusOf(l), plan, nil)).AwaitEnd()
		if result.State != wire.OperationDone || !hasMoved(l.Guest("db")) {
			t.Errorf("%s after %v", operation.JSON(result), l.Changes)
		}
	})
}

func TestARebalanceWaitsOnlyForAPlanThatRestoresProtection(t *testing.T) {
	for _, isRepair := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l, plan := cluster()
			l.Execute(l.Store(ft.Move{Pair: "web", To: "host-d", Auto: isRepair}))
			o, err := operationtest.TrySubmit(t, l, rebalance.New(statusOf(l), plan, nil))
			if isRefused := ft.CauseOf(err) == ft.CauseInPlan; isRefused == isRepair {
				t.Fatalf("during a repair (%t): %v", isRepair, err)
			}
			if isRepair && (o.AwaitEnd().State != wire.OperationDone || !hasMoved(l.Guest("db"))) {
				t.Errorf("%s after %v", operation.JSON(o.Status()), l.Changes)
			}
		})
	}
}

func TestARebalanceClaimsAGuestUntilItsMoveIsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, plan := cluster()
		operationtest.Submit(t, l, rebalance.New(statusOf(l), plan, nil))
		time.Sleep(operationtest.WorkTime + time.Second)
		web := operationtest.Submit(t, l, move.SwitchAlong(statusOf(l), toHost("web", "host-c")))
		db := operationtest.Submit(t, l, move.SwitchAlong(statusOf(l), toHost("db", "host-b")))
		synctest.Wait()
		if web.Status().State != wire.OperationRunning || db.Status().State != wire.OperationWaiting {
			t.Errorf("the switch of web is %s, and that of db is %s", web.Status().State, db.Status().State)
		}
	})
}

func TestAShutdownEndsThePlanThatHoldsItsGuests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, plan := cluster()
		s := statusOf(l)
		planned := operationtest.Submit(t, l, rebalance.New(s, plan, nil))
		time.Sleep(time.Second)
		leave := &shutdown.Leave{Scope: operation.ScopeOfPairs(s, *operation.PairOf(s, "db")), Host: "host-a", Within: 10 * time.Minute}
		result := operationtest.Submit(t, l, leave).AwaitEnd()
		if result.State != wire.OperationDone || l.Guest("db").Host != "host-b" || planned.Status().State != wire.OperationCancelled {
			t.Errorf("%s and %s after %v", operation.JSON(result), operation.JSON(planned.Status()), l.Changes)
		}
	})
}

func TestAPreviewNamesTheReplicasThatAreDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, plan := cluster()
		state := &operation.State{Phase: operation.Previewing, Status: statusOf(l)}
		e, err := rebalance.New(state.Status, plan, nil).Plan(t.Context(), l, state)
		const question = "Execute 2 moves, and delete the old replicas of web on host-b"
		harms := []string{"delete the replica of db on host-b", "delete the replica of web on host-b"}
		if err != nil || !strings.HasPrefix(e.Question, question) || !slices.Equal(e.Harms(), harms) || len(l.Changes) > 0 {
			t.Errorf("got %q, %q and %v after %v", e.Question, e.Harms(), err, l.Changes)
		}
	})
}

func TestACancelledPlanIsDisplayedOnce(t *testing.T) {
	type leader = *operationtest.Leader
	ofPlan := func(l leader, plan ft.Plan) operation.Goal { return rebalance.New(statusOf(l), plan, nil) }
	ofCopy := func(l leader, _ ft.Plan) operation.Goal {
		return move.SwitchAlong(statusOf(l), []planner.Route{{Pair: "web", Guest: "web", From: "host-a", To: "host-c", Leaves: "host-b"}})
	}
	for name, tt := range map[string]struct {
		goal       func(leader, ft.Plan) operation.Goal
		isReplaced bool
	}{
		"a cancelled rebalance": {goal: ofPlan},
		"a replaced rebalance":  {goal: ofPlan, isReplaced: true},
		"a replaced switch":     {goal: ofCopy, isReplaced: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, plan := cluster()
			s := statusOf(l)
			o := operationtest.Submit(t, l, tt.goal(l, plan))
			time.Sleep(time.Second)
			if tt.isReplaced {
				operationtest.Submit(t, l, &shutdown.Leave{Scope: operation.ScopeOfPairs(s, s.Pairs...), Host: "host-a", Within: time.Hour})
			} else if err := o.Cancel(wire.OperationCancel{}); err != nil {
				t.Fatal(err)
			}
			result := o.AwaitEnd()
			update, err := l.WatchOperation(t.Context(), wire.OperationWatch{ID: o.ID})
			displays := slices.DeleteFunc(update.Remarks, func(r wire.Remark) bool { return r.Kind != wire.RemarkProgress || r.View != nil })
			if err != nil || len(displays) != 1 || result.State != wire.OperationCancelled {
				t.Errorf("%s: got %d displays, %v and %s", name, len(displays), err, operation.JSON(result))
			}
		})
	}
}
