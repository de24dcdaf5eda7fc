package archive

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
	"ftagent/internal/archive/stream"
	"ftagent/internal/base/clock"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

const oneDay = 24 * time.Hour

// ask sends a request to the archive as a host does.
func ask[A any](t *testing.T, w *guestWorker, request stream.HostRequest) (answer A, err error) {
	t.Helper()
	w.archive.cluster.allowedGuests.All = true
	request.Source.UUID = w.guest.UUID
	near, far := net.Pipe()
	stop := clock.Go(t.Context(), func(ctx context.Context) { w.archive.serveHostRequest(ctx, stream.ToHost(far), "host-a", request) })
	err = stream.ToArchive(near).Receive(&answer)
	near.Close()
	stop()
	return answer, err
}

func askForHold(t *testing.T, w *guestWorker, point int, keep time.Duration) error {
	t.Helper()
	_, err := ask[wire.PointProgress](t, w, stream.HostRequest{Task: stream.HoldPoint, Take: wire.PointRequest{Hold: point, KeepS: int64(keep.Seconds())}})
	return err
}

// backUpDaily adds a restore point and expires the older ones, once a day. It returns the numbers of those that are left.
func backUpDaily(t *testing.T, w *guestWorker, days int) []int {
	t.Helper()
	for range days {
		time.Sleep(oneDay)
		publishWithTPM(t, w)
		must(t, w.guest.Expire(store.Rule{Every: oneDay}))
	}
	return numbersOf(t, w.guest)
}

func numbersOf(t *testing.T, g store.Guest) (numbers []int) {
	t.Helper()
	points, err := g.Points()
	must(t, err)
	for _, p := range points {
		numbers = append(numbers, p.Number)
	}
	return numbers
}

func TestAHoldLastsFromWhenItIsPlaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := workerWithPassphrase(t)
		publishWithTPM(t, w)
		time.Sleep(oneDay)
		publishWithTPM(t, w)
		must(t, askForHold(t, w, 1, 3*oneDay+time.Hour))
		if left := backUpDaily(t, w, 3); left[0] != 1 || w.currentState().summary.Held != 1 {
			t.Errorf("got %v and %+v, want restore point 1 held", left, w.currentState().summary)
		}
		if left := backUpDaily(t, w, 1); left[0] == 1 {
			t.Errorf("got %v after the hold", left)
		}
	})
}

func TestTheClusterHoldsOnlyWithinTheLimits(t *testing.T) {
	settings := config.DefaultArchive()
	settings.MaxRequested = 1
	w, _ := guestWorkerWith(t, settings, 2*time.Hour, time.Hour)
	_, err := ask[wire.PointProgress](t, w, stream.HostRequest{Task: stream.HoldPoint, Check: 1, Take: wire.PointRequest{Hold: 2, KeepS: 9000}})
	must(t, err) // The dry run must not use up max_requested.
	for _, tt := range []struct {
		point   int
		keep    time.Duration
		wantErr string
	}{
		{3, oneDay, "no restore point 3"}, {1, 366 * oneDay, "at most 365 days"}, {1, 90 * oneDay, ""}, {1, 89 * oneDay, "only the archive can shorten"},
		{1, 0, "only the archive can shorten"}, {1, -oneDay, "only the archive can shorten"}, {2, oneDay, "max_requested"}, {1, 365 * oneDay, ""},
	} {
		if err := askForHold(t, w, tt.point, tt.keep); (err == nil) != (tt.wantErr == "") || err != nil && !strings.Contains(err.Error(), tt.wantErr) {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}

func TestTheRestorePointBeforeASuspiciousBackupOutlastsTheAcknowledgement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := workerWithPassphrase(t)
		w.archive.cluster.allowedGuests.All = true
		draft, err := w.guest.Draft()
		must(t, err)
		_, err = draft.Publish(t.Context(), store.Point{Guest: "db", Taken: time.Now(), Occasion: wire.Occasion{SuspiciousBytes: 48 << 20}}, nil)
		must(t, err)
		left := backUpDaily(t, w, 10)
		if got := w.archive.report().Guests[w.guest.UUID].Suspicion; left[0] != 1 || got == nil || *got != (ft.Suspicion{Held: 1, Last: 1, Bytes: 48 << 20}) {
			t.Fatalf("got %v and %+v, want restore point 1 held and reported", left, got)
		}
		w.archive.acknowledgeSuspicions(wire.Catalog{AcknowledgedSuspicions: map[string]int{w.guest.UUID: 1}})
		if left := backUpDaily(t, w, 6); left[0] != 1 || len(w.archive.suspicions()) > 0 {
			t.Errorf("got %v and %q, want the hold without a warning", left, w.archive.suspicions())
		}
		if left := backUpDaily(t, w, 1); left[0] == 1 {
			t.Errorf("got %v a week after the acknowledgement", left)
		}
	})
}

