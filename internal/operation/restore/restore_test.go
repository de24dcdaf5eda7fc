package restore_test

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
	"ftagent/internal/operation/goals"
	"ftagent/internal/operation/operationtest"
	"ftagent/internal/operation/power"
	"ftagent/internal/operation/restore"
)

// rollback returns the goal of rolling some guests back together.
func rollback(l *operationtest.Leader, point int, names ...string) *restore.Restore {
	s, _ := l.Status(context.Background()) // The fake always answers.
	var all []restore.Restoration
	for _, name := range names {
		source := ft.RestoreSource{Archive: "far", UUID: name, Point: point}
		all = append(all, restore.Restoration{Request: wire.RestoreRequest{Guest: name, UUID: name, Host: operation.GuestWithUUID(s, name).Host, Source: source}})
	}
	goal := restore.Of(s, all)
	goal.Join()
	return goal
}

// awaitStage returns just after the status has begun to show a stage of db.
func awaitStage(l *operationtest.Leader, stage ft.RestoreStage) {
	for s := (overview.Status{}); operation.OpenRestore(s, "db").Stage != stage; time.Sleep(100 * time.Millisecond) {
		s, _ = l.Status(context.Background()) // The fake always answers.
	}
}

func TestARollbackIsCancelledOnlyIfNoDiskIsWritten(t *testing.T) {
	for _, names := range [][]string{{"db"}, {"app", "db"}} {
		t.Run(strings.Join(names, "+"), func(t *testing.T) {
			operationtest.Disturb(t, operationtest.Case{
				Setup: func() (*operationtest.Leader, operation.Goal) {
					l, _ := newCluster()
					return l, rollback(l, 1, names...)
				},
				IsReached: func(l *operationtest.Leader) bool { return len(hostsOf(l).writes) > 0 },
				Check: func(t *testing.T, l *operationtest.Leader, result wire.OperationStatus) {
					for _, name := range names {
						checkResult(t, l, result, name)
					}
				},
			})
		})
	}
}

// checkResult compares the result of a rollback with one of its guests.
func checkResult(t *testing.T, l *operationtest.Leader, result wire.OperationStatus, name string) {
	h, text := hostsOf(l), operationtest.ResultFor(result, name)
	if l.Guest(name).State != overview.ServiceRunning {
		t.Errorf("%s is left off", name)
	}
	if result.State == wire.OperationDone {
		// The event about the end of an operation has its only line.
		namesUndoPoint := len(result.Done) == 1 && strings.Contains(result.Done[0], "restore point 9")
		if len(h.writes[name]) != 1 || !strings.Contains(text, "its undo point is restore point 9") || !namesUndoPoint {
			t.Errorf("%s was rolled back %d times, and has the result %q", name, len(h.writes[name]), text)
		}
		return
	}
	if wasStopped := l.Count(name+" is asked to shut down") > 0; wasStopped != (text == name+" keeps its old data") {
		t.Errorf("%s was asked to shut down: %t; its result is %q", name, wasStopped, text)
	}
	if wasInterrupted := strings.Contains(result.Error.Text, operation.InterruptedText); h.records[name] != nil && !wasInterrupted {
		t.Errorf("the host still lists the restore of %s", name)
	}
}

// during runs a test when a rollback of db to restore point 1 has reached a stage.
func during(t *testing.T, stage ft.RestoreStage, test func(*testing.T, *hosts, *operationtest.Operation)) {
	synctest.Test(t, func(t *testing.T) {
		l, h := newCluster()
		o := operationtest.Submit(t, l, rollback(l, 1, "db"))
		awaitStage(l, stage)
		test(t, h, o)
	})
}

func wantEnd(t *testing.T, o *operationtest.Operation, state wire.OperationState, text string) {
	t.Helper()
	if result := o.AwaitEnd(); result.State != state || !strings.Contains(operationtest.ResultFor(result, "db"), text) {
		t.Errorf("got %s, want it %s with %q", operation.JSON(result), state, text)
	}
}

func wantWrites(t *testing.T, h *hosts, points ...int) {
	t.Helper()
	h.l.Lock()
	defer h.l.Unlock()
	if got := h.writes["db"]; !slices.Equal(got, points) {
		t.Errorf("db was rolled back to %v, want %v", got, points)
	}
}

func TestACancellationDuringTheShutdownStopsARollback(t *testing.T) {
	during(t, ft.RestoreStopping, func(t *testing.T, h *hosts, o *operationtest.Operation) {
		if err := o.Cancel(wire.OperationCancel{}); err != nil {
			t.Fatal(err)
		}
		wantEnd(t, o, wire.OperationCancelled, "db keeps its old data")
		wantWrites(t, h)
	})
}

