package shutdown_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/operationtest"
	"ftagent/internal/operation/shutdown"
	"ftagent/internal/planner"
)

// cluster returns a cluster in which host-a shuts down with web and db.
func cluster() (*operationtest.Leader, operation.Goal) {
	l := operationtest.NewLeader(operationtest.Protected("web", "host-a", "host-b"), operationtest.Protected("db", "host-a", "host-c"))
	l.Hosts[0].ShutsDown = true
	l.Report()
	s, _ := l.Status(context.Background())
	return l, &shutdown.Leave{Scope: operation.ScopeOfPairs(s, s.Pairs...), Host: "host-a", Within: 10 * time.Minute}
}

func hasLeft(l *operationtest.Leader) bool {
	return !slices.ContainsFunc(l.Guests, func(g *operationtest.Guest) bool { return g.Host == "host-a" })
}

// change changes a cluster in which an operation may be running.
func change(l *operationtest.Leader, do func()) {
	l.Lock()
	defer l.Unlock()
	do()
	l.Report()
}

func TestAShutdownReportsWhereItsGuestsAre(t *testing.T) {
	operationtest.Disturb(t, operationtest.Case{
		Setup: cluster, IsReached: hasLeft,
		Check: func(t *testing.T, l *operationtest.Leader, result wire.OperationStatus) {
			for _, g := range l.Guests {
				if text := operationtest.ResultFor(result, g.Name); !strings.HasSuffix(text, " on "+string(g.Host)) {
					t.Errorf("%s is on %s, but the result says %q", g.Name, g.Host, text)
				}
				if l.Count(g.Name+" begins to move to host-a") > 0 {
					t.Errorf("%s was moved back", g.Name)
				}
			}
		},
	})
}

func TestAGuestThatCannotMoveHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, goal := cluster()
		change(l, func() { l.Hosts[1].Cordoned = true })
		result := operationtest.Submit(t, l, goal).AwaitEnd()
		const want = "web will shut down with host-a: host-b accepts no guests"
		if result.Error == nil || !strings.HasPrefix(result.Error.Text, want) || l.Guest("db").Host != "host-c" {
			t.Errorf("%s after %v", operation.JSON(result), l.Changes)
		}
	})
}

func TestAGuestThatIsWaitedForMovesAfterTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, goal := cluster()
		l.Describe = func(s *overview.Status) {
			s.Pairs[0].Protection.State, s.Guests[0].Sync = ft.ProtectionSeeding, &overview.GuestSync{LeftS: 60}
		}
		l.Report()
		o := operationtest.Submit(t, l, goal)
		time.Sleep(5 * time.Minute)
		change(l, func() {
			if l.Describe = nil; l.Guest("db").Host != "host-c" {
				t.Error("db has waited for web")
			}
		})
		if result := o.AwaitEnd(); result.State != wire.OperationDone || !hasLeft(l) {
			t.Errorf("%s after %v", operation.JSON(result), l.Changes)
		}
	})
}

func TestNoFurtherGuestMoves(t *testing.T) {
	for name, disturb := range map[string]func(*operationtest.Leader, *operationtest.Operation){
		"once a second host shuts down": func(l *operationtest.Leader, _ *operationtest.Operation) {
			change(l, func() { l.Hosts[3].ShutsDown = true })
		},
		"if a new leader finds the host booted again": func(l *operationtest.Leader, o *operationtest.Operation) {
			change(l, func() { l.Hosts[0].ShutsDown = false })
			o.ChangeLeader()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, goal := cluster()
			o := operationtest.Submit(t, l, goal)
			time.Sleep(time.Second)
			disturb(l, o)
			result := o.AwaitEnd()
			saysThatDBStays := strings.HasPrefix(operationtest.ResultFor(result, "db"), "db stays on host-a: ")
			if l.Guest("web").Host != "host-b" || result.State != wire.OperationFailed || !saysThatDBStays {
				t.Errorf("%s: %s after %v", name, operation.JSON(result), l.Changes)
			}
		})
	}
}

