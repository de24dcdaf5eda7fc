package ctl

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/archive"
	"ftagent/internal/archive/store"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

const olderUUID, newerUUID = "0a0a0a0a-1b1b-2c2c-3d3d-4e4e4e4e4e4e", "fa0a0a0a-1b1b-2c2c-3d3d-4e4e4e4e4e4e"

const twoNetworks = `<domain><os/><devices><interface type="bridge"><source bridge="inner"/></interface>
	<interface type="bridge"><source bridge="outer"/></interface></devices></domain>`

// archiveWith returns the settings of an archive that has these manifests, by the UUIDs of their guests, and no images.
func archiveWith(t *testing.T, points map[string][]store.Point) (settings string) {
	t.Helper()
	site := archive.Site{File: filepath.Join(t.TempDir(), "archive.toml")}
	site.Directory = t.TempDir()
	err := site.Join(wire.ArchiveInvitation{})
	for uuid, all := range points {
		g, invalid := site.Store().Guest(uuid)
		err = errors.Join(err, invalid, store.MakeDir(g.Dir))
		for i, p := range all {
			p.Number = i + 1
			manifest, _ := json.Marshal(p)
			err = errors.Join(err, os.WriteFile(g.File(p.Number, ".json"), manifest, 0o600), os.WriteFile(g.File(p.Number, store.Original), []byte(twoNetworks), 0o600))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return site.File
}

func pointOfDB(age time.Duration, damaged string) store.Point {
	return store.Point{Guest: "db", Pair: "db", Taken: time.Now().Add(-age), Damaged: damaged}
}

func TestOfTwoGuestsWithOneNameTheNewerIsRestored(t *testing.T) {
	settings := archiveWith(t, map[string][]store.Point{olderUUID: {pointOfDB(time.Hour, "")}, newerUUID: {pointOfDB(time.Minute, "")}})
	got := ftctl(t.Context(), &fake{}, "restore", "--all", "--dry-run", "--config", settings)
	if got.code != exit.Failed || strings.Count(got.stdout, "would be restored") != 1 || !strings.Contains(got.stdout, "ftctl restore "+olderUUID+" --as") {
		t.Errorf("got %+v, want the newer guest restored, and the command for the older one", got)
	}
}

func TestRestoreSaysWhyItTakesAnEarlierPoint(t *testing.T) {
	settings := archiveWith(t, map[string][]store.Point{olderUUID: {pointOfDB(3*time.Hour, ""), pointOfDB(time.Hour, "rot"), pointOfDB(time.Minute, "rot")}})
	for at, want := range map[string]string{"0s": "2 restore points after", "30m": "1 restore point after", "2h": ""} {
		got := ftctl(t.Context(), &fake{}, "restore", "db", "--at", at, "--dry-run", "--config", settings)
		if got.code != 0 || !strings.Contains(got.stderr, want) || (got.stderr == "") != (want == "") {
			t.Errorf("--at %s: got %+v, want the warning %q", at, got, want)
		}
	}
}

func TestRestoreWarnsOfAPointWhoseTimeMayBeWrong(t *testing.T) {
	settings := archiveWith(t, map[string][]store.Point{olderUUID: {pointOfDB(3*time.Hour, ""), pointOfDB(90*time.Hour, ""), pointOfDB(time.Hour, "")}})
	for at, warns := range map[string]bool{"2h": true, "30m": false} {
		got := ftctl(t.Context(), &fake{}, "restore", "db", "--at", at, "--dry-run", "--config", settings)
		if got.code != 0 || strings.Contains(got.stderr, "set back before restore point 2") != warns {
			t.Errorf("--at %s: got %+v, want a warning: %v", at, got, warns)
		}
	}
}

// onFar returns the archive far with some guests.
func onFar(guests agenttest.ArchivedGuests) map[string]agenttest.ArchivedGuests {
	return map[string]agenttest.ArchivedGuests{"far": guests}
}

func TestTheClusterListsThePointsOfADeletedGuest(t *testing.T) {
	db := wire.ArchivedGuest{Name: "db", Points: []wire.PointSummary{{Number: 7, Occasion: wire.Occasion{KeepS: 3600, Reason: "an \x1b upgrade"}}}}
	f := &fake{Reported: overview.Status{Archives: []ft.Archive{{Name: "far"}}}, Archived: onFar(agenttest.ArchivedGuests{olderUUID: db})}
	for args, want := range map[string]string{"points": "are no longer backed up: db", "points db": `an \x1b upgrade, kept for`} {
		if got := ftctl(t.Context(), f, append(strings.Fields(args), "--socket", "/any")...); got.code != 0 || !strings.Contains(got.stdout, want) {
			t.Errorf("%s: got %+v, want %q", args, got, want)
		}
	}
}

func TestRestoreRefusesAFlagWithoutEffect(t *testing.T) {
	for args, want := range map[string]string{
		"--home --at 2h":       "--at cannot be combined with --home",
		"--in-place --to /tmp": "--to cannot be combined with --in-place",
		"--in-place --remove":  "--remove cannot be combined with --in-place",
		"--no-undo":            "--no-undo needs --in-place",
		"--file /etc/fstab":    "--file needs --to",
	} {
		if got := ftctl(t.Context(), &fake{}, strings.Fields("restore db "+args)...); got.code != 2 || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: got %+v, want exit 2 and %q", args, got, want)
		}
	}
}

func TestWhatRestoreSaysAboutItsFlags(t *testing.T) {
	settings := archiveWith(t, map[string][]store.Point{olderUUID: {pointOfDB(3*time.Hour, ""), pointOfDB(time.Hour, "rot"), pointOfDB(time.Minute, "")}})
	for _, test := range []struct {
		flags, says, saysNot string
		fails                bool
	}{
		{flags: "--at 1 -o json", says: `"point": 1`, saysNot: "damaged"},
		{flags: "--at 2", says: "point 2 is damaged", fails: true},
		{flags: "--at 4", says: "db has no restore point 4", fails: true},
		{flags: "--at 2207-01-05", says: "is in the future"},
		{flags: "--original-format", says: "needs --to", fails: true},
		{flags: "--network br0", says: "were separate"},
		{flags: "--network keep --network inner=outer", says: "were separate"},
		{flags: "--network inner=br0 --network outer=br1", says: "would be restored", saysNot: "were separate"},
		{flags: "--network iner=br0", says: `no interface was on "iner"`, fails: true},
	} {
		got := ftctl(t.Context(), &fake{}, append([]string{"restore", "db", "--dry-run", "--config", settings}, strings.Fields(test.flags)...)...)
		said := got.stdout + got.stderr
		if (got.code != 0) != test.fails || !strings.Contains(said, test.says) || test.saysNot != "" && strings.Contains(said, test.saysNot) {
			t.Errorf("got %+v, want %+v", got, test)
		}
	}
}