func TestALaterCancellationMustKnowThatTheRollbackFinishes(t *testing.T) {
	during(t, ft.RestoreCompleting, func(t *testing.T, h *hosts, o *operationtest.Operation) {
		if err := o.Cancel(wire.OperationCancel{}); ft.CauseOf(err) != ft.CauseChanged || o.Status().Finishing != "the restore of db" {
			t.Errorf("the cancellation returns %v for %s", err, operation.JSON(o.Status()))
		}
		wantEnd(t, o, wire.OperationDone, "undo point")
		wantWrites(t, h, 1)
	})
}

func TestARollbackThatItsHostDoesNotAbortIsDone(t *testing.T) {
	during(t, ft.RestoreStopping, func(t *testing.T, h *hosts, o *operationtest.Operation) {
		h.l.Lock()
		h.refusesAbort = true
		h.l.Unlock()
		if err := o.Cancel(wire.OperationCancel{}); err != nil {
			t.Fatal(err)
		}
		wantEnd(t, o, wire.OperationDone, "undo point")
		wantWrites(t, h, 1)
	})
}

func TestASecondRollbackReallyReplacesOneThatCanBeStopped(t *testing.T) {
	for _, stage := range []ft.RestoreStage{ft.RestoreFetching, ft.RestoreStopping, ft.RestoreSaving} {
		during(t, stage, func(t *testing.T, h *hosts, first *operationtest.Operation) {
			second := operationtest.Submit(t, h.l, rollback(h.l, 2, "db"))
			wantEnd(t, first, wire.OperationCancelled, "")
			wantEnd(t, second, wire.OperationDone, "restored from restore point 2")
			wantWrites(t, h, 2)
		})
	}
}

func TestASecondRollbackIsRefusedWhileTheFirstFinishes(t *testing.T) {
	for stage, interrupts := range map[ft.RestoreStage]bool{ft.RestoreCompleting: false, ft.RestoreCommitting: true, ft.RestoreWriting: false} {
		during(t, stage, func(t *testing.T, h *hosts, first *operationtest.Operation) {
			if interrupts {
				if err := first.Cancel(wire.OperationCancel{Interrupt: true}); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := operationtest.TrySubmit(t, h.l, rollback(h.l, 2, "db")); !operation.IsRefused(err) || !strings.Contains(err.Error(), first.ID) {
				t.Errorf("%s: got %v, want a refusal that names %s", stage, err, first.ID)
			}
			wantEnd(t, first, wire.OperationDone, "undo point")
			wantWrites(t, h, 1)
		})
	}
}

func TestARollbackWhoseWritesKeepFailingCanBeReplaced(t *testing.T) {
	during(t, ft.RestoreStopping, func(t *testing.T, h *hosts, first *operationtest.Operation) {
		h.l.Lock()
		h.failsWrites = true
		h.l.Unlock()
		time.Sleep(time.Minute)
		second := operationtest.Submit(t, h.l, rollback(h.l, 2, "db"))
		wantEnd(t, first, wire.OperationFailed, "its disks are being written; the undo point is restore point 9 of db")
		awaitStage(h.l, ft.RestoreWriting)
		time.Sleep(time.Minute)
		h.l.Lock()
		h.failsWrites = false
		h.l.Unlock()
		wantEnd(t, second, wire.OperationDone, "restored from restore point 2")
	})
}

func TestADryRunRefusesARollbackWithoutAnUndoPoint(t *testing.T) {
	for why, prepare := range map[string]func(*hosts){
		"the guest is not protected":   func(h *hosts) { h.l.Guest("db").IsProtected = false },
		"max_requested allows no more": func(h *hosts) { h.noUndo = "max_requested allows no more" },
	} {
		synctest.Test(t, func(t *testing.T) {
			l, h := newCluster()
			prepare(h)
			l.Report()
			r := operation.Local(l.Status, operation.Previewing, ft.AuditInfo{}, operation.Discard)
			r.IsDryRun = true
			if err := r.Refresh(t.Context()); err != nil {
				t.Fatal(err)
			}
			goal := rollback(l, 1, "db")
			if _, err := r.Plan(t.Context(), goals.Planner(goal, l)); err == nil || !strings.Contains(err.Error(), why) {
				t.Errorf("got %v, want a refusal because %s", err, why)
			}
			goal.Restorations[0].Request.NoUndo = true
			if _, err := r.Plan(t.Context(), goals.Planner(goal, l)); err != nil {
				t.Errorf("with --no-undo: %v", err)
			}
		})
	}
}

func TestARefusedRollbackLeavesNoRestoreBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, h := newCluster()
		h.noUndo = "the archive is full"
		wantEnd(t, operationtest.Submit(t, l, rollback(l, 1, "app", "db")), wire.OperationFailed, "the archive is full")
		l.Lock()
		defer l.Unlock()
		if len(h.records) > 0 {
			t.Errorf("the hosts still list %v", h.records)
		}
	})
}

