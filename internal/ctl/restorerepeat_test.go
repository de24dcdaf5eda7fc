package ctl

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// restoreCluster returns a cluster that runs db, and whose archive has the restore points 6 and 8 of it. answer is the leader's answer to
// each request of a restore.
func restoreCluster(answer func(*fake, wire.RestoreRequest) error) *fake {
	points := []wire.PointSummary{{Number: 6, Taken: time.Now().Add(-time.Hour)}, {Number: 8, Taken: time.Now().Add(-time.Minute)}}
	f := &fake{Reported: overview.Status{
		Archives: []ft.Archive{{Name: "far"}}, GuestCount: &overview.GuestCount{Guests: 1},
		Guests: []overview.GuestStatus{{Name: "db", UUID: olderUUID, Host: "host-a", State: overview.ServiceRunning}},
	}}
	f.Archived = onFar(agenttest.ArchivedGuests{olderUUID: {Name: "db", Pair: "db", UUID: olderUUID, Points: points}})
	f.OnRestore = func(r wire.RestoreRequest) error { return answer(f, r) }
	f.Layout = numbered(2, 2, 2)
	return f
}

func acceptAll(*fake, wire.RestoreRequest) error { return nil }

func restoreFrom(point int, request string, stage ft.RestoreStage) ft.RestoreProgress {
	source := ft.RestoreSource{Archive: "far", UUID: olderUUID, Point: point}
	return ft.RestoreProgress{Guest: "db", UUID: olderUUID, Host: "host-a", Source: source, Request: request, Stage: stage}
}

func wantRestore(t *testing.T, f *fake, args string, code int, parts ...string) {
	t.Helper()
	got := ftctl(t.Context(), f, strings.Fields("restore --in-place --archive far --socket /any "+args)...)
	says := strings.Join(strings.Fields(got.stdout+" "+got.stderr), " ")
	for _, part := range parts {
		if got.code != code || !strings.Contains(says, part) {
			t.Errorf("%s: got exit %d and %q, want exit %d and %q", args, got.code, says, code, part)
		}
	}
}

func TestARollbackThatAnotherHasReplacedIsRefused(t *testing.T) {
	for name, tt := range map[string]struct {
		reported string // the request that the host reports after it has accepted this command's
		code     int
		says     string
		within   time.Duration
	}{
		"by a later request":            {"later", exit.Refused, "another command is restoring it from restore point 8 of the archive far", 5 * time.Second},
		"but not for a host's old news": {"earlier", exit.Unavailable, "no longer reports", 2 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := restoreCluster(func(f *fake, r wire.RestoreRequest) error {
					if r.ID != "dry-run" {
						f.Reported.Restores = []ft.RestoreProgress{restoreFrom(8, tt.reported, ft.RestoreFetching)}
					}
					return nil
				})
				f.Reported.Restores = []ft.RestoreProgress{restoreFrom(8, "earlier", ft.RestoreReady)}
				began := time.Now()
				wantRestore(t, f, "db --at 6 --yes --no-undo", tt.code, tt.says)
				if took := time.Since(began); took > tt.within {
					t.Errorf("the answer took %v", took)
				}
			})
		})
	}
}

func TestWhichPointARestoreTakesAfterAnUnfinishedOne(t *testing.T) {
	abandoned, stuck := restoreFrom(6, "earlier", ft.RestoreReady), restoreFrom(6, "earlier", ft.RestoreWriting)
	stuck.Error, stuck.Mixed = "no space", true
	for name, tt := range map[string]struct {
		open    ft.RestoreProgress
		deleted bool
		lost    *overview.LostGuest
		says    []string
	}{
		"a repeated rollback":         {open: abandoned, says: []string{"will be restored from restore point 6", "unfinished restore", "--at 8"}},
		"the guest was deleted since": {open: abandoned, deleted: true, says: []string{"from restore point 8"}},
		"after the commit":            {open: stuck, says: []string{"will be restored from restore point 6"}},
		"its images were lost since":  {open: abandoned, lost: &overview.LostGuest{InPlace: true}, says: []string{"point 8"}},
		"deleted after the commit":    {open: stuck, deleted: true, says: []string{"from restore point 6", "--at 8"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := restoreCluster(acceptAll)
			f.Reported.Restores = []ft.RestoreProgress{tt.open}
			f.Reported.Guests[0].Lost = tt.lost
			if tt.deleted {
				f.Reported.Guests = nil
			}
			wantRestore(t, f, "db --dry-run --no-undo", exit.Done, tt.says...)
		})
	}
}

