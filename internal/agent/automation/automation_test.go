package automation

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/power"
	"ftagent/internal/planner"
)

// These tests cover what the simulated hosts of the agent's tests do not have: archives, and guests on shared storage.

type fakeLeader = agenttest.Agent

// withFakeLeader runs a test in virtual time, with a context of an admin. The leader has the guest web, and the archives far and near.
func withFakeLeader(t *testing.T, test func(ctx context.Context, t *testing.T, f *fakeLeader, s *Service)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &fakeLeader{Archived: map[string]agenttest.ArchivedGuests{"far": {}, "near": {}}, Reported: overview.Status{
			Settled: true, GuestCount: &overview.GuestCount{Guests: 1}, Archives: []ft.Archive{{Name: "far"}, {Name: "near"}},
			Pairs:  []overview.PairStatus{pairOfWeb()},
			Guests: []overview.GuestStatus{{Name: "web", UUID: "u-1", Pair: "web", Host: "host-b", State: overview.ServiceRunning, Archived: []ft.Archived{{Archive: "far"}, {Archive: "near"}}}},
		}}
		f.FailoverViews = []wire.FailoverView{{}}
		s := &Service{Cluster: f, ReadOnlyStatus: f.Status, Operations: f.NewEngine(f)}
		defer f.StartEngine()()
		synctest.Wait()
		test(api.As(t.Context(), "ann", wire.AccessAdmin), t, f, s)
	})
}

func pairOfWeb() overview.PairStatus {
	return overview.PairStatus{Name: "web", Mechanism: ft.MechanismMirror, Protection: &ft.PairProtection{}}
}

// archiveWeb gives web restore points on the archive far.
func archiveWeb(f *fakeLeader, points ...wire.PointSummary) {
	f.Archived["far"]["u-1"] = wire.ArchivedGuest{Name: "web", Points: points}
}

// loseLeaderAfterStep makes the next restore point or rollback the last step of this term.
func loseLeaderAfterStep(f *fakeLeader) {
	f.AfterStep = func() {
		f.AfterStep = nil
		f.NextTerm()
		elapse(5*time.Second, "the leader looks at the task again")
	}
}

// resume has the leader resume a task of an earlier one, and returns the task's result.
func resume(t *testing.T, f *fakeLeader, s *Service, task ledger.Task, goal operation.Goal) published.Task {
	t.Helper()
	task.ID, task.Role, task.Goal = "t-1", "admin", toJSON(t, goal)
	task.Claims.Guests = []string{"u-1"}
	err := f.StoreTasks(t.Context(), task)
	f.NextTerm()
	return resultOf(t, s)(published.Task{ID: task.ID}, err)
}

// rollbacks returns the requests that have finished a rollback.
func rollbacks(f *fakeLeader) []wire.RestoreRequest {
	return slices.DeleteFunc(agenttest.Sent[wire.RestoreRequest](f), func(r wire.RestoreRequest) bool { return r.Do != wire.RestoreFinish })
}

// resultOf returns a function that takes the response to a request, and returns the request's task after it has ended.
func resultOf(t *testing.T, s *Service) func(published.Task, error) published.Task {
	return func(task published.Task, err error) published.Task {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		elapse(10*time.Minute, "every time limit of a task expires")
		if task, err = s.GetTask(t.Context(), published.TaskRequest{ID: task.ID}); err != nil || task.State == published.TaskRunning {
			t.Fatalf("got %+v and %v, want a task that has ended", task, err)
		}
		return task
	}
}

func toJSON(t *testing.T, v any) string {
	t.Helper()
	encoded, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(encoded)
}

// changeOfWeb returns a request that changes the guest web.
func changeOfWeb[B any](body B) published.GuestChange[B] {
	return published.GuestChange[B]{GuestRequest: published.GuestRequest{Guest: "u-1"}, Body: body}
}

var scopeOfWeb = operation.Scope{Guests: []operation.Guest{{UUID: "u-1", Name: "web", Pair: "web"}}}

