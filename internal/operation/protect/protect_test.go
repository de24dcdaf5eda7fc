package protect_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/client"
	"ftagent/internal/operation/operationtest"
	"ftagent/internal/operation/protect"
)

func ordinary(name string) *operationtest.Guest {
	return &operationtest.Guest{Name: name, Host: "host-a", State: overview.ServiceRunning}
}

func newLeader(guests ...*operationtest.Guest) (*operationtest.Leader, *operationtest.Protections, operation.Scope) {
	l := operationtest.NewLeader(guests...)
	var scope operation.Scope
	for _, g := range guests {
		scope.Guests = append(scope.Guests, g.Ref())
	}
	return l, operationtest.WithProtections(l), scope
}

func allHave(count int) func(*operationtest.Leader) bool {
	return func(l *operationtest.Leader) bool {
		return !slices.ContainsFunc(l.Guests, func(g *operationtest.Guest) bool { return len(g.Replicas) != count })
	}
}

// checkReplicas checks what must hold for each guest after an operation that adds replicas, however it was disturbed.
func checkReplicas(t *testing.T, l *operationtest.Leader, result wire.OperationStatus) {
	counts := l.Cluster.(*operationtest.Protections).Counts
	for _, g := range l.Guests {
		has, text := len(g.Replicas), operationtest.ResultFor(result, g.Name)
		if g.IsProtected && has == 0 {
			t.Errorf("%s is left with a protection that has no replica", g.Name)
		}
		if wanted, isSet := counts[g.Name]; isSet && wanted != has {
			t.Errorf("%s has %d replicas, but the leader is to give it %d", g.Name, has, wanted)
		}
		saysNone := strings.Contains(text, "no replica") || strings.Contains(text, "not protected")
		namesCount := has < 2 || strings.Contains(text, fmt.Sprint(has, " replicas"))
		if text == "" || saysNone != (has == 0) || !namesCount {
			t.Errorf("%s has %d replicas, and the result is %q", g.Name, has, text)
		}
	}
}

func TestProtectingTwoGuests(t *testing.T) {
	operationtest.Disturb(t, operationtest.Case{
		Setup: func() (*operationtest.Leader, operation.Goal) {
			l, _, scope := newLeader(ordinary("web"), ordinary("db"))
			return l, &protect.Protect{Scope: scope, Repairs: true}
		},
		IsReached: allHave(1),
		Check:     checkReplicas,
	})
}

func TestProtectingAGuestWithTwoReplicas(t *testing.T) {
	operationtest.Disturb(t, operationtest.Case{
		Setup: func() (*operationtest.Leader, operation.Goal) {
			l, _, scope := newLeader(ordinary("web"))
			return l, &protect.Protect{Scope: scope, Spec: ft.ReplicaSpec{Count: 2}, Repairs: true}
		},
		IsReached: allHave(2),
		Check:     checkReplicas,
	})
}

func raiseToThree() (*operationtest.Leader, operation.Goal) {
	l, _, scope := newLeader(operationtest.Protected("web", "host-a", "host-b"))
	return l, &protect.Protect{Scope: scope, Spec: ft.ReplicaSpec{Count: 3}, Repairs: true}
}

func TestRaisingTheNumberOfReplicas(t *testing.T) {
	operationtest.Disturb(t, operationtest.Case{Setup: raiseToThree, IsReached: allHave(3), Check: checkReplicas})
}

// The published API compares the goal with the earlier request, which the operation's own request replaces.
func TestRaisingTheNumberWithoutRepairs(t *testing.T) {
	operationtest.Disturb(t, operationtest.Case{
		Setup: func() (*operationtest.Leader, operation.Goal) {
			l, _, scope := newLeader(operationtest.Protected("web", "host-a", "host-b"))
			return l, &protect.Protect{Scope: scope, Spec: ft.ReplicaSpec{Count: 2}}
		},
		IsReached: allHave(2),
		Check:     checkReplicas,
	})
}