func TestARepeatedRollbackKeepsTheWritesOfAGuestThatRunsAgain(t *testing.T) {
	f := restoreCluster(acceptAll)
	f.Reported.Restores = []ft.RestoreProgress{restoreFrom(6, "earlier", ft.RestoreDone)}
	for _, args := range []string{"db", "db --at 6", "db --at 30m"} {
		wantRestore(t, f, args+" --dry-run", exit.Done, "only completes that restore")
	}
	wantRestore(t, f, "db --at 8 --dry-run --no-undo", exit.Done, "will be restored from restore point 8")
}

func TestADryRunOfAllGuestsPredictsRefusals(t *testing.T) {
	t.Run("of the leader", func(t *testing.T) {
		f := restoreCluster(func(*fake, wire.RestoreRequest) error {
			return &ft.Fault{Code: ft.FaultRefused, Text: "another guest has the name"}
		})
		f.Reported.Guests = nil
		wantRestore(t, f, "--all --dry-run", exit.Refused, "another guest has the name")
	})
	t.Run("of the second guest with a name", func(t *testing.T) {
		f := restoreCluster(acceptAll)
		f.Reported.Guests = nil
		guests := f.Archived["far"]
		guests[newerUUID] = wire.ArchivedGuest{Name: "db", Pair: "db", Points: []wire.PointSummary{{Number: 1, Taken: time.Now()}}}
		wantRestore(t, f, "--all --dry-run", exit.Failed, "from restore point 1", "ftctl restore "+olderUUID+" --in-place --as")
	})
	t.Run("of the guest's host", func(t *testing.T) {
		f := restoreCluster(acceptAll)
		f.Reported.Guests[0].Lost = &overview.LostGuest{InPlace: true}
		f.PreviewErr = &ft.Fault{Code: ft.FaultRefused, Text: "no space"}
		wantRestore(t, f, "--all --dry-run", exit.Failed, "no space", "would fail")
	})
}

func TestTheAdviceForADeletedGuestDoesNotFindItsSuccessor(t *testing.T) {
	f := restoreCluster(acceptAll)
	f.Reported.Deleted = []ft.DeletedGuest{{Name: "db", UUID: olderUUID, Replicas: []ft.HostID{"host-b"}}}
	f.Reported.Guests[0].UUID = newerUUID
	wantRestore(t, f, "--all --dry-run", exit.Done, "ftctl failover "+olderUUID+" --force")
}

func TestTheForecastForAGuestThatIsOff(t *testing.T) {
	f := restoreCluster(acceptAll)
	f.Reported.Guests[0].State = overview.ServiceOff
	wantRestore(t, f, "db --dry-run --no-undo", exit.Done, "The guest is shut off on host-a, and is started afterwards")
}

func TestAGuestWithoutImagesNeedsNoUndoBeforeAnythingIsFetched(t *testing.T) {
	f := restoreCluster(func(_ *fake, r wire.RestoreRequest) error {
		if r.ID != "dry-run" {
			t.Errorf("the host has got the request %+v", r)
		}
		return nil
	})
	f.Reported.Guests[0].Lost = &overview.LostGuest{InPlace: true}
	wantRestore(t, f, "db --yes", exit.Refused, "--no-undo")
	wantRestore(t, f, "--all --yes", exit.Refused, "--no-undo")
	wantRestore(t, f, "db --dry-run", exit.Done, "The guest is restored on host-a, which has lost the guest's images")
}

func TestTheForecastSaysWhatHappensToAnOldCopy(t *testing.T) {
	for protection, want := range map[overview.ProtectionLevel]string{
		overview.ProtectionLevelDegraded: "An old copy that returns is stopped",
		overview.ProtectionLevelNone:     "An old copy that returns is stopped",
	} {
		f := restoreCluster(acceptAll)
		f.Reported.Guests[0].Protection = protection
		f.Reported.Guests[0].Lost = &overview.LostGuest{}
		wantRestore(t, f, "db --dry-run", exit.Done, want)
	}
}

func TestTheForecastNamesADiskWithoutData(t *testing.T) {
	f := restoreCluster(acceptAll)
	f.Reported.Guests = nil
	points := f.Archived["far"][olderUUID].Points
	points[1].Skipped = []string{"vda"}
	wantRestore(t, f, "db --dry-run", exit.Done, "disk vda will be empty", "restore point 6 is the last one that contains the disk")
	points[0].Skipped = []string{"vda"}
	wantRestore(t, f, "--all --dry-run", exit.Done, "disk vda will be empty")
}
