package drain_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/drain"
	"ftagent/internal/operation/goals"
	"ftagent/internal/operation/operationtest"
)

// drainOfB returns a cluster in which web and db run on host-b, and mail has its replica there.
func drainOfB(t *testing.T, primaries bool, others ...*operationtest.Guest) (*operationtest.Drains, *drain.Hosts, *operation.Run) {
	d := operationtest.NewDrains(append(others,
		operationtest.Protected("web", "host-b", "host-a"), operationtest.Protected("db", "host-b", "host-c"), operationtest.Protected("mail", "host-a", "host-b"))...)
	goal := &drain.Hosts{Scope: operation.Scope{Hosts: []ft.HostID{"host-b"}}, Target: "host-b"}
	r := operation.Local(d.Status, operation.Previewing, ft.AuditInfo{}, operation.Discard)
	err := r.Refresh(t.Context())
	if primaries {
		err = goal.ClaimGuests(t.Context(), d, &r.State)
	}
	if err != nil {
		t.Fatal(err)
	}
	return d, goal, r
}

func TestADrainReportsWhatHasLeft(t *testing.T) {
	for name, primaries := range map[string]bool{"replicas": false, "guests": true} {
		t.Run(name, func(t *testing.T) {
			operationtest.Disturb(t, operationtest.Case{
				Setup: func() (*operationtest.Leader, operation.Goal) {
					d, goal, _ := drainOfB(t, primaries)
					return d.Fake, goal
				},
				IsReached: func(l *operationtest.Leader) bool {
					return l.IsClosed("host-b") && !slices.ContainsFunc(l.Guests, func(g *operationtest.Guest) bool {
						return primaries && g.Host == "host-b" || slices.Contains(g.Replicas, "host-b")
					})
				},
				Check: func(t *testing.T, l *operationtest.Leader, result wire.OperationStatus) {
					for _, name := range []string{"web", "db"} {
						g := l.Guest(name)
						if text := operationtest.ResultFor(result, name); primaries && !strings.Contains(text, " on "+string(g.Host)) {
							t.Errorf("%s is on %s, but the result says %q", name, g.Host, text)
						}
						if l.Count(name+" begins to move to host-b") > 0 {
							t.Errorf("%s was moved back", name)
						}
					}
					if saysReopened := slices.Contains(result.Done, "undrain host-b"); saysReopened == l.IsClosed("host-b") {
						t.Errorf("host-b is closed: %t, but the result is %q", l.IsClosed("host-b"), result.Done)
					}
				},
			})
		})
	}
}

func TestADrainTakesAnyReplicaThatItsGuestHasGotMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, goal, _ := drainOfB(t, true)
		o := operationtest.Submit(t, d.Fake, goal)
		time.Sleep(time.Second)
		d.Lock()
		d.Guest("db").Replicas = []ft.HostID{"host-d"}
		d.Change("the leader has moved the replica of db")
		d.Unlock()
		if result := o.AwaitEnd(); result.State != wire.OperationDone || d.Guest("db").Host != "host-d" {
			t.Errorf("%s after %v", operation.JSON(result), d.Changes)
		}
	})
}

func TestACancelledDrainLeavesAHostClosedThatWasClosedBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, goal, _ := drainOfB(t, true)
		d.Hosts[1].Draining = true
		d.Report()
		o := operationtest.Submit(t, d.Fake, goal)
		time.Sleep(time.Second)
		if err := o.Cancel(wire.OperationCancel{}); err != nil {
			t.Fatal(err)
		}
		if result := o.AwaitEnd(); !d.IsClosed("host-b") || !slices.Contains(result.Done, drain.StaysClosed("host-b")) {
			t.Errorf("%s after %v", operation.JSON(result), d.Changes)
		}
	})
}

func TestADryRunFailsForAGuestThatWouldStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, goal, r := drainOfB(t, true, &operationtest.Guest{Name: "old", Host: "host-b", State: overview.ServiceRunning})
		r.IsDryRun, r.IsUnwatched = true, true
		if _, err := r.Plan(t.Context(), goals.Planner(goal, d)); err == nil || !strings.Contains(err.Error(), "1 guest would remain (old on host-b)") {
			t.Errorf("the dry run returns %v", err)
		}
		result := operationtest.Submit(t, d.Fake, goal).AwaitEnd()
		if result.Error == nil || !strings.Contains(result.Error.Text, "1 guest remains (old on host-b)") || d.Guest("web").Host == "host-b" {
			t.Errorf("%s after %v", operation.JSON(result), d.Changes)
		}
	})
}

// changing is a leader that refuses some plans, because the cluster has changed since they were made.
type changing struct {
	*operationtest.Drains
	stalePlans int
}

func (l *changing) Apply(ctx context.Context, id string, r wire.ApplyRequest) error {
	if l.stalePlans == 0 {
		return l.Drains.Apply(ctx, id, r)
	}
	l.stalePlans--
	return &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseStalePlan, Text: "the plan is stale"}
}

func TestADrainReplacesAStalePlanTwice(t *testing.T) {
	for stalePlans, isPostponed := range map[int]bool{2: false, 3: true} {
		synctest.Test(t, func(t *testing.T) {
			d, goal, _ := drainOfB(t, false)
			r := operation.Local(d.Status, operation.Running, ft.AuditInfo{}, operation.Discard)
			err := r.Complete(t.Context(), goals.Planner(goal, &changing{d, stalePlans}))
			time.Sleep(time.Minute)
			if exit.Is(err, exit.Refused) != isPostponed || slices.Contains(d.Guest("mail").Replicas, "host-b") != isPostponed {
				t.Errorf("with %d stale plans: got %v after %v", stalePlans, err, d.Changes)
			}
		})
	}
}

func TestADrainSaysWhyAnotherPlanIsRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, goal, _ := drainOfB(t, true, operationtest.Protected("shop", "host-a"))
		d.Lock()
		d.Guest("web").Host, d.Guest("db").Host = "host-d", "host-d"
		d.Execute(d.Store(ft.Move{Pair: "shop", To: "host-d", Auto: true}))
		d.Report()
		d.Unlock()
		var said []string
		r := operation.Local(d.Status, operation.Running, ft.AuditInfo{}, operation.Lines(func(line string) { said = append(said, line) }))
		err := r.Complete(t.Context(), goals.Planner(goal, d))
		time.Sleep(time.Minute)
		if !slices.Contains(said, "waiting for plan p-2, in which the leader is restoring protection; run ftctl cancel to stop it") {
			t.Errorf("got %v after %q", err, said)
		}
	})
}
