package ctl

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/archive"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// applicationCluster returns a cluster whose archive has app, which starts after db. requests receives the last request for each guest.
func applicationCluster(memoryMiB int64, requests *[]wire.RestoreRequest) *fake {
	guest := func(name, uuid string, after ...string) wire.ArchivedGuest {
		return wire.ArchivedGuest{
			Name: name, Pair: name, UUID: uuid, Start: ft.StartOrder{After: after}, Demand: ft.Resources{CPU: 1, MemoryMiB: memoryMiB},
			Networks: []wire.GuestNetwork{{Kind: "bridge", Name: "lan"}}, Points: []wire.PointSummary{{Number: 1, Taken: time.Now().Add(-time.Hour)}},
		}
	}
	guests := agenttest.ArchivedGuests{olderUUID: guest("app", olderUUID, "db"), newerUUID: guest("db", newerUUID)}
	record := func(r wire.RestoreRequest) error {
		*requests = append(slices.DeleteFunc(*requests, func(earlier wire.RestoreRequest) bool { return earlier.Guest == r.Guest }), r)
		return nil
	}
	return &fake{Reported: overview.Status{Archives: []ft.Archive{{Name: "far"}}}, Layout: numbered(2, 2, 2), Archived: onFar(guests), OnRestore: record}
}

func restoreDryRun(t *testing.T, f *fake, args string) result {
	return ftctl(t.Context(), f, strings.Fields("restore --dry-run --socket /any --archive far "+args)...)
}

func TestARehearsalRunsOnOneHostInItsOrder(t *testing.T) {
	var requests []wire.RestoreRequest
	if got := restoreDryRun(t, applicationCluster(1, &requests), "app db --isolated"); got.code != 0 || len(requests) != 2 {
		t.Fatalf("got %+v and the requests %+v", got, requests)
	}
	first, second := requests[0], requests[1]
	if first.Guest != "ftagent-rehearsal-db" || first.Host != second.Host || len(first.Networks)+len(first.CopyNetworks) > 0 {
		t.Errorf("got %+v, want db first, on the same host as app, and without networks", requests)
	}
	want := []*wire.RehearsalMember{{Ports: 2, AllPorts: 4, Awaited: true}, {FirstPort: 2, Ports: 2, AllPorts: 4}}
	if diff := cmp.Diff([]*wire.RehearsalMember{first.Rehearsal, second.Rehearsal}, want); diff != "" {
		t.Errorf("the members differ (-got +want):\n%s", diff)
	}
}

func TestARehearsalNeedsMemoryForAllItsGuests(t *testing.T) {
	var requests []wire.RestoreRequest
	var mostFree int64
	for _, h := range numbered(2, 2, 2).Hosts {
		mostFree = max(mostFree, h.Free.MemoryMiB)
	}
	f := applicationCluster(mostFree*2/3, &requests)
	if got := restoreDryRun(t, f, "app db --isolated"); got.code != exit.Refused || !strings.Contains(got.stderr, "of memory") || len(requests) > 0 {
		t.Errorf("both guests: got %+v and %d requests, want a refusal before any request", got, len(requests))
	}
	if got := restoreDryRun(t, f, "db --isolated"); got.code != 0 {
		t.Errorf("one guest: got %+v", got)
	}
}

func TestACopyIsConnectedOnlyByHostsThatChangeItsAddresses(t *testing.T) {
	for _, args := range []string{"db --as test --network lan=br1", "db --in-place --as test --network lan=br1"} {
		var requests []wire.RestoreRequest
		got := restoreDryRun(t, applicationCluster(1, &requests), args)
		if got.code != 0 || !strings.Contains(got.stdout, "connected to br1 with new MAC addresses") {
			t.Fatalf("%s: got %+v", args, got)
		}
		if r := requests[0]; len(r.Networks) > 0 || !slices.Equal(r.CopyNetworks, []string{"lan=br1"}) {
			t.Errorf("%s: got the networks %q, and %q for a copy", args, r.Networks, r.CopyNetworks)
		}
	}
}

func TestRestoreAllSkipsADeletedGuest(t *testing.T) {
	deletedAt := time.Now().Add(-10 * time.Second)
	settings := archiveWithRetiredGuest(t)
	site, _ := archive.Load(settings)
	stored, _ := site.Store().Guest(newerUUID)
	if err := stored.SetDeleted(deletedAt); err != nil {
		t.Fatal(err)
	}
	f := applicationCluster(1, new([]wire.RestoreRequest))
	guests := f.Archived["far"]
	deleted := guests[newerUUID]
	deleted.Deleted = deletedAt
	guests[newerUUID] = deleted
	for args, wantSkipped := range map[string]bool{
		"--all --config " + settings: true, "--all --at 30s --config " + settings: false, "new --config " + settings: false,
		"--all --in-place": true, "--all --in-place --at 30s": false, "--all --isolated --archive far": true,
	} {
		got := ftctl(t.Context(), f, strings.Fields("restore --dry-run --socket /any "+args)...)
		isSkipped := strings.Contains(got.stderr, "is skipped, because it was deleted")
		isRestored := strings.Contains(got.stdout, "ftagent-restored-new") || strings.Contains(got.stdout, "db will be")
		if got.code != 0 || isSkipped != wantSkipped || isRestored == wantSkipped {
			t.Errorf("%s: got %+v, want skipped: %v", args, got, wantSkipped)
		}
	}
}
