package restore_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/operationtest"
	"ftagent/internal/operation/restore"
)

func cancelAll(l *operationtest.Leader) operation.Goal {
	s, _ := l.Status(context.Background()) // The fake always answers.
	return restore.CancelOf(s.Restores)
}

func TestTheResultOfACancellationNamesEachClosedRestore(t *testing.T) {
	operationtest.Disturb(t, operationtest.Case{
		Setup: func() (*operationtest.Leader, operation.Goal) {
			l, h := newCluster()
			for _, g := range l.Guests {
				h.records[g.Name] = &record{RestoreProgress: ft.RestoreProgress{Guest: g.Name, UUID: g.Name, Host: g.Host, Stage: ft.RestoreReady}, guest: g, stopWork: func() {}}
			}
			l.Report()
			return l, cancelAll(l)
		},
		IsReached: func(l *operationtest.Leader) bool { return len(hostsOf(l).records) == 0 },
		Check: func(t *testing.T, l *operationtest.Leader, result wire.OperationStatus) {
			for _, g := range l.Guests {
				if text := operationtest.ResultFor(result, g.Name); (text != "") != (hostsOf(l).records[g.Name] == nil) {
					t.Errorf("the result for %s is %q", g.Name, text)
				}
			}
		},
	})
}

func TestARestoreThatIsCancelledDuringTheShutdownLeavesItsGuestRunning(t *testing.T) {
	for _, interrupts := range []bool{false, true} {
		during(t, ft.RestoreStopping, func(t *testing.T, h *hosts, first *operationtest.Operation) {
			if interrupts {
				if err := first.Cancel(wire.OperationCancel{Interrupt: true}); err != nil {
					t.Fatal(err)
				}
			}
			wantEnd(t, operationtest.Submit(t, h.l, cancelAll(h.l)), wire.OperationDone, "was cancelled")
			wantEnd(t, first, wire.OperationCancelled, "db keeps its old data")
			wantAborted(t, h)
		})
	}
}

func wantAborted(t *testing.T, h *hosts) {
	t.Helper()
	wantWrites(t, h)
	h.l.Lock()
	defer h.l.Unlock()
	if h.l.Count("db runs with its old data") != 1 {
		t.Errorf("the host has not waited for the shutdown: %v", h.l.Changes)
	}
}

// unwatched runs a test when a rollback of db that has no operation has reached a stage.
func unwatched(t *testing.T, stage ft.RestoreStage, test func(*testing.T, *hosts)) {
	synctest.Test(t, func(t *testing.T) {
		l, h := newCluster()
		l.Lock()
		r := &record{RestoreProgress: ft.RestoreProgress{Guest: "db", UUID: "db", Host: "host-b"}, guest: l.Guest("db")}
		h.records["db"] = r
		h.work(r, stage)
		l.Report()
		l.Unlock()
		test(t, h)
	})
}

func TestARollbackWithoutAnOperationCanBeCancelledOnlyBeforeItIsCompleting(t *testing.T) {
	unwatched(t, ft.RestoreStopping, func(t *testing.T, h *hosts) {
		wantEnd(t, operationtest.Submit(t, h.l, cancelAll(h.l)), wire.OperationDone, "was cancelled")
		wantAborted(t, h)
	})
	unwatched(t, ft.RestoreCompleting, func(t *testing.T, h *hosts) {
		if _, err := operationtest.TrySubmit(t, h.l, cancelAll(h.l)); !operation.IsRefused(err) {
			t.Errorf("got %v, want a refusal", err)
		}
	})
}

func TestARestoreCannotBeCancelledOnceItIsCompleting(t *testing.T) {
	for _, stage := range []ft.RestoreStage{ft.RestoreCompleting, ft.RestoreCommitting, ft.RestoreWriting, ft.RestoreStarting} {
		during(t, stage, func(t *testing.T, h *hosts, first *operationtest.Operation) {
			if _, err := operationtest.TrySubmit(t, h.l, cancelAll(h.l)); !operation.IsRefused(err) {
				t.Errorf("%s: got %v, want a refusal", stage, err)
			}
			wantEnd(t, first, wire.OperationDone, "undo point")
		})
	}
}

func TestARestoreThatIsPartlyWrittenCannotBeCancelled(t *testing.T) {
	during(t, ft.RestoreStopping, func(t *testing.T, h *hosts, first *operationtest.Operation) {
		h.l.Lock()
		h.failsWrites = true
		h.l.Unlock()
		time.Sleep(time.Minute)
		if _, err := operationtest.TrySubmit(t, h.l, cancelAll(h.l)); !operation.IsRefused(err) {
			t.Errorf("got %v, want a refusal", err)
		}
		h.l.Lock()
		h.failsWrites = false
		h.l.Unlock()
		wantEnd(t, first, wire.OperationDone, "undo point")
	})
}

// The status still shows the stage saving when the host begins to write.
func TestACancellationThatLosesTheRaceWithTheFirstWriteFails(t *testing.T) {
	during(t, ft.RestoreSaving, func(t *testing.T, h *hosts, first *operationtest.Operation) {
		h.l.Lock()
		h.records["db"].stopWork()
		h.records["db"].UndoPoint = undoPoint
		h.work(h.records["db"], ft.RestoreWriting)
		h.l.Unlock()
		result := operationtest.Submit(t, h.l, cancelAll(h.l)).AwaitEnd()
		if result.State != wire.OperationFailed || !strings.Contains(result.Error.Text, "too late, and db was restored from restore point 1") {
			t.Errorf("the cancellation has the result %s", operation.JSON(result))
		}
		wantEnd(t, first, wire.OperationDone, "its undo point is restore point 9")
		wantWrites(t, h, 1)
	})
}

func TestAJointRestoreThatIsCancelledDuringTheShutdownLeavesItsGuestsRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, h := newCluster()
		first := operationtest.Submit(t, l, rollback(l, 1, "app", "db"))
		awaitStage(l, ft.RestoreStopping)
		l.Lock()
		for _, r := range h.records {
			r.stopWork() // The shutdowns take long.
		}
		l.Unlock()
		wantEnd(t, operationtest.Submit(t, l, cancelAll(l)), wire.OperationDone, "was cancelled")
		wantEnd(t, first, wire.OperationCancelled, "db keeps its old data")
		l.Lock()
		defer l.Unlock()
		if l.Count("app runs with its old data") != 1 || l.Count("db runs with its old data") != 1 {
			t.Errorf("the hosts have not waited for the shutdowns: %v", l.Changes)
		}
	})
}
