package disk_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/disk"
	"ftagent/internal/operation/operationtest"
)

// discarder adds stale copies to the fake leader. Like the real leader, it deletes any copy that its status shows, and answers when the
// status no longer does.
type discarder struct {
	operation.Cluster
	l      *operationtest.Leader
	copies []overview.StaleCopy
}

func newDiscarder(guests ...string) (*discarder, *disk.Discard) {
	d := &discarder{l: operationtest.NewLeader()}
	for _, name := range guests {
		d.copies = append(d.copies, overview.StaleCopy{Name: name, UUID: name, Host: "host-c", Safe: true})
	}
	d.l.Cluster = d
	d.l.Describe = func(s *overview.Status) { s.StaleCopies = slices.Clone(d.copies) }
	d.l.Report()
	goal := disk.DiscardOf(slices.Clone(d.copies)...)
	goal.OnlySafe = len(guests) > 1
	return d, goal
}

func (d *discarder) Discard(ctx context.Context, r wire.DiscardRequest) (overview.StaleCopy, error) {
	isMeant := func(c overview.StaleCopy) bool { return c.UUID == r.UUID }
	if s, _ := d.l.Status(ctx); !slices.ContainsFunc(s.StaleCopies, isMeant) {
		return overview.StaleCopy{}, &ft.Fault{Code: ft.FaultInput, Text: "there is no such copy"}
	}
	if api.IsDryRun(ctx) {
		return overview.StaleCopy{}, nil
	}
	d.l.Lock()
	if slices.ContainsFunc(d.copies, isMeant) {
		d.copies = slices.DeleteFunc(d.copies, isMeant)
		d.l.Begin("the copy of %s is deleted", r.UUID)
	}
	d.l.Unlock()
	return overview.StaleCopy{}, clock.Sleep(ctx, time.Second)
}

func TestADisturbedDiscardSaysWhatWasDeleted(t *testing.T) {
	operationtest.Disturb(t, operationtest.Case{
		Setup: func() (*operationtest.Leader, operation.Goal) {
			d, goal := newDiscarder("db", "web")
			return d.l, goal
		},
		IsReached: func(l *operationtest.Leader) bool { return l.Count("the copy of web is deleted") > 0 },
		Check: func(t *testing.T, l *operationtest.Leader, result wire.OperationStatus) {
			for _, name := range []string{"db", "web"} {
				want := []string{" was not deleted", " was deleted"}[l.Count("the copy of "+name+" is deleted")]
				if got := operationtest.ResultFor(result, name); !strings.HasSuffix(got, want) {
					t.Errorf("got %q, want %q", got, want)
				}
			}
		},
	})
}

func TestACopyThatHasBecomeValuableIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, goal := newDiscarder("db", "mail", "web")
		o := operationtest.Submit(t, d.l, goal)
		synctest.Wait()
		d.l.Lock()
		d.copies[0].Safe = false
		d.l.Unlock()
		result := o.AwaitEnd()
		if len(d.copies) != 1 || !strings.Contains(operationtest.ResultFor(result, "mail"), "has changed") {
			t.Errorf("%v are left, and the result is %s", d.copies, operation.JSON(result))
		}
		if _, err := operationtest.TrySubmit(t, d.l, disk.DiscardOf(goal.Copies[1])); ft.CauseOf(err) != ft.CauseChanged {
			t.Errorf("got %v, want a refusal", err)
		}
	})
}