func TestAnOldShutdownStillProtectsAGuestOnSharedStorageAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, goal := cluster()
		o := operationtest.Submit(t, l, goal)
		o.AwaitEnd()
		change(l, func() {
			operationtest.WithProtections(l)
			l.Guest("web").IsProtected, l.Guest("web").Replicas = false, nil
			l.Guest("db").Host, l.Guest("db").Replicas = "host-a", []ft.HostID{"host-c"}
		})
		time.Sleep(time.Minute + time.Millisecond)
		o.ID = operation.NewID()
		saved := operation.Saved{Shared: &operation.SharedSwitch{Protection: wire.ProtectRequest{Guest: "web", Kind: ft.MechanismMirror}}}
		task := ledger.Task{
			ID: o.ID, Action: goal.Action(), Goal: operation.JSON(goal), Claims: goal.Claimed().Claims(), State: operation.JSON(saved),
			AuditInfo: ft.AuditInfo{At: time.Now().Add(-time.Hour)},
		}
		if err := l.StoreTasks(t.Context(), task); err != nil {
			t.Fatal(err)
		}
		o.ChangeLeader()
		if result := o.AwaitEnd(); !l.Guest("web").IsProtected || l.Guest("db").Host != "host-a" {
			t.Errorf("%s after %v", operation.JSON(result), l.Changes)
		}
	})
}

func TestAShutdownTakesOverASwitchover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, goal := cluster()
		s, _ := l.Status(t.Context())
		routes := []planner.Route{{Pair: "web", Guest: "web", From: "host-a", To: "host-b"}}
		planned := operationtest.Submit(t, l, move.SwitchAlong(s, routes))
		time.Sleep(time.Second)
		result := operationtest.Submit(t, l, goal).AwaitEnd()
		if result.State != wire.OperationDone || !hasLeft(l) || planned.Status().State != wire.OperationCancelled {
			t.Errorf("%s and %s after %v", operation.JSON(result), operation.JSON(planned.Status()), l.Changes)
		}
	})
}

// unknownAction is the error of a leader that does not know the action.
var unknownAction = &ft.Fault{Code: ft.FaultRefused, Text: `the leader's ftagent does not know the action "shutdown"`, Hint: "upgrade ftagent on all hosts"}

// agent is the agent of host-a. Its leader runs no operation.
type agent struct {
	operation.Cluster
	// refusals has the responses to the first submissions. A later one is accepted, and inherited by a leader that does not know it.
	refusals    []error
	submissions int
}

func (*agent) PrepareShutdown(context.Context) error { return nil }

func (a *agent) Submit(_ context.Context, r wire.Submission) (wire.OperationStatus, error) {
	if a.submissions++; a.submissions <= len(a.refusals) {
		return wire.OperationStatus{}, a.refusals[a.submissions-1]
	}
	return wire.OperationStatus{ID: r.ID}, nil
}

// WatchOperation ends the operation in the middle of its first switchover.
func (a *agent) WatchOperation(ctx context.Context, _ wire.OperationWatch) (wire.OperationUpdate, error) {
	_, err := a.StartFailover(ctx, wire.FailoverRequest{Pair: "web", Switch: true})
	return wire.OperationUpdate{Remarks: []wire.Remark{{Kind: wire.RemarkEnd, Failure: operation.FailureOf(unknownAction)}}}, err
}

func TestTheHostMovesItsGuestsItselfIfNoOperationCan(t *testing.T) {
	election := &ft.Fault{Code: ft.FaultUnavailable, NotApplied: true, Text: "there is no leader"}
	round := &ft.Maintenance{Phase: ft.MaintenanceWorking, Batches: [][]ft.HostID{{"host-a"}}}
	for _, tt := range []struct {
		name            string
		refusals        []error
		round           *ft.Maintenance
		wantSubmissions int
	}{
		{name: "an old leader refuses the action", refusals: []error{unknownAction}, wantSubmissions: 1},
		{name: "an old leader is being elected", refusals: []error{election, unknownAction}, wantSubmissions: 2},
		{name: "an old leader inherits the task", wantSubmissions: 1},
		{name: "a round of maintenance reboots the host", round: round},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, _ := cluster()
			l.Describe = func(s *overview.Status) { s.Controls = &ft.Controls{Maintenance: tt.round} }
			l.Report()
			a, settings := &agent{Cluster: l, refusals: tt.refusals}, config.Default()
			settings.Host.Name = "host-a"
			var log strings.Builder
			err := shutdown.Prepare(t.Context(), a, settings, &log)
			if want := "web is running on host-b\ndb is running on host-c\n"; err != nil || log.String() != want || a.submissions != tt.wantSubmissions {
				t.Errorf("%s: got %v and %q after %d submissions and %v", tt.name, err, log.String(), a.submissions, l.Changes)
			}
			time.Sleep(operationtest.ReportDelay)
		})
	}
}