func TestMovingAReplica(t *testing.T) {
	operationtest.Disturb(t, operationtest.Case{
		Setup: func() (*operationtest.Leader, operation.Goal) {
			l, _, scope := newLeader(operationtest.Protected("web", "host-a", "host-b"))
			return l, &protect.Protect{Scope: scope, Spec: ft.ReplicaSpec{Host: "host-c"}, Move: true, Repairs: true}
		},
		IsReached: func(l *operationtest.Leader) bool { return l.Guest("web").Replicas[0] == "host-c" },
		Check: func(t *testing.T, l *operationtest.Leader, result wire.OperationStatus) {
			if text := operationtest.ResultFor(result, "web"); !strings.Contains(text, string(l.Guest("web").Replicas[0])) {
				t.Errorf("the result is %q", text)
			}
		},
	})
}

func protectAll() (*operationtest.Leader, operation.Goal) {
	l, _, scope := newLeader(ordinary("web"), ordinary("db"), ordinary("mail"))
	goal := &protect.Many{Scope: scope, Survey: wire.ProtectAll{Limits: ft.Limits{Cluster: 2, HostOut: 2, HostIn: 2}}}
	for _, g := range l.Guests {
		goal.Survey.Guests = append(goal.Survey.Guests, wire.Protectable{Guest: g.Name, Host: g.Host, Kind: ft.MechanismMirror})
		goal.Requests = append(goal.Requests, wire.ProtectRequest{Guest: g.Name})
	}
	return l, goal
}

func TestProtectingAllGuests(t *testing.T) {
	operationtest.Disturb(t, operationtest.Case{Setup: protectAll, IsReached: allHave(1), Check: checkReplicas})
}

// The event about the end of an operation has its result only if that is one line.
func TestAnOperationOnSeveralGuestsEndsWithItsSummary(t *testing.T) {
	for want, setup := range map[string]func() (*operationtest.Leader, operation.Goal){
		"3 of 3 guests protected": protectAll,
		"2 of 2 guests no longer protected": func() (*operationtest.Leader, operation.Goal) {
			l, _, scope := newLeader(operationtest.Protected("web", "host-a", "host-b"), operationtest.Protected("db", "host-a", "host-b"))
			return l, &protect.Unprotect{Scope: scope, Several: true}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, goal := setup()
			result := operationtest.Submit(t, l, goal).AwaitEnd()
			if !slices.Equal(result.Done, []string{want}) || len(result.Results) != len(l.Guests) {
				t.Errorf("got %s, want %q", operation.JSON(result), want)
			}
		})
	}
}

func TestUnprotecting(t *testing.T) {
	for _, names := range [][]string{{"web"}, {"web", "db"}} {
		t.Run(strings.Join(names, " and "), func(t *testing.T) {
			operationtest.Disturb(t, operationtest.Case{
				Setup: func() (*operationtest.Leader, operation.Goal) {
					var guests []*operationtest.Guest
					for _, name := range names {
						guests = append(guests, operationtest.Protected(name, "host-a", "host-b"))
					}
					l, protections, scope := newLeader(guests...)
					protections.Unfinished = 2
					return l, &protect.Unprotect{Scope: scope, Several: len(names) > 1}
				},
				IsReached: allHave(0),
				Check: func(t *testing.T, l *operationtest.Leader, result wire.OperationStatus) {
					for _, g := range l.Guests {
						want := map[bool]string{true: "is still protected", false: "is no longer protected"}[g.IsProtected]
						if text := operationtest.ResultFor(result, g.Name); !strings.Contains(text, want) || l.Count(g.Name+" is unprotected") > 1 {
							t.Errorf("the result is %q, want %q", text, want)
						}
					}
				},
			})
		})
	}
}

func TestACopyThatFinishesAfterACancellationStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, goal := raiseToThree()
		o := operationtest.Submit(t, l, goal)
		time.Sleep(operationtest.WorkTime / 2)
		if err := o.Cancel(wire.OperationCancel{}); err != nil {
			t.Fatal(err)
		}
		result := o.AwaitEnd()
		time.Sleep(time.Minute)
		l.Lock()
		defer l.Unlock()
		const want = "web has 2 replicas, on host-b, host-c"
		if got := l.Guest("web").Replicas; len(got) != 2 || !strings.Contains(result.Error.Text, want) {
			t.Errorf("web has replicas on %v, and the result is %q, want %q", got, result.Error.Text, want)
		}
	})
}

func TestAProtectionEndsOnlyAfterTheStatusShowsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _, scope := newLeader(ordinary("web"))
		l.Lock()
		l.Guest("web").IsProtected = true
		l.Change("web is a primary")
		l.Unlock()
		if result := operationtest.Submit(t, l, &protect.Unprotect{Scope: scope}).AwaitEnd(); result.State != wire.OperationDone || l.Count("web is unprotected") != 1 {
			t.Errorf("the result is %s after %v", operation.JSON(result), l.Changes)
		}
	})
}

// The leader's handler plans a replica among all guests, so each call is expensive in a large cluster.
func TestANewGuestCostsTheLeaderOneDryRunAndOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, protections, scope := newLeader(ordinary("web"))
		result := operationtest.Submit(t, l, &protect.Protect{Scope: scope, Repairs: true}).AwaitEnd()
		if result.State != wire.OperationDone || protections.Handled != 2 {
			t.Errorf("the operation is %s after %d calls of Protect", result.State, protections.Handled)
		}
	})
}

// The goal names no pair if another request has protected the guest since the preview.
func TestAnAbortAfterAChangeOfLeaderEndsOnlyItsOwnProtection(t *testing.T) {
	for _, wasProtected := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			web := ordinary("web")
			scope := operation.Scope{Guests: []operation.Guest{web.Ref()}}
			web.IsProtected = wasProtected
			l, _, _ := newLeader(web)
			o := operationtest.Submit(t, l, &protect.Protect{Scope: scope, Repairs: true})
			time.Sleep(operationtest.WorkTime / 2)
			o.ChangeLeader()
			if err := o.Cancel(wire.OperationCancel{Abort: true}); err != nil {
				t.Fatal(err)
			}
			o.AwaitEnd()
			l.Lock()
			defer l.Unlock()
			if web.IsProtected != wasProtected {
				t.Errorf("web was protected: %t, and is protected: %t", wasProtected, web.IsProtected)
			}
		})
	}
}

func TestUnprotectingSeveralGuestsSparesAGuestThatHasTakenAName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _, scope := newLeader(operationtest.Protected("web", "host-a", "host-b"))
		scope.Guests[0].UUID = "deleted"
		status, _ := l.Status(t.Context())
		goal := &protect.Unprotect{Scope: scope, Several: true}
		effect, err := goal.Plan(t.Context(), l, &operation.State{Phase: operation.Admitting, Status: status})
		if err != nil || len(effect.Steps) > 0 {
			t.Errorf("got the harms %q and the error %v, want no step", effect.Harms(), err)
		}
	})
}

// The previous release stores no harms in its tasks.
func TestATaskWithoutRecordedHarmsIsCompleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		on := func(name string) *operationtest.Guest { return operationtest.Protected(name, "host-a", "host-b") }
		l, _, scope := newLeader(on("web"), on("db"), on("mail"))
		o := operationtest.Submit(t, l, &protect.Unprotect{Scope: scope, Several: true})
		synctest.Wait()
		l.StoreTasks(t.Context(), ledger.Task{ID: o.ID, State: "{}"})
		o.ChangeLeader()
		if result := o.AwaitEnd(); result.State != wire.OperationDone || l.IsProtected("mail") {
			t.Errorf("got %s", operation.JSON(result))
		}
	})
}

// setReplicas protects a guest with some replicas, as another operator would.
func setReplicas(l *operationtest.Leader, g *operationtest.Guest, count int) {
	l.Lock()
	defer l.Unlock()
	g.IsProtected, g.Replicas = count > 0, []ft.HostID{"host-b", "host-c", "host-d"}[:count]
	l.Report()
}