func TestOnlyADeletedGuestLosesItsRestorePoints(t *testing.T) {
	for name, tt := range map[string]struct {
		keep, deletedFor, clusterBehind, hold time.Duration
		isClusterDown                         bool
		want                                  []int
	}{
		"by default":                {deletedFor: 999 * oneDay, want: []int{1, 2}},
		"unprotected":               {keep: oneDay, want: []int{1, 2}},
		"too early":                 {keep: 3 * oneDay, deletedFor: 2 * oneDay, want: []int{1, 2}},
		"minutes instead of months": {keep: 3 * time.Minute, deletedFor: 2 * oneDay, want: []int{1, 2}},
		"a wrong clock":             {keep: oneDay, deletedFor: 2 * oneDay, clusterBehind: 2 * oneDay, want: []int{1, 2}},
		"without the cluster":       {keep: oneDay, deletedFor: 2 * oneDay, isClusterDown: true, want: []int{1, 2}},
		"held":                      {keep: oneDay, deletedFor: 2 * oneDay, hold: oneDay, want: []int{1}},
		"due":                       {keep: oneDay, deletedFor: 2 * oneDay},
	} {
		settings := config.DefaultArchive()
		settings.KeepDeleted = tt.keep
		w, _ := guestWorkerWith(t, settings, 1001*oneDay, 1000*oneDay)
		must(t, w.guest.SetRetired(time.Now().Add(-999*oneDay)))
		if tt.deletedFor > 0 {
			must(t, w.guest.SetDeleted(time.Now().Add(-tt.deletedFor)))
		}
		if tt.hold > 0 {
			must(t, askForHold(t, w, 1, tt.hold))
		}
		if !tt.isClusterDown {
			w.archive.clusterTime.Store(new(time.Now().Add(-tt.clusterBehind)))
		}
		if got := w.archive.pendingDeletions(); (len(got) > 0) != (tt.keep > 0 && tt.deletedFor > 0) {
			t.Errorf("%s: got the notification %q", name, got)
		}
		must(t, w.expireDeleted())
		_, err := os.Stat(w.guest.Dir)
		if got := numbersOf(t, w.guest); !slices.Equal(got, tt.want) || (err == nil) != (len(got) > 0) {
			t.Errorf("%s: got %v (%v), want %v, and no empty directory", name, got, err, tt.want)
		}
	}
}

func TestARestoreThatMeetsDamageMarksTheRestorePoint(t *testing.T) {
	for name, restoreFrom := range map[string]func(*guestWorker, store.Point) error{
		"a rollback's check": func(w *guestWorker, _ store.Point) error {
			_, err := ask[any](t, w, stream.HostRequest{Task: stream.Verify, Source: ft.RestoreSource{Point: 1}})
			return err
		},
		"a rollback's description": func(w *guestWorker, _ store.Point) error {
			_, err := ask[any](t, w, stream.HostRequest{Task: stream.Describe, Source: ft.RestoreSource{Point: 1}})
			return err
		},
		"an export": func(w *guestWorker, p store.Point) error {
			_, err := restore.Export(t.Context(), restore.Request{Guest: w.guest, Point: p}, filepath.Join(t.TempDir(), "db"))
			return err
		},
	} {
		w := workerWithPassphrase(t)
		point := publishWithTPM(t, w)
		must(t, os.WriteFile(w.guest.File(1, store.Original), []byte("rot"), 0o600))
		failure := restoreFrom(w, point)
		listed, err := ask[wire.ArchivedGuest](t, w, stream.HostRequest{Task: stream.ListPoints})
		if must(t, err); failure == nil || !strings.Contains(failure.Error(), "is damaged") || listed.Points[0].Damaged == "" {
			t.Errorf("%s: got %v and %+v, want the restore point marked", name, failure, listed.Points)
		}
	}
}

func TestTheClusterCanRequestACheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := workerWithPassphrase(t)
		publishWithTPM(t, w)
		publishWithTPM(t, w)
		defer clock.Go(t.Context(), w.runChecks)()
		time.Sleep(time.Minute)
		_, err := BootLog(w.guest).Add(time.Now(), bootSource(1), wire.TestBoot{Result: wire.TestBootRan})
		must(t, errors.Join(err, os.WriteFile(w.guest.File(2, store.Definition), []byte("rot"), 0o600)))
		accepted, err := ask[wire.PointProgress](t, w, stream.HostRequest{Task: stream.CheckPoints})
		must(t, err)
		synctest.Wait()
		listed, err := ask[wire.ArchivedGuest](t, w, stream.HostRequest{Task: stream.ListPoints})
		must(t, err)
		first, second := listed.Points[0], listed.Points[1]
		if listed.IsChecking || !first.Checked.Equal(accepted.CheckSince) || first.Damaged != "" || second.Damaged == "" {
			t.Errorf("got %+v, want both checked at %v, and the second damaged", listed, accepted.CheckSince)
		}
		_, err = w.refreshSummary()
		if got := w.currentState().summary; err != nil || got.Damaged != 1 || !got.Checked.Equal(accepted.CheckSince) {
			t.Errorf("got %+v, %v; want the check and its result", got, err)
		}
		if first.TestBoot == nil || second.TestBoot != nil {
			t.Errorf("got the test boots %+v and %+v, want only the first", first.TestBoot, second.TestBoot)
		}
	})
}

func TestEncryptionCoversTheDefinitions(t *testing.T) {
	w := workerWithPassphrase(t)
	w.archive.puller.Settings.Encrypt = true
	point := publishWithTPM(t, w)
	files, _ := filepath.Glob(filepath.Join(w.guest.Dir, "0*"))
	for _, file := range files {
		if content, _ := os.ReadFile(file); strings.Contains(string(content), "<domain") {
			t.Errorf("%s has a definition in plain text", file)
		}
	}
	wantRestored(t, w.guest, point, tpmKeys)
	if got := w.archive.report().Guests[w.guest.UUID]; got.Encrypted != 1 || got.Points != 1 || !got.Checked.IsZero() {
		t.Errorf("got %+v, want one intact, encrypted restore point that was never checked", got)
	}
	reinstalled := w.archive.site
	reinstalled.File = filepath.Join(t.TempDir(), "archive.toml")
	if !reinstalled.HasLostEncryption() {
		t.Error("an archive without its settings would stop encrypting")
	}
	must(t, os.WriteFile(w.archive.store.Passphrase, []byte("another"), 0o600))
	if _, err := w.guest.OriginalDefinition(point); !errors.Is(err, store.ErrPassphrase) {
		t.Errorf("got %v with another passphrase", err)
	}
}

func TestJoinTurnsOnEncryptionWithoutOverrulingTheSettings(t *testing.T) {
	for content, want := range map[string]bool{"": true, "encrypt = true": true, "[[guest]]\npattern = 'db'": true, "encrypt = false": false} {
		file := filepath.Join(t.TempDir(), "archive.toml")
		must(t, os.WriteFile(file, []byte(content), 0o600))
		site, err := Load(file)
		must(t, err)
		refusal := errors.Join(site.CheckEncryptable(), site.EnableEncryption())
		if site, err = Load(file); err != nil || site.Encrypt != want || (refusal == nil) != want {
			t.Errorf("%q: got %v, %v and %v, want %v", content, site.Encrypt, refusal, err, want)
		}
	}
}
