package move_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/goals"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/operationtest"
	"ftagent/internal/planner"
)

func switchAlong(routes ...planner.Route) func() (*operationtest.Leader, operation.Goal) {
	return func() (*operationtest.Leader, operation.Goal) {
		l := operationtest.NewLeader(operationtest.Protected("web", "host-a", "host-b"), operationtest.Protected("db", "host-a", "host-b"))
		s, _ := l.Status(context.Background())
		return l, move.SwitchAlong(s, routes)
	}
}

func TestASwitchReportsWhereItsGuestsAre(t *testing.T) {
	for name, routes := range map[string][]planner.Route{
		"to replicas": {{Pair: "web", Guest: "web", From: "host-a", To: "host-b"}, {Pair: "db", Guest: "db", From: "host-a", To: "host-b"}},
		"with a copy": {{Pair: "web", Guest: "web", From: "host-a", To: "host-c", Leaves: "host-b"}},
		"via a host":  {{Pair: "web", Guest: "web", From: "host-a", To: "host-c", Via: "host-b", Leaves: "host-a"}},
	} {
		t.Run(name, func(t *testing.T) {
			operationtest.Disturb(t, operationtest.Case{
				Setup: switchAlong(routes...),
				IsReached: func(l *operationtest.Leader) bool {
					return !slices.ContainsFunc(routes, func(r planner.Route) bool { return l.Guest(r.Pair).Host != r.To })
				},
				Check: func(t *testing.T, l *operationtest.Leader, result wire.OperationStatus) {
					for _, r := range routes {
						g := l.Guest(r.Pair)
						if text := operationtest.ResultFor(result, g.Name); !strings.Contains(text, " on "+string(g.Host)) {
							t.Errorf("%s is on %s, but the result says %q", g.Name, g.Host, text)
						}
						if len(g.Replicas) != 1 || l.Count(g.Name+" begins to move to "+string(r.To)) > 1 {
							t.Errorf("%s has replicas on %v, or was moved twice", g.Name, g.Replicas)
						}
					}
				},
			})
		})
	}
}

func TestASwitchDeletesNoReplicaThatWasNotConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, goal := switchAlong(planner.Route{Pair: "web", Guest: "web", From: "host-a", To: "host-c", Leaves: "host-b"})()
		l.Guest("web").Replicas = []ft.HostID{"host-d"}
		result := operationtest.Submit(t, l, goal).AwaitEnd()
		if result.Error == nil || !strings.Contains(result.Error.Text, "delete the replica of web on host-d") || len(l.Changes) > 0 {
			t.Errorf("%s after %v", operation.JSON(result), l.Changes)
		}
	})
}

func TestASwitchDoesNotSayThatAGuestStaysOnALostHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, goal := switchAlong(planner.Route{Pair: "web", Guest: "web", From: "host-a", To: "host-b"})()
		o := operationtest.Submit(t, l, goal)
		synctest.Wait()
		l.Lock()
		l.Hosts[0].State = ft.StateDead
		l.Report()
		l.Unlock()
		l.StopWork(t.Context(), wire.Operation{}, func(string) bool { return true })
		want := "the switchover of web to host-b has failed, because host-a is lost"
		if result := o.AwaitEnd(); result.Error == nil || result.Error.Text != want {
			t.Errorf("got %s", operation.JSON(result))
		}
	})
}

func TestANewLeaderDoesNotWaitForADeadHost(t *testing.T) {
	for dead, want := range []string{"web cannot be switched, because its host, host-a, is dead", "web cannot be moved, because host-b is dead"} {
		synctest.Test(t, func(t *testing.T) {
			l, goal := switchAlong(planner.Route{Pair: "web", Guest: "web", From: "host-a", To: "host-b"})()
			l.Execute(l.Store(ft.Move{Pair: "db", To: "host-d"})) // The switchover waits for this plan.
			o := operationtest.Submit(t, l, goal)
			synctest.Wait()
			l.Lock()
			l.Hosts[dead].State = ft.StateDead
			l.Report()
			l.Unlock()
			o.ChangeLeader()
			if result := o.Status(); result.Error == nil || result.Error.Text != want {
				t.Errorf("got %s, want %q", operation.JSON(result), want)
			}
		})
	}
}

// sharedPlan is a leader that adds a replica of db to each plan, and so cannot cancel it for web.
type sharedPlan struct{ *fake }

type fake = operationtest.Leader

func (l sharedPlan) Propose(context.Context, wire.PlanRequest) (ft.Plan, error) {
	l.Lock()
	defer l.Unlock()
	return l.Store(ft.Move{Pair: "web", From: "host-b", To: "host-c"}, ft.Move{Pair: "db", To: "host-d"}), nil
}

func TestAMoveSaysThatItsCopyCannotBeAborted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, goal := switchAlong(planner.Route{Pair: "web", Guest: "web", From: "host-a", To: "host-c", Leaves: "host-b"})()
		var said []string
		r := operation.NewRun(&aborted{Leader: l, at: time.Now().Add(time.Second)}, operation.Running, operation.Lines(func(line string) { said = append(said, line) }))
		err := r.Complete(t.Context(), goals.Planner(goal, sharedPlan{l}))
		if !errors.Is(err, operation.ErrStopped) || !slices.Equal(said, []string{"the copy of web is not aborted, because plan p-1 also works for other guests"}) {
			t.Errorf("got %v after %q", err, said)
		}
		if run, _ := l.Run(t.Context(), "p-1"); run.Run.Outcome != ft.RunRunning {
			t.Error("the operation has waited for the copy of db")
		}
		time.Sleep(time.Minute)
	})
}

// aborted is the executor of a task that is aborted at some time, and whose plan continues.
type aborted struct {
	*operationtest.Leader
	at time.Time
}

func (a *aborted) Task() (task ledger.Task) {
	if !time.Now().Before(a.at) {
		task.Cancel = &ledger.TaskCancel{Cause: ft.CauseCancelled, StopsWork: true, Abort: true}
	}
	return task
}

func (a *aborted) Read(ctx context.Context) (overview.Status, error)               { return a.Status(ctx) }
func (*aborted) Changed() <-chan struct{}                                          { return nil }
func (*aborted) Store(context.Context, ledger.Task) error                          { return nil }
func (*aborted) Enter(*operation.Step) bool                                        { return true }
func (*aborted) Yields(operation.Kind) bool                                        { return false }
func (*aborted) StopWork(context.Context, wire.Operation, func(string) bool) error { return nil }
func (*aborted) Reclaim(context.Context, operation.Scope) (*ledger.Task, error)    { return nil, nil }
