package ctl

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

const (
	appUUID = "0a0a0a0a-0000-4000-8000-000000000000"
	dbUUID  = "0d0d0d0d-0000-4000-8000-000000000000"
)

// shopCluster returns a cluster that runs the guests app and db of the application shop. They share the instants of three and two
// hours ago. The later restore points are separate, or damaged for one of them.
func shopCluster() *fake {
	point := func(number, hoursAgo int, instant string) wire.PointSummary {
		taken := time.Now().Add(-time.Duration(hoursAgo) * time.Hour)
		return wire.PointSummary{Number: number, Taken: taken, Occasion: wire.Occasion{Instant: instant, Application: "shop"}}
	}
	damaged := point(13, 1, "c")
	damaged.Damaged = "a checksum differs"
	f := restoreCluster(acceptAll)
	f.Reported.Guests = []overview.GuestStatus{
		{Name: "app", UUID: appUUID, Host: "host-a", State: overview.ServiceRunning},
		{Name: "db", UUID: dbUUID, Host: "host-b", State: overview.ServiceRunning},
	}
	f.Archived["far"] = agenttest.ArchivedGuests{
		appUUID: {Name: "app", Pair: "app", Points: []wire.PointSummary{point(1, 3, "a"), point(2, 2, "b"), point(3, 1, "c"), point(4, 0, "")}},
		dbUUID:  {Name: "db", Pair: "db", Points: []wire.PointSummary{point(11, 3, "a"), point(12, 2, "b"), damaged, point(14, 0, "")}},
	}
	return f
}

func TestSeveralGuestsGetOneInstant(t *testing.T) {
	for args, want := range map[string][]string{
		"app db":                    {"app will be restored from restore point 2 ", "db will be restored from restore point 12 ", "not all guests share the later"},
		"--application shop":        {"app will be restored from restore point 2 ", "db will be restored from restore point 12 "},
		"app db --at 150m":          {"app will be restored from restore point 1 ", "db will be restored from restore point 11 "},
		"db app --at 11 --no-start": {"app will be restored from restore point 1 ", "It stays off."},
	} {
		wantJointRestore(t, shopCluster(), args+" --dry-run --no-undo", exit.Done, want...)
	}
}

func TestSeveralGuestsAreRefusedWithoutOneInstant(t *testing.T) {
	for args, want := range map[string]string{
		"app db --at 3":             "restore point 13 of db is damaged",
		"app db --at 4":             "restore point 4 of app was not taken at one instant",
		"app db --at 4h":            "have no intact restore points from one instant up to the requested time",
		"app " + appUUID:            "app is named twice",
		"--application mail":        "there are restore points of shop",
		"--application shop --at 2": "name the guests, beginning with the one whose restore point is 2",
		"--application shop app":    "--application cannot be combined with GUEST",
		"app db --home":             "--home takes only one guest",
	} {
		wantJointRestore(t, shopCluster(), args+" --dry-run", exit.Usage, want)
	}
}

func TestARepeatedJointRestoreKeepsItsInstant(t *testing.T) {
	member := func(uuid string, host ft.HostID, point int, stage ft.RestoreStage) ft.RestoreProgress {
		progress := ft.RestoreProgress{UUID: uuid, Host: host, Source: ft.RestoreSource{Archive: "far", UUID: uuid, Point: point}, Stage: stage}
		progress.Members = []string{appUUID, dbUUID}
		progress.Waiting = stage != ft.RestoreDone
		progress.Shared = ft.JointState{At: "90m", WrittenOn: []ft.HostID{"host-a", "host-b"}}
		return progress
	}
	started, written := member(appUUID, "host-a", 1, ft.RestoreDone), member(dbUUID, "host-b", 11, ft.RestoreWriting)
	const keepsApp, keepsDB = "started restoring app from restore point 1 ", "started restoring db from restore point 11 "
	for name, open := range map[string][]ft.RestoreProgress{
		"db waits":          {started, written},
		"both have started": {started, member(dbUUID, "host-b", 11, ft.RestoreDone)},
		"app has no record": {written},
		"db has no record":  {started},
	} {
		t.Run(name, func(t *testing.T) {
			f := shopCluster()
			f.Reported.Restores = open
			for _, args := range []string{"app db", "app db --at 1", "db app --at 11", "app db --at 150m", "app db --at 90m"} { // By now, 90m means the next instant.
				wantJointRestore(t, f, args+" --dry-run", exit.Done, keepsApp, keepsDB)
			}
			wantJointRestore(t, f, "app db --at 2 --dry-run --no-undo", exit.Done, "app will be restored from restore point 2 ", "db will be restored from restore point 12 ")
		})
	}

	// db has its old data again, so it alone is rolled back.
	f := shopCluster()
	f.Reported.Restores = []ft.RestoreProgress{started}
	f.Reported.Guests[1].Host = "host-c"
	f.Reported.Guests[1].FailedOver = &overview.FailedOver{From: "host-b", Outdated: true}
	wantJointRestore(t, f, "app db --dry-run --no-undo", exit.Done, keepsApp, "db will be restored from restore point 11 ")
}

func wantJointRestore(t *testing.T, f *fake, args string, code int, parts ...string) {
	t.Helper()
	got := ftctl(t.Context(), f, strings.Fields("restore --in-place --archive far --socket /any "+args)...)
	says := strings.Join(strings.Fields(got.stdout+" "+got.stderr), " ")
	for _, part := range parts {
		if got.code != code || !strings.Contains(says, part) {
			t.Errorf("%s: got exit %d and %q, want exit %d and %q", args, got.code, says, code, part)
		}
	}
}

func TestAllGivesTheGuestsOfAnApplicationOneInstant(t *testing.T) {
	f := shopCluster()
	f.Reported.Guests = nil
	wantJointRestore(t, f, "--all --dry-run", exit.Done, "app will be recreated from restore point 2 ", "db will be recreated from restore point 12 ")
}
