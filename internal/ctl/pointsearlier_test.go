package ctl

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// clusterWithRebuiltGuest has an old point of a deleted guest, and a new point of the guest that was rebuilt under its name.
func clusterWithRebuiltGuest() *fake {
	guests := agenttest.ArchivedGuests{
		olderUUID: {Name: "db", Points: []wire.PointSummary{{Number: 77, Taken: time.Now().Add(-48 * time.Hour)}}},
		newerUUID: {Name: "db", Points: []wire.PointSummary{{Number: 1, Taken: time.Now().Add(-time.Minute)}}},
	}
	return &fake{Archived: onFar(guests), Reported: overview.Status{
		Archives:   []ft.Archive{{Name: "far", Opened: ft.OpenedGuests{All: true}}},
		GuestCount: &overview.GuestCount{},
		Guests:     []overview.GuestStatus{{Name: "db", UUID: newerUUID, State: overview.ServiceRunning, Archived: []ft.Archived{{Archive: "far", Points: 1}}}},
	}}
}

func TestTheClusterFindsAnEarlierGuestWithTheSameName(t *testing.T) {
	command := "ftctl restore " + olderUUID + " --in-place --as db"
	for args, want := range map[string]string{
		"points":                        "an earlier db (" + olderUUID + ")",
		"points -o json":                olderUUID,
		"points db":                     command,
		"points db -o json":             olderUUID,
		"points " + olderUUID:           "77",
		"restore db --in-place --at 1d": command + " --at 1d",
		"restore db --in-place --at 77": command + " --at 77",
	} {
		got := ftctl(t.Context(), clusterWithRebuiltGuest(), append(strings.Fields(args), "--socket", "/any")...)
		if !strings.Contains(got.stdout+got.stderr, want) || (got.code == 0) != strings.HasPrefix(args, "points") {
			t.Errorf("%s: got %+v, want %q", args, got, want)
		}
	}
	if got := ftctl(t.Context(), clusterWithRebuiltGuest(), "restore", "db", "--in-place", "--at", "9d"); strings.Contains(got.stderr, olderUUID) {
		t.Errorf("got %+v, although the earlier guest has no point of that age either", got)
	}
}

func TestTheClusterListsSeveralDeletedGuestsWithOneName(t *testing.T) {
	f := clusterWithRebuiltGuest()
	f.Reported.Guests = nil
	got := ftctl(t.Context(), f, "points", "db", "--socket", "/any")
	if got.code != 0 || !strings.Contains(got.stdout, olderUUID) || !strings.Contains(got.stdout, newerUUID) {
		t.Errorf("got %+v, want the points of both guests", got)
	}
}

func TestAcknowledgeConfirmsTheCopyOfThePassphrase(t *testing.T) {
	f := &fake{Reported: overview.Status{Alarms: []ft.Alarm{{Code: ft.AlarmPassphrase, Archive: "far", Text: "keep a copy"}}}}
	if got := ftctl(t.Context(), f, "archive", "acknowledge", "far"); got.code == 0 || !strings.Contains(got.stdout+got.stderr, "keep a copy") {
		t.Errorf("got %+v, want the warning and a question", got)
	}
}

func TestAcknowledgeShowsTheWarningsOfItsArchive(t *testing.T) {
	f := &fake{Reported: overview.Status{Alarms: []ft.Alarm{{Code: ft.AlarmBackupReduced, Archive: "far", Change: "far was removed", Text: "far was removed; if intended, run ftctl archive acknowledge far"}}}}
	for name, want := range map[string]string{"far": "far was removed\n", "near": "no warning to acknowledge"} {
		if got := ftctl(t.Context(), f, "archive", "acknowledge", name, "--yes"); got.code != 0 || !strings.Contains(got.stdout+got.stderr, want) {
			t.Errorf("%s: got %+v, want %q", name, got, want)
		}
	}
}