func TestAResumedTaskTakesNoSecondRestorePoint(t *testing.T) {
	withFakeLeader(t, func(ctx context.Context, t *testing.T, f *fakeLeader, s *Service) {
		web := published.RestorePointsRequest{GuestRequest: published.GuestRequest{Guest: "web"}}
		if list, err := s.ListRestorePoints(ctx, web); err != nil || len(list.RestorePoints) > 0 {
			t.Errorf("got %v, %v, want no restore points yet", list, err)
		}
		nightly := changeOfWeb(published.NewRestorePoint{RequestID: "nightly"})
		loseLeaderAfterStep(f)
		task := resultOf(t, s)(s.TakeRestorePoint(ctx, nightly))
		want := []published.RestorePoint{{Archive: "far", Number: 1, KeepS: 604800}, {Archive: "near", Number: 1, KeepS: 604800}}
		if d := cmp.Diff(want, task.RestorePoints); task.Error != nil || d != "" {
			t.Errorf("%v (-want +got):\n%s", task.Error, d)
		}
		web.Archive = "near"
		if list, err := s.ListRestorePoints(ctx, web); err != nil || !slices.Equal(list.RestorePoints, want[1:]) {
			t.Errorf("got %v, %v, want one restore point on near", list, err)
		}

		if again, err := s.TakeRestorePoint(ctx, nightly); err != nil || again.ID != task.ID {
			t.Errorf("a repeated request does not get the task that has succeeded: %v", err)
		}
		synctest.Wait()
		tasks, _ := f.Tasks()
		tasks[0].Error = &ledger.TaskError{}
		if again := resultOf(t, s)(s.TakeRestorePoint(ctx, nightly)); again.ID == task.ID {
			t.Error("a repeated request does not replace the task that has failed")
		}
	})
}

func TestAGuestIsRolledBackOncePerRequest(t *testing.T) {
	withFakeLeader(t, func(ctx context.Context, t *testing.T, f *fakeLeader, s *Service) {
		archiveWeb(f, wire.PointSummary{Number: 1}, wire.PointSummary{Number: 2})
		f.Reported.Pairs, f.Reported.Guests[0].Pair = nil, "" // The task need not wait for a replica.
		request := changeOfWeb(published.Restore{RequestID: "ticket 7", Archive: "far", Point: 1})
		dryRun := request
		dryRun.DryRun = true
		if _, err := s.RestoreGuest(ctx, dryRun); !ft.HasCode(err, ft.FaultRefused) || !strings.Contains(err.Error(), "not protected") {
			t.Errorf("the dry run has got %v, want a refusal because there can be no undo", err)
		}
		loseLeaderAfterStep(f)
		task := resultOf(t, s)(s.RestoreGuest(ctx, request))
		if again := resultOf(t, s)(s.RestoreGuest(ctx, request)); task.Error != nil || again.ID != task.ID || len(rollbacks(f)) != 1 {
			t.Fatalf("got %+v, %+v and the rollbacks %+v, want one task and one rollback", task.Error, again, rollbacks(f))
		}
		if got := rollbacks(f)[0]; got.Source != (ft.RestoreSource{Archive: "far", UUID: "u-1", Point: 1}) || got.Host != "host-b" || got.ShutdownS != 120 || got.NoUndo {
			t.Errorf("got the rollback %+v", got)
		}

		f.NoUndo, request.Body.RequestID = "the archive is full", "ticket 8"
		if got := resultOf(t, s)(s.RestoreGuest(ctx, request)).Error; got == nil || got.Code != "refused" || !strings.Contains(got.Hint, `"no_undo"`) || len(rollbacks(f)) != 1 {
			t.Errorf("got %+v, want a refusal that names no_undo", got)
		}
		request.Body.NoUndo = true
		if got := resultOf(t, s)(s.RestoreGuest(ctx, request)).Error; got != nil || len(rollbacks(f)) != 2 {
			t.Errorf("got %+v and %d rollbacks, want a second one", got, len(rollbacks(f)))
		}
	})
}