// The host has started db and then lost its record, so a second rollback could discard new writes.
func TestANewLeaderDoesNotRepeatARollbackThatNoHostReports(t *testing.T) {
	during(t, ft.RestoreStarting, func(t *testing.T, h *hosts, o *operationtest.Operation) {
		o.ChangeLeader()
		h.l.Lock()
		delete(h.records, "db")
		h.l.Report()
		h.l.Unlock()
		wantEnd(t, o, wire.OperationFailed, "no host reports the restore of db any more")
		wantWrites(t, h, 1)
	})
}

// The operator no longer expects the guest to lose what it has written since.
func TestANewLeaderDoesNotBeginAnOldRollback(t *testing.T) {
	during(t, ft.RestoreFetching, func(t *testing.T, h *hosts, o *operationtest.Operation) {
		h.l.Lock()
		h.records["db"].stopWork() // The transfer takes long.
		h.l.Unlock()
		time.Sleep(time.Hour)
		o.ChangeLeader()
		wantEnd(t, o, wire.OperationFailed, "was not resumed")
		wantWrites(t, h)
	})
}

// ftctl has said that the host finishes the rollback.
func TestANewLeaderLetsAnInterruptedRollbackFinish(t *testing.T) {
	during(t, ft.RestoreStopping, func(t *testing.T, h *hosts, o *operationtest.Operation) {
		h.l.Lock()
		r := h.records["db"]
		r.stopWork()
		r.stopWork = h.l.Work(time.Minute, func() { h.work(r, ft.RestoreStopping) }) // The shutdown takes long.
		h.l.Unlock()
		if err := o.Cancel(wire.OperationCancel{Interrupt: true}); err != nil {
			t.Fatal(err)
		}
		o.ChangeLeader()
		wantEnd(t, o, wire.OperationDone, "undo point")
		wantWrites(t, h, 1)
	})
}

func TestSeveralRestoresContinueAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, h := newCluster()
		h.noUndo = "the archive is full"
		goal, second := rollback(l, 1, "app"), rollback(l, 1, "db")
		second.Restorations[0].Request.NoUndo = true
		goal.Guests, goal.Restorations = append(goal.Guests, second.Guests...), append(goal.Restorations, second.Restorations...)
		goal.Several = true
		o := operationtest.Submit(t, l, goal)
		wantEnd(t, o, wire.OperationFailed, "db is running on host-b")
		if text := operationtest.ResultFor(o.Status(), "app"); !strings.Contains(text, "the archive is full") {
			t.Errorf("the result for app is %q", text)
		}
	})
}

func TestTheResultOfAnAbortedRollbackSaysIfItsGuestIsOffOrMayStop(t *testing.T) {
	staysOff := func(r *record) { r.guest.State = overview.ServiceOff }
	for want, tt := range map[string]struct {
		afterAbort             func(*record)
		noStart, changesLeader bool
	}{
		"db keeps its old data; it may still shut down": {afterAbort: func(r *record) { r.Notes = []string{"it may still shut down"} }},
		"db keeps its old data, and remains shut off":   {afterAbort: staysOff, noStart: true},
		"db keeps its old data, but is not running":     {afterAbort: staysOff, changesLeader: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, h := newCluster()
			h.afterAbort = tt.afterAbort
			goal := rollback(l, 1, "db")
			goal.Restorations[0].Request.StayOff = tt.noStart
			o := operationtest.Submit(t, l, goal)
			awaitStage(l, ft.RestoreSaving)
			l.Lock()
			h.records["db"].stopWork() // The undo point takes long.
			l.Unlock()
			if tt.changesLeader {
				o.ChangeLeader()
			}
			if err := o.Cancel(wire.OperationCancel{Finishing: o.Status().Finishing}); err != nil {
				t.Fatal(err)
			}
			wantEnd(t, o, wire.OperationCancelled, want)
		})
	}
}

