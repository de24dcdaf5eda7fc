package maintain_test

import (
	"context"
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
	"ftagent/internal/operation/maintain"
	"ftagent/internal/operation/operationtest"
)

// roundOfB returns a cluster with a stored round for host-b, on which web runs.
func roundOfB() (*operationtest.Drains, *maintain.Round) {
	d := operationtest.NewDrains(operationtest.Protected("web", "host-b", "host-c"))
	d.Round = &ft.Maintenance{Count: 1, On: "here", Batches: [][]ft.HostID{{"host-b"}}}
	d.Report()
	return d, &maintain.Round{Maintained: []ft.HostID{"host-b"}, Owner: "here"}
}

func TestARoundEndsAsItsRecordSays(t *testing.T) {
	var d *operationtest.Drains
	operationtest.Disturb(t, operationtest.Case{
		Setup: func() (_ *operationtest.Leader, goal operation.Goal) {
			d, goal = roundOfB()
			return d.Fake, goal
		},
		IsReached: func(*operationtest.Leader) bool { return d.Round.Phase == ft.MaintenanceDone },
		Check: func(t *testing.T, l *operationtest.Leader, result wire.OperationStatus) {
			isInterrupted := result.Error != nil && strings.HasPrefix(result.Error.Text, operation.InterruptedText)
			if isInterrupted == d.Round.Over() || d.Round.Over() && l.IsClosed("host-b") {
				t.Errorf("the round is at %v, and host-b is closed: %t", d.Round, l.IsClosed("host-b"))
			}
			// Each working phase is stored twice: when it begins, and when the program has succeeded.
			if n := l.Count("the round is at batch 1 of 1 (host-b): working"); n > 2 {
				t.Errorf("the program was requested again: %d writes", n)
			}
		},
	})
}

// A round hides the output of its steps, but not what they wait for.
func TestARoundShowsTheNotesAboutItsGuests(t *testing.T) {
	var lines []string
	r := &operation.Run{Log: operation.Discard}
	r.Status.Guests = []overview.GuestStatus{{Name: "web"}}
	restore := maintain.Quieten(r, maintain.Timed(operation.Lines(func(line string) { lines = append(lines, line) }), time.UTC))
	r.Say("2 moves done, 0 failed")
	r.Note("web", "waiting for a backup to finish")
	restore()
	r.Note("web", "this is discarded")
	if len(lines) != 1 || !strings.HasSuffix(lines[0], " web: waiting for a backup to finish") {
		t.Errorf("got %q", lines)
	}
}

func TestAPauseLetsTheDrainOfAHostFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, goal := roundOfB()
		operationtest.Submit(t, d.Fake, goal)
		time.Sleep(time.Second)
		d.Lock()
		paused := *d.Round
		paused.Count++
		paused.Phase = ft.MaintenancePaused
		d.Round = &paused
		d.Report()
		d.Unlock()
		time.Sleep(time.Minute)
		d.Lock()
		defer d.Unlock()
		if web := d.Guest("web"); web.Host == "host-b" || slices.Contains(web.Replicas, "host-b") || d.Round != &paused {
			t.Errorf("the round is at %v after %v", d.Round, d.Changes)
		}
	})
}

// cancelledTask is the executor of an operation that has been cancelled.
type cancelledTask struct {
	operation.Executor
	cluster *operationtest.Drains
}

func (c cancelledTask) Read(ctx context.Context) (overview.Status, error) {
	return c.cluster.Status(ctx)
}

func (cancelledTask) Task() ledger.Task {
	return ledger.Task{Cancel: &ledger.TaskCancel{StopsWork: true}}
}

func TestACancellationAbortsARoundThatHasJustBeenChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := roundOfB()
		outdated := *d.Round
		outdated.Count--
		r := operation.NewRun(cancelledTask{cluster: d}, operation.Running, operation.Discard)
		record := &maintain.Record{Leader: d, Run: r, State: &outdated, Log: t.Logf}
		if err := record.Abort(t.Context()); err != nil || d.Round.Phase != ft.MaintenanceAborted {
			t.Errorf("the round is at %v, and the error is %v", d.Round, err)
		}
		time.Sleep(operationtest.ReportDelay)
	})
}
