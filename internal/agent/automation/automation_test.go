package automation

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/rs/zerolog"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// These tests cover what the simulated hosts of the agent's tests do not have: archives, and guests on shared storage.

// fakeLeader has the guest web, and the archives far and near. Like a real archive, each takes one restore point per request ID.
type fakeLeader struct {
	Cluster
	Ledger
	status      ft.Status
	tasks       []ledger.Task
	requestIDs  map[string][]string // by archive
	protections []wire.ProtectRequest
	specs       []ft.ReplicaSpec
}

func newFakeLeader() (*fakeLeader, *Service) {
	f := &fakeLeader{requestIDs: map[string][]string{}, status: ft.Status{
		Settled: true, GuestCount: &ft.GuestCount{Guests: 1}, Archives: []ft.Archive{{Name: "far"}, {Name: "near"}},
		Pairs:  []ft.PairStatus{{Name: "web", Mechanism: ft.MechanismMirror}},
		Guests: []ft.GuestStatus{{Name: "web", UUID: "u-1", Pair: "web", Host: "host-b", State: ft.ServiceRunning, Archived: []ft.Archived{{Archive: "far"}, {Archive: "near"}}}},
	}}
	s := New(f, zerolog.Nop())
	s.Cluster = f
	return f, s
}

func (f *fakeLeader) Tasks() ([]ledger.Task, error)             { return f.tasks, nil }
func (f *fakeLeader) Status(context.Context) (ft.Status, error) { return f.status, nil }

func (f *fakeLeader) RequestPoint(_ context.Context, r wire.PointRequest) (wire.PointProgress, error) {
	if !slices.Contains(f.requestIDs[r.Archive], r.ID) {
		f.requestIDs[r.Archive] = append(f.requestIDs[r.Archive], r.ID)
	}
	point := wire.PointSummary{Number: slices.Index(f.requestIDs[r.Archive], r.ID) + 1, Occasion: wire.Occasion{KeepS: r.KeepS}}
	return wire.PointProgress{Accepted: true, Point: &point}, nil
}

func (f *fakeLeader) ArchivedNames(_ context.Context, archive string) (map[string]string, error) {
	if len(f.requestIDs[archive]) == 0 {
		return nil, nil
	}
	return map[string]string{"u-1": "web"}, nil
}

func (f *fakeLeader) ArchivedGuest(_ context.Context, archive, _ string) (guest wire.ArchivedGuest, err error) {
	for i := range f.requestIDs[archive] {
		guest.Points = append(guest.Points, wire.PointSummary{Number: i + 1})
	}
	if len(guest.Points) == 0 {
		err = &ft.Fault{Code: ft.FaultRefused, Text: "no restore points"}
	}
	return guest, err
}

func TestAResumedTaskTakesNoSecondRestorePoint(t *testing.T) {
	f, s := newFakeLeader()
	web := published.RestorePointsRequest{GuestRequest: published.GuestRequest{Guest: "web"}}
	if list, err := s.ListRestorePoints(t.Context(), web); err != nil || len(list.RestorePoints) > 0 {
		t.Errorf("got %v, %v, want no restore points yet", list, err)
	}
	task := ledger.Task{ID: "t-1", Action: actionTakePoint, UUID: "u-1", Request: `{"request_id":"nightly"}`}
	for _, isResumed := range []bool{false, true} {
		j := s.newJob(task, func(string) {})
		fault := j.complete(t.Context(), isResumed)
		want := []published.RestorePoint{{Archive: "far", Number: 1, KeepS: 604800}, {Archive: "near", Number: 1, KeepS: 604800}}
		if d := cmp.Diff(want, j.saved.RestorePoints); fault != nil || d != "" {
			t.Errorf("%v (-want +got):\n%s", fault, d)
		}
	}
	web.Archive = "near"
	if list, err := s.ListRestorePoints(t.Context(), web); err != nil || !slices.Equal(list.RestorePoints, []published.RestorePoint{{Archive: "near", Number: 1}}) {
		t.Errorf("got %v, %v, want one restore point on near", list, err)
	}

	f.tasks = []ledger.Task{task}
	f.tasks[0].Ended = time.Now()
	if others, err := s.compareWithStored(task); err != nil || others.equal == nil {
		t.Errorf("a repeated request does not get the task that has succeeded: %v", err)
	}
	f.tasks[0].Error = &ft.Fault{}
	if others, err := s.compareWithStored(task); err != nil || others.equal != nil {
		t.Errorf("a repeated request does not replace the task that has failed: %v", err)
	}
}