func TestAGuestThatShutsDownAfterTheAbortIsStartedAgain(t *testing.T) {
	const note = "it may still shut down"
	for name, tt := range map[string]struct {
		isStopped, isUnprotected, noStart bool
		after                             time.Duration
		want                              string
	}{
		"at once":            {want: "db keeps its old data"},
		"a moment later":     {after: 5 * time.Second, want: "db keeps its old data"},
		"much later":         {after: time.Minute, want: "db keeps its old data; " + note},
		"with --no-start":    {noStart: true, want: "db keeps its old data, and remains shut off"},
		"without protection": {isUnprotected: true, want: "db keeps its old data, but is not running"},
		"for ftctl stop":     {isStopped: true, after: 5 * time.Second, want: "db keeps its old data, but is not running"},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, h := newCluster()
			db := l.Guest("db")
			db.IsProtected = !tt.isUnprotected
			l.Report()
			h.afterAbort = func(r *record) {
				r.Notes = []string{note}
				l.Work(tt.after, func() {
					db.State = overview.ServiceOff
					l.Change("db has shut down")
				})
			}
			goal := rollback(l, 1, "db")
			goal.Restorations[0].Request.StayOff = tt.noStart
			o := operationtest.Submit(t, l, goal)
			awaitStage(l, ft.RestoreStopping)
			if tt.isStopped {
				time.AfterFunc(3*time.Second, func() {
					operationtest.Submit(t, l, &power.Power{Scope: operation.Scope{Guests: goal.Guests}, Do: wire.PowerShutdown})
				})
			}
			if err := o.Cancel(wire.OperationCancel{}); err != nil {
				t.Fatal(err)
			}
			got := operationtest.ResultFor(o.AwaitEnd(), "db")
			l.Lock()
			defer l.Unlock()
			if wasStarted := l.Count("db is running") > 0; got != tt.want || wasStarted != (got == "db keeps its old data") {
				t.Errorf("%s: got %q after %v, want %q", name, got, l.Changes, tt.want)
			}
		})
	}
}

func TestARollbackThatIsCalledOffWhileItsGuestsGetReplicasIsDone(t *testing.T) {
	for name, callOff := range map[string]func(*testing.T, *operationtest.Leader, *operationtest.Operation){
		"by a cancellation": func(_ *testing.T, _ *operationtest.Leader, o *operationtest.Operation) {
			go o.Cancel(wire.OperationCancel{}) // It returns only after the step.
		},
		"by a rollback of one member": func(t *testing.T, l *operationtest.Leader, _ *operationtest.Operation) {
			operationtest.Submit(t, l, rollback(l, 2, "app"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, h := newCluster()
				requests := make(chan struct{}, 8)
				h.wantReplicas = func() error {
					requests <- struct{}{}
					time.Sleep(time.Second)
					return operation.ErrStopped
				}
				o := operationtest.Submit(t, l, rollback(l, 1, "app", "db"))
				<-requests
				callOff(t, l, o)
				wantEnd(t, o, wire.OperationDone, "its undo point is restore point 9; it is not protected yet")
			})
		})
	}
}

// The cancellation arrives with the last commit, so the operation saves its mark and then withdraws it.
func TestANewLeaderDoesNotCompleteAJointRollbackThatIsBeingAborted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, h := newCluster()
		commits, aborts := make(chan struct{}, 8), make(chan struct{}, 8)
		h.beforeResponse = func(request wire.RestoreRequest) {
			if request.Do == wire.RestoreAbort {
				aborts <- struct{}{}
			}
			if request.Guest == "db" && request.Joint.Until == ft.RestoreCommitting {
				commits <- struct{}{}
				time.Sleep(3 * time.Second)
			}
		}
		o := operationtest.Submit(t, l, rollback(l, 1, "app", "db"))
		<-commits
		go o.Cancel(wire.OperationCancel{}) // It returns only after the abort.
		<-aborts
		o.ChangeLeader()
		wantEnd(t, o, wire.OperationCancelled, "db keeps its old data")
		wantWrites(t, h)
	})
}

func TestAGuestThatStopsAfterItsRollbackIsNotReportedAsRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, h := newCluster()
		h.wantReplicas = func() error {
			l.Lock()
			defer l.Unlock()
			l.Guest("db").State = overview.ServiceOff
			l.Report()
			return &ft.Fault{Code: ft.FaultInput, Text: "no such guest"}
		}
		o := operationtest.Submit(t, l, rollback(l, 1, "db"))
		wantEnd(t, o, wire.OperationFailed, "db was restored on host-b from restore point 1 of the archive far, but is not running")
	})
}
