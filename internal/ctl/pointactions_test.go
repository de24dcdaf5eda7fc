package ctl

import (
	"context"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/archive"
	"ftagent/internal/archive/store"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

func guestOnArchive(t *testing.T, settings string) store.Guest {
	t.Helper()
	site, err := archive.Load(settings)
	if err != nil {
		t.Fatal(err)
	}
	g, _ := site.Store().Guest(olderUUID)
	return g
}

func wantPoints(t *testing.T, f Cluster, args string, code int, want string) {
	t.Helper()
	got := ftctl(t.Context(), f, strings.Fields("points "+args)...)
	if got.code != code || !strings.Contains(got.stdout+got.stderr, want) {
		t.Errorf("%s: got %+v, want the code %d and %q", args, got, code, want)
	}
}

func TestTheArchiveDeletesWhatIsNotHeld(t *testing.T) {
	settings := archiveWith(t, map[string][]store.Point{olderUUID: {pointOfDB(2*time.Hour, ""), pointOfDB(time.Hour, "")}})
	g := guestOnArchive(t, settings)
	want := func(args string, code int, text string) {
		t.Helper()
		wantPoints(t, &fake{}, args+" --config "+settings, code, text)
	}
	want("db --delete --yes", exit.Refused, "still backed up")
	if err := g.SetDeleted(time.Now()); err != nil {
		t.Fatal(err)
	}
	want("", 0, "deleted on")
	want("db --hold 3", exit.Usage, "no restore point 3")
	want("db --hold 2 --keep 3m", exit.Usage, "want 1h")
	want("db --hold 2 --check", exit.Usage, "only one of")
	want("db --hold 2 --keep 90d --dry-run", 0, "would be held until")
	want("db --hold 1 --keep 90d --reason audit", 0, "is held until "+time.Now().Add(90*24*time.Hour).Format(time.DateOnly))
	want("db --hold 1 --keep 1d", exit.Usage, "--yes")
	want("db --delete --dry-run", 0, "1 of the 2 restore points of db would be deleted")
	want("db --delete --yes", 0, "audit, held until")
	want("db --delete --yes", exit.Refused, "is held")
	want("db --hold 1 --keep 0s --yes", 0, "no longer held")
	want("db --delete --yes", 0, "Deleted 1 restore point of db")
	if _, err := os.Stat(g.Dir); err == nil {
		t.Error("the guest's directory remains")
	}
}

func TestACheckRecordsDamageExceptInACopy(t *testing.T) {
	settings := archiveWith(t, map[string][]store.Point{olderUUID: nil})
	g := guestOnArchive(t, settings)
	draft, err := g.Draft()
	if err == nil {
		_, err = draft.Publish(t.Context(), pointOfDB(time.Hour, ""), map[string][]byte{store.Definition: []byte("intact")})
	}
	if err != nil {
		t.Fatal(err)
	}
	wantPoints(t, &fake{}, "db --check --config "+settings, 0, "match their checksums")
	if err := os.WriteFile(g.File(1, store.Definition), []byte("rot"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, flags := range []string{"--dir " + g.Dir + "/..", ""} {
		wantPoints(t, &fake{}, "db --check --config "+settings+" "+flags, exit.Failed, "1 damaged restore point")
		if points, _ := g.Points(); (points[0].Damaged != "") != (flags == "") {
			t.Errorf("%q: got the recorded damage %q", flags, points[0].Damaged)
		}
	}
}

func TestARollbackThatMeetsDamageDoesNotAdviseRepeatingIt(t *testing.T) {
	for damage, hint := range map[string]string{"rot": "choose another restore point", "": "to continue the restore"} {
		synctest.Test(t, func(t *testing.T) {
			wantRestore(t, restoreCluster(func(f *fake, r wire.RestoreRequest) error {
				if r.ID == "dry-run" || r.Do != wire.RestorePrepare {
					return nil
				}
				halted := restoreFrom(6, r.ID, ft.RestoreFetching)
				halted.Halted = true
				f.Reported.Restores = []ft.RestoreProgress{halted}
				f.Archived["far"][olderUUID].Points[0].Damaged = damage
				return nil
			}), "db --at 6 --yes --no-undo", exit.Failed, hint)
		})
	}
}

// forgetfulArchive accepts requests, and loses a check as a service does that is restarted.
type forgetfulArchive struct{ *fake }

func (forgetfulArchive) RequestPoint(_ context.Context, r wire.PointRequest) (wire.PointProgress, error) {
	return wire.PointProgress{CheckSince: time.Now(), Point: &wire.PointSummary{Number: r.Hold, Taken: time.Now(), Occasion: wire.Occasion{KeepS: r.KeepS}}}, nil
}

func TestTheClusterOnlyHoldsAndChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := forgetfulArchive{clusterWithRebuiltGuest()}
		wantPoints(t, f, "db --hold 1 --keep 90d --socket /any", 0, "held until "+time.Now().Add(90*24*time.Hour).Format(time.DateOnly))
		wantPoints(t, f, "db --hold 1 --keep 0s --socket /any", exit.Refused, "on the archive")
		wantPoints(t, f, "db --delete --yes --socket /any", exit.Refused, "on the archive")
		wantPoints(t, f, "db --check --socket /any", exit.Failed, "not completed the check")
		f.Reported.Archives = append(f.Reported.Archives, ft.Archive{Name: "near"})
		f.Archived["near"] = f.Archived["far"]
		wantPoints(t, f, "db --hold 1 --socket /any", exit.Usage, "--archive far")
		wantPoints(t, f, "db --hold 1 --archive near --socket /any", 0, "held until")
	})
}
