package archive

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/archive/stream"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func TestAGuestStaysDeletedUntilItExistsAgain(t *testing.T) {
	worker, _ := guestWorkerWith(t, config.DefaultArchive(), time.Minute)
	worker.archive.cluster.allowedGuests.All = true
	uuid := worker.guest.UUID
	for _, step := range []struct {
		name    string
		catalog wire.Catalog
		want    bool
	}{
		{name: "missing"},
		{name: "deleted", catalog: wire.Catalog{Deleted: []string{uuid}}, want: true},
		{name: "forgotten by the cluster", want: true},
		{name: "defined again", catalog: wire.Catalog{Unoffered: []string{uuid}}},
		{name: "deleted again", catalog: wire.Catalog{Deleted: []string{uuid}}, want: true},
		{name: "restored", catalog: wire.Catalog{Guests: []wire.CatalogGuest{{UUID: uuid}}}},
	} {
		worker.archive.recordDeletions(step.catalog)
		described, err := describeGuest(t.Context(), worker.guest)
		if got := !described.Deleted.IsZero(); err != nil || got != step.want {
			t.Errorf("%s: got deleted %v and %v, want %v", step.name, got, err, step.want)
		}
	}
}

func TestAHostsRehearsalIsReported(t *testing.T) {
	worker, _ := guestWorkerWith(t, config.DefaultArchive(), time.Minute)
	a := worker.archive
	request := stream.HostRequest{Source: ft.RestoreSource{Point: 1}, Result: "invented"}
	if err := a.recordRehearsal(worker.guest, "host-c", request); err == nil {
		t.Error("an invented result is accepted")
	}
	request.Result = wire.TestBootFailed
	request.Failure = strings.Repeat("long\n", 1000)
	if err := a.recordRehearsal(worker.guest, "host-c", request); err != nil {
		t.Fatal(err)
	}
	got := a.report().Guests[worker.guest.UUID].Rehearsal
	if !got.Failed() || got.Of != "restore point 1 on host-c" || len(got.Error) != rehearsalErrorMax {
		t.Errorf("got %+v, want a failure of restore point 1 on host-c, with a shortened reason", got)
	}
}