func TestOnlyTheConfirmedReplicasAreDeleted(t *testing.T) {
	goals := map[string]func(operation.Scope) operation.Goal{
		"one": func(scope operation.Scope) operation.Goal {
			return &protect.Protect{Scope: scope, Spec: ft.ReplicaSpec{Count: 1}, Repairs: true}
		},
		"all": func(scope operation.Scope) operation.Goal {
			survey := wire.ProtectAll{Guests: []wire.Protectable{{Guest: "web"}}}
			return &protect.Many{Scope: scope, Survey: survey, Requests: []wire.ProtectRequest{{Guest: "web"}}, Replicas: 1}
		},
	}
	tests := []struct {
		shown, later, want int
		wantCause          ft.Cause
	}{
		{shown: 0, later: 3, want: 3, wantCause: ft.CauseChanged},
		{shown: 2, later: 3, want: 3, wantCause: ft.CauseChanged},
		{shown: 0, later: 1, want: 1},
		{shown: 3, later: 2, want: 1},
	}
	for name, goalFor := range goals {
		for _, tt := range tests {
			t.Run(fmt.Sprintf("%s with %d and then %d replicas", name, tt.shown, tt.later), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					web := ordinary("web")
					l, _, _ := newLeader(web)
					setReplicas(l, web, tt.shown)
					l.NewEngine(l)
					defer l.StartEngine()()
					c := client.Client{Cluster: l, Timeout: time.Minute, NoteChange: func() {}, Show: func(context.Context, wire.Remark) error { return nil }}
					ctx := api.As(t.Context(), "ann", wire.AccessAdmin)
					goal := goalFor(operation.Scope{Guests: []operation.Guest{web.Ref()}})
					checked, err := c.Check(ctx, goal)
					if err != nil {
						t.Fatal(err)
					}
					setReplicas(l, web, tt.later)
					err = c.Do(ctx, goal, checked)
					time.Sleep(time.Minute)
					l.Lock()
					defer l.Unlock()
					if len(web.Replicas) != tt.want || ft.CauseOf(err) != tt.wantCause || err != nil && tt.wantCause == "" {
						t.Errorf("web has replicas on %v, and the error is %v; want %d replicas and the cause %q", web.Replicas, err, tt.want, tt.wantCause)
					}
				})
			})
		}
	}
}

func TestAGuestIsProtectedDuringTheMoveOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _, scope := newLeader(ordinary("web"), operationtest.Protected("db", "host-a", "host-b"))
		l.Lock()
		l.Execute(l.Store(ft.Move{Pair: "db", From: "host-b", To: "host-c"}))
		l.Unlock()
		scope.Guests = scope.Guests[:1]
		result := operationtest.Submit(t, l, &protect.Protect{Scope: scope, Repairs: true}).AwaitEnd()
		l.Lock()
		defer l.Unlock()
		if result.State != wire.OperationDone || len(l.Guest("web").Replicas) != 1 {
			t.Errorf("the result is %s after %v", operation.JSON(result), l.Changes)
		}
	})
}

func TestCtrlCNamesThePlanThatContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _, scope := newLeader(ordinary("web"))
		o := operationtest.Submit(t, l, &protect.Protect{Scope: scope, Repairs: true})
		time.Sleep(operationtest.WorkTime / 2)
		if err := o.Cancel(wire.OperationCancel{Interrupt: true}); err != nil {
			t.Fatal(err)
		}
		o.AwaitEnd()
		update, err := l.WatchOperation(t.Context(), wire.OperationWatch{ID: o.ID})
		i := slices.IndexFunc(update.Remarks, func(r wire.Remark) bool { return r.Failure != nil })
		if i < 0 || update.Remarks[i].Failure.Fault.Text != "stopped watching; plan p-1 continues" {
			t.Errorf("got %s (%v)", operation.JSON(update.Remarks), err)
		}
	})
}
