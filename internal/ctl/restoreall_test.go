package ctl

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/archive"
	"ftagent/internal/archive/store"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

const duplicateMACWarning = "the MAC address 52:54:00:aa:00:01 belongs to several guests (new, old)"

// archiveWithRetiredGuest has the guests "old", which was stopped half an hour ago, and "new", which has the same MAC address.
func archiveWithRetiredGuest(t *testing.T) (settings string) {
	t.Helper()
	point := func(guest string, age time.Duration, stopped bool) store.Point {
		return store.Point{Guest: guest, Pair: guest, Taken: time.Now().Add(-age), Occasion: wire.Occasion{Stopped: stopped}}
	}
	settings = archiveWith(t, map[string][]store.Point{
		olderUUID: {point("old", time.Hour, false), point("old", time.Minute, true)},
		newerUUID: {point("new", time.Minute, false)},
	})
	site, err := archive.Load(settings)
	if err != nil {
		t.Fatal(err)
	}
	for file, mac := range map[string]string{olderUUID + "/00000002": "52:54:00:AA:00:01", newerUUID + "/00000001": "52:54:00:aa:00:01"} {
		doc := `<domain><os/><devices><interface type="bridge"><mac address="` + mac + `"/></interface></devices></domain>`
		if err := os.WriteFile(filepath.Join(site.Directory, file+store.Original), []byte(doc), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return settings
}

func TestRestoreAllOnTheArchiveLeavesStoppedGuestsOff(t *testing.T) {
	settings := archiveWithRetiredGuest(t)
	for _, test := range []struct {
		args              string
		restored, leftOff []string
		warns             bool
	}{
		{args: "--all", restored: []string{"new"}, leftOff: []string{"old"}, warns: true},
		{args: "--all --at 30m", restored: []string{"old"}},
		{args: "--all --to " + t.TempDir(), restored: []string{"new", "old"}},
		{args: "old", restored: []string{"old"}},
	} {
		got := ftctl(t.Context(), &fake{}, strings.Fields("restore --dry-run -o json --config "+settings+" "+test.args)...)
		var answer struct {
			Guests  []struct{ Guest string }
			LeftOff []string `json:"left_off"`
		}
		if err := json.Unmarshal([]byte(got.stdout), &answer); err != nil || got.code != 0 {
			t.Fatalf("%s: got %+v, %v", test.args, got, err)
		}
		var restored []string
		for _, g := range answer.Guests {
			restored = append(restored, g.Guest)
		}
		if !slices.Equal(restored, test.restored) || !slices.Equal(answer.LeftOff, test.leftOff) {
			t.Errorf("%s: restores %v and leaves off %v, want %v and %v", test.args, restored, answer.LeftOff, test.restored, test.leftOff)
		}
		if strings.Contains(got.stderr, duplicateMACWarning) != test.warns {
			t.Errorf("%s: got %q, want a warning about the MAC address: %v", test.args, got.stderr, test.warns)
		}
	}
}

func TestRestoreAllInTheClusterLeavesStoppedGuestsOff(t *testing.T) {
	guest := func(name string, stopped bool, recoveryInstances ...ft.RecoveryInstance) wire.ArchivedGuest {
		point := wire.PointSummary{Number: 1, Taken: time.Now().Add(-time.Minute), Occasion: wire.Occasion{Stopped: stopped}}
		return wire.ArchivedGuest{Name: name, Pair: name, MACs: []string{"52:54:00:aa:00:01"}, Points: []wire.PointSummary{point}, RecoveryInstances: recoveryInstances}
	}
	idle, serving := ft.RecoveryInstance{Name: "twin", Connected: true}, ft.RecoveryInstance{Name: "twin", Connected: true, Running: true}
	for _, test := range []struct {
		name, flag string
		old, new   wire.ArchivedGuest
		inCluster  []overview.GuestStatus
		staysOff   bool
	}{
		{name: "stopped", flag: "--in-place", old: guest("old", true), new: guest("new", false), staysOff: true},
		{name: "running", flag: "--in-place", old: guest("old", false), new: guest("new", false)},
		{
			name: "beside a guest of the cluster", flag: "--in-place", old: guest("old", true), new: guest("new", false), staysOff: true,
			inCluster: []overview.GuestStatus{{Name: "new", UUID: newerUUID, State: overview.ServiceRunning}},
		},
		{name: "off on the archive", flag: "--home", old: guest("old", true, idle), new: guest("new", false, idle), staysOff: true},
		{name: "started on the archive", flag: "--home", old: guest("old", true, serving), new: guest("new", false, serving)},
	} {
		f := &fake{
			Reported: overview.Status{Archives: []ft.Archive{{Name: "far"}}, Guests: test.inCluster},
			Layout:   numbered(2, 2, 2),
			Archived: onFar(agenttest.ArchivedGuests{olderUUID: test.old, newerUUID: test.new}),
		}
		got := ftctl(t.Context(), f, "restore", "--all", test.flag, "--dry-run", "--socket", "/any")
		if got.code != 0 || !strings.Contains(got.stderr, duplicateMACWarning) {
			t.Errorf("%s: got %+v, want a warning about the MAC address", test.name, got)
		}
		if strings.Contains(got.stdout, "ftctl start old") != test.staysOff || strings.Contains(got.stdout, "ftctl start new") {
			t.Errorf("%s: got %q, want that only old may stay off: %v", test.name, got.stdout, test.staysOff)
		}
	}
}
