package archive

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
	"ftagent/internal/archive/store/storetest"
	"ftagent/internal/archive/stream"
	"ftagent/internal/config"
	"ftagent/internal/ft/wire"
)

const (
	tpmKeys   = "the keys of BitLocker"
	tpmDomain = `<domain type="qemu"><os><type>hvm</type></os><devices><tpm><backend type="emulator" version="2.0"/></tpm></devices></domain>`
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// workerWithPassphrase returns the worker of a guest without restore points, on an archive that has a passphrase.
func workerWithPassphrase(t *testing.T) *guestWorker {
	w, _ := guestWorkerWith(t, config.DefaultArchive())
	w.archive.store.Passphrase = filepath.Join(t.TempDir(), "passphrase")
	w.guest, _ = w.archive.store.Guest(w.guest.UUID)
	must(t, os.WriteFile(w.archive.store.Passphrase, []byte("saved"), 0o600))
	return w
}

// publishWithTPM completes a backup of a guest that has a TPM and no disks.
func publishWithTPM(t *testing.T, w *guestWorker) store.Point {
	t.Helper()
	draft, err := w.guest.Draft()
	must(t, err)
	p := pull{Puller: w.archive.puller, guest: w.guest, draft: draft}
	point, err := p.publish(t.Context(), &exactPass{began: time.Now(), guest: wire.CatalogGuest{Name: "db"}, offer: stream.Offer{Definition: tpmDomain, TPM: []byte(tpmKeys)}})
	must(t, err)
	_, err = w.refreshSummary()
	must(t, err)
	return point
}

func wantNoPlainText(t *testing.T, dir string) {
	t.Helper()
	must(t, filepath.WalkDir(dir, func(file string, _ os.DirEntry, err error) error {
		if content, _ := os.ReadFile(file); strings.Contains(string(content), tpmKeys) {
			t.Errorf("%s has the TPM state in plain text", file)
		}
		return err
	}))
}

// wantRestored checks the TPM state that an export and a restore into the cluster get. If they get none, both must say so.
func wantRestored(t *testing.T, g store.Guest, point store.Point, want string) {
	t.Helper()
	guest, err := restore.Export(t.Context(), restore.Request{Guest: g, Point: point, Name: "db"}, filepath.Join(t.TempDir(), "db"))
	must(t, err)
	exported, _ := os.ReadFile(filepath.Join(guest.Dir, "swtpm", guest.UUID, "tpm2/tpm2-00.permall"))
	if notes := strings.Join(guest.Notes, "\n"); string(exported) != want || strings.Contains(notes, "its TPM is empty") != (want == "") {
		t.Errorf("the export has %q and the notes %q, want %q", exported, notes, want)
	}
	var request stream.HostRequest
	request.Source.Point = point.Number
	source, err := restore.OpenSource(t.Context(), g, request)
	must(t, err)
	if d, err := source.Describe(t.Context()); err != nil || string(d.TPM) != want || d.TPMLeftOut != (want == "") {
		t.Errorf("a host gets %+v, %v; want %q", d, err, want)
	}
}

func TestATPMStateIsEncryptedAndNothingElseNeedsItsPassphrase(t *testing.T) {
	w := workerWithPassphrase(t)
	if id := w.archive.report().PassphraseID; id != "" {
		t.Errorf("an archive without TPM states reports the passphrase %q", id)
	}
	first := publishWithTPM(t, w)
	wantRestored(t, w.guest, first, tpmKeys)
	if report := w.archive.report(); report.PassphraseID == "" || len(report.Problems) > 0 {
		t.Errorf("got %+v, want the passphrase's ID and no problem", report)
	}

	must(t, os.Remove(w.archive.store.Passphrase))
	wantRestored(t, w.guest, first, "")
	wantRestored(t, w.guest, publishWithTPM(t, w), "")
	if problems := w.archive.report().Problems; len(problems) != 1 || !strings.Contains(problems[0], "has no TPM state") {
		t.Errorf("got %q, want the missing TPM state", problems)
	}
	wantNoPlainText(t, w.guest.Dir)
}

func TestTheServiceEncryptsTheTPMStatesOfVersion07(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := workerWithPassphrase(t)
		draft, err := w.guest.Draft()
		must(t, err)
		_, err = draft.Publish(t.Context(), store.Point{Taken: time.Now()}, map[string][]byte{store.Original: []byte(tpmDomain), store.PlainTPM: []byte(tpmKeys)})
		must(t, errors.Join(err, storetest.Boot(w.guest, "booted", 1)))
		copied := filepath.Join(w.guest.RestoredDir("booted"), "swtpm", "uuid")
		must(t, errors.Join(os.MkdirAll(copied, 0o700), os.WriteFile(filepath.Join(copied, "permall"), []byte(tpmKeys), 0o600)))

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		w.runUpkeep(ctx)
		wantNoPlainText(t, w.guest.Dir)
		points, err := w.guest.Points()
		must(t, err)
		wantRestored(t, w.guest, points[0], tpmKeys)
	})
}