func TestAnOldPowerTaskIsNotResumed(t *testing.T) {
	_, s := newFakeLeader()
	task := ledger.Task{Action: actionStop, UUID: "u-1", Request: `{"force":true}`, AuditInfo: ft.AuditInfo{At: time.Now().Add(-time.Hour)}}
	if fault := s.newJob(task, func(string) {}).complete(t.Context(), true); fault == nil || !strings.Contains(fault.Text, "not resumed") {
		t.Errorf("got %v, want the task to fail", fault)
	}
}

func (f *fakeLeader) Protect(_ context.Context, r wire.ProtectRequest) (wire.Protecting, error) {
	if !r.Check {
		f.protections = append(f.protections, r)
		f.status.Guests[0].Pair = "web"
		f.status.Pairs = []ft.PairStatus{{Name: "web", Mechanism: ft.MechanismMirror}}
	}
	return wire.Protecting{Pair: "web", Kind: ft.MechanismMirror, Host: f.status.Guests[0].Host}, nil
}

func (f *fakeLeader) Run(context.Context, string) (wire.RunView, error) { return wire.RunView{}, nil }

func (f *fakeLeader) WantReplicas(_ context.Context, r wire.WantReplicas) ([]wire.ReplicaProgress, error) {
	f.specs = append(f.specs, r.Specs...)
	f.status.Guests[0].Protection = ft.ProtectionLevelProtected
	return []wire.ReplicaProgress{{ReplicaRequest: ft.ReplicaRequest{ReplicaSpec: r.Specs[0], State: ft.RequestMet}}}, nil
}

// The leader was lost after it had unprotected a guest on shared storage and migrated it to host-b.
func TestTheNextLeaderProtectsAGuestOnSharedStorageAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, s := newFakeLeader()
		f.status.Pairs, f.status.Guests[0].Pair = nil, ""
		earlier := wire.ProtectRequest{Guest: "web", Kind: ft.MechanismMirror, Separation: ft.LevelPod, Hosts: wire.InheritedHosts(ft.GuestHosts{Preferred: "host-a"})}
		saved := savedState{Shared: &operation.SharedSwitch{Protection: earlier, To: "host-b", SecondaryHost: "host-a", Prefer: true}}
		task := ledger.Task{Action: actionSwitchover, UUID: "u-1", Request: `{"to":"host-b"}`, State: toJSON(saved)}
		if fault := s.newJob(task, func(string) {}).complete(t.Context(), true); fault != nil {
			t.Fatal(fault)
		}
		earlier.Hosts.Preferred = new(ft.HostID("host-b"))
		if d := cmp.Diff([]wire.ProtectRequest{earlier}, f.protections); d != "" || len(f.specs) != 1 || f.specs[0].Host != "host-a" {
			t.Errorf("got the replicas %+v, and the protections (-want +got):\n%s", f.specs, d)
		}
	})
}

// deleting is a leader whose guest is deleted while it is being started.
type deleting struct{ *fakeLeader }

func (d deleting) Power(context.Context, wire.PowerRequest) (wire.PowerResponse, error) {
	d.status.Guests, d.status.Pairs = nil, nil
	return wire.PowerResponse{}, &ft.Fault{Code: ft.FaultInput, Text: "no such guest"}
}

func TestATaskSaysThatItsGuestWasDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, s := newFakeLeader()
		s.Cluster = deleting{f}
		fault := s.newJob(ledger.Task{Action: actionStart, Guest: "web", UUID: "u-1", Request: "{}"}, func(string) {}).complete(t.Context(), false)
		if fault == nil || fault.Code != ft.FaultFailed || !strings.HasPrefix(fault.Text, "web was deleted") {
			t.Errorf("got %+v", fault)
		}
	})
}

func TestADeadHostHasNoFreeCapacity(t *testing.T) {
	for state, want := range map[ft.HostState]bool{ft.StateAlive: true, ft.StateDead: false} {
		h := ft.HostStatus{Usage: &ft.HostUsage{}}
		h.State = state
		if got := hostOf(&ft.Status{}, &h); (got.MemoryMiB != nil) != want {
			t.Errorf("%v: got the memory %+v", state, got.MemoryMiB)
		}
	}
}

func TestAFlagIsExplainedForTheAPI(t *testing.T) {
	for hint, want := range map[string]string{"use --force": "use --force; set force", "wait": "wait"} {
		if got := faultOf(explainFlag(&ft.Fault{Code: ft.FaultRefused, Text: "no", Hint: hint}, "--force", "set force")); got.Hint != want || got.Code != ft.FaultRefused {
			t.Errorf("got %+v, want the hint %q", got, want)
		}
	}
}