func TestAFailedTaskHasReasonCodesThatAreNotStored(t *testing.T) {
	withFakeLeader(t, func(ctx context.Context, t *testing.T, f *fakeLeader, s *Service) {
		archiveWeb(f, wire.PointSummary{Number: 1})
		task, err := s.RestoreGuest(ctx, changeOfWeb(published.Restore{Archive: "far", Point: 1}))
		if err != nil {
			t.Fatal(err)
		}
		f.Lock()
		f.Before = agenttest.Failing[wire.RestoreRequest](reasons.CopiesNotRetiredYet.With("web").Fault(ft.FaultRefused).Unapplied())
		f.Unlock()
		elapse(30*time.Second, "the task fails")
		task, err = s.GetTask(ctx, published.TaskRequest{ID: task.ID})
		if err != nil || task.Error == nil || !slices.Equal(task.Error.ReasonCodes, []string{"copies-not-retired-yet"}) {
			t.Errorf("got %+v and %v, want the code of the refusal", task.Error, err)
		}
		if stored, _ := f.Tasks(); strings.Contains(toJSON(t, stored), "copies-not-retired-yet") {
			t.Errorf("the code is stored: %s", toJSON(t, stored))
		}
	})
}

// A second rollback would lose what the guest has written since the first.
func TestARollbackIsNotRepeatedAfterALaterStepHasFailed(t *testing.T) {
	withFakeLeader(t, func(ctx context.Context, t *testing.T, f *fakeLeader, s *Service) {
		archiveWeb(f, wire.PointSummary{Number: 1})
		request := changeOfWeb(published.Restore{RequestID: "ticket 7", Archive: "far", Point: 1})
		failure := resultOf(t, s)(s.RestoreGuest(ctx, request)).Error // The fake guest never gets a replica.
		if _, err := s.RestoreGuest(ctx, request); failure == nil || err == nil || err.Error() != failure.Text {
			t.Errorf("got %+v and then %v, want the same error twice", failure, err)
		}
	})
}

func TestARollbackNeedsAUsableRestorePoint(t *testing.T) {
	first := published.Restore{Archive: "far", Point: 1}
	for _, test := range []struct {
		request published.Restore
		prepare func(*fakeLeader)
		want    string
	}{
		{published.Restore{Point: 1}, func(*fakeLeader) {}, "no archive may read web"},
		{published.Restore{Archive: "moon", Point: 1}, func(*fakeLeader) {}, `there is no archive "moon"`},
		{published.Restore{Archive: "far", Point: 2}, func(*fakeLeader) {}, "has no restore point 2"},
		{published.Restore{Archive: "near", Point: 1}, func(*fakeLeader) {}, "has no restore point 1"},
		{first, func(f *fakeLeader) { f.Reported.Guests[0].Lost = &overview.LostGuest{} }, "no usable copy"},
		{first, func(f *fakeLeader) { archiveWeb(f, wire.PointSummary{Number: 1, Damaged: "a block is missing"}) }, "is damaged"},
		{first, func(f *fakeLeader) {
			web := f.Archived["far"]["u-1"]
			web.RecoveryInstances = []ft.RecoveryInstance{{Running: true, Connected: true}}
			f.Archived["far"]["u-1"] = web
		}, "running as a recovery instance"},
	} {
		withFakeLeader(t, func(ctx context.Context, t *testing.T, f *fakeLeader, s *Service) {
			archiveWeb(f, wire.PointSummary{Number: 1})
			test.prepare(f)
			if _, err := s.RestoreGuest(ctx, changeOfWeb(test.request)); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("%+v: got %v, want %q", test.request, err, test.want)
			}
		})
	}
}

func TestAnOldPowerTaskIsNotResumed(t *testing.T) {
	withFakeLeader(t, func(_ context.Context, t *testing.T, f *fakeLeader, s *Service) {
		task := ledger.Task{Action: "stop", Request: `{"force":true}`, AuditInfo: ft.AuditInfo{At: time.Now().Add(-time.Hour)}}
		if got := resume(t, f, s, task, &power.Power{Scope: scopeOfWeb, Do: wire.PowerDestroy}).Error; got == nil || !strings.Contains(got.Text, "not resumed") {
			t.Errorf("got %v, want the task to fail", got)
		}
	})
}

// The leader was lost after it had unprotected a guest on shared storage and migrated it to host-b.
func TestTheNextLeaderProtectsAGuestOnSharedStorageAgain(t *testing.T) {
	withFakeLeader(t, func(_ context.Context, t *testing.T, f *fakeLeader, s *Service) {
		f.Reported.Pairs, f.Reported.Guests[0].Pair = nil, ""
		f.Protecting = wire.Protecting{Pair: "web", Kind: ft.MechanismMirror, Host: "host-b"}
		var protections []wire.ProtectRequest
		var specs []ft.ReplicaSpec
		f.Before = func(request any) error {
			switch r := request.(type) {
			case wire.ProtectRequest:
				if !r.Check {
					protections = append(protections, r)
					f.Reported.Pairs, f.Reported.Guests[0].Pair = []overview.PairStatus{pairOfWeb()}, "web"
				}
			case wire.WantReplicas:
				specs = append(specs, r.Specs...)
				f.Reported.Guests[0].Protection = overview.ProtectionLevelProtected
			}
			return nil
		}
		earlier := wire.ProtectRequest{Guest: "web", Kind: ft.MechanismMirror}
		earlier.Separation = ft.LevelPod
		earlier.Hosts = ft.GuestHosts{Preferred: "host-a"}.Inherited()
		saved := operation.Saved{Shared: &operation.SharedSwitch{Protection: earlier, To: "host-b", SecondaryHost: "host-a", Prefer: true}}
		task := ledger.Task{Action: "switchover", Request: `{"to":"host-b"}`, State: toJSON(t, saved)}
		goal := &move.Switch{Scope: scopeOfWeb, Routes: []planner.Route{{Pair: "web", Guest: "web", From: "host-a", To: "host-b"}}, Prefer: true}
		if got := resume(t, f, s, task, goal).Error; got != nil {
			t.Fatal(got)
		}
		earlier.Hosts.Preferred = new(ft.HostID("host-b"))
		if d := cmp.Diff([]wire.ProtectRequest{earlier}, protections); d != "" || len(specs) != 1 || specs[0].Host != "host-a" {
			t.Errorf("got the replicas %+v, and the protections (-want +got):\n%s", specs, d)
		}
	})
}

func TestATaskSaysThatItsGuestWasDeleted(t *testing.T) {
	withFakeLeader(t, func(_ context.Context, t *testing.T, f *fakeLeader, s *Service) {
		f.Before = agenttest.On(func(wire.PowerRequest) error {
			f.Reported.Guests, f.Reported.Pairs = nil, nil
			return &ft.Fault{Code: ft.FaultInput, Text: "no such guest"}
		})
		task := ledger.Task{Action: "start", Request: "{}", AuditInfo: ft.AuditInfo{At: time.Now()}}
		got := resume(t, f, s, task, &power.Power{Scope: scopeOfWeb, Do: wire.PowerStart}).Error
		if got == nil || got.Code != "failed" || !strings.HasPrefix(got.Text, "web was deleted") {
			t.Errorf("got %+v", got)
		}
	})
}

func TestADeadHostHasNoFreeCapacity(t *testing.T) {
	for state, want := range map[ft.HostState]bool{ft.StateAlive: true, ft.StateDead: false} {
		h := overview.HostStatus{Usage: &overview.HostUsage{}}
		h.State = state
		if got := hostOf(&overview.Status{}, &h); (got.MemoryMiB != nil) != want {
			t.Errorf("%v: got the memory %+v", state, got.MemoryMiB)
		}
	}
}

func TestTheAPIDoesNotSuggestForcingAnUnsafeFailover(t *testing.T) {
	refusal := wire.FailoverView{UnsafeReason: "the leader has no majority"}.Refusal("web", wire.FailoverRequest{})
	if got, want := faultOf(refusal).Hint, "forcing it does not help here"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAFlagIsExplainedForTheAPI(t *testing.T) {
	for hint, want := range map[string]string{"use --overcommit": `use --overcommit; in the API, set "overcommit" to true`, "wait": "wait"} {
		if got := faultOf(&ft.Fault{Code: ft.FaultRefused, Text: "no", Hint: hint}); got.Hint != want || got.Code != ft.FaultRefused {
			t.Errorf("got %+v, want the hint %q", got, want)
		}
	}
}
