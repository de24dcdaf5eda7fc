package lvm

import (
	"bytes"
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
)

// fakeGroup is a volume group whose volumes are files that hold guestData.
type fakeGroup struct {
	root   string
	listed string
}

var guestData = bytes.Repeat([]byte{7}, 4096)

func newFakeGroup(t *testing.T) *fakeGroup {
	g := &fakeGroup{root: t.TempDir(), listed: `  vg web uuid-1 -wi-a-----
  vg raid uuid-2 rwi-a-r---
  vg mounted uuid-3 -wi-ao----
  vg origin uuid-4 owi-a-s---
  vg snapshot uuid-5 swi-a-s---
  vg thin uuid-6 Vwi-a-tz--
  vg pool uuid-7 twi-a-tz--
  vg read-only uuid-8 -ri-a-----
  vg inactive uuid-9 -wi-------
  vg ftagent-wipe-0123456789abcdef uuid-10 -wi-a-----
`}
	err := errors.Join(os.MkdirAll(g.root+"/dev/vg", 0o700), os.Mkdir(g.root+"/etc", 0o700))
	for _, device := range g.devices() {
		err = errors.Join(err, os.WriteFile(g.root+device, guestData, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func (g *fakeGroup) devices() (all []string) {
	for line := range strings.Lines(g.listed) {
		all = append(all, "/dev/vg/"+strings.Fields(line)[1])
	}
	return all
}

func (g *fakeGroup) run(_ context.Context, args ...string) (string, error) {
	if args[0] == "lvs" {
		return g.listed, nil
	}
	g.listed = strings.Replace(g.listed, " "+args[2]+" ", " "+args[3]+" ", 1)
	return "", os.Rename(g.root+"/dev/vg/"+args[2], g.root+"/dev/vg/"+args[3])
}

func TestOnlyClosedThickVolumesAreSetAside(t *testing.T) {
	g := newFakeGroup(t)
	for _, device := range append(g.devices()[:9], "/dev/sda", "/dev/vg") {
		before := g.listed
		got, err := Program(g.run).setAside(t.Context(), g.root, device)
		want := device == "/dev/vg/web" || device == "/dev/vg/raid"
		if err != nil || got.IsSetAside != want || (g.listed != before) != want || got.IsOpen != (device == "/dev/vg/mounted") {
			t.Errorf("%s: got %+v and %v, want it renamed: %v", device, got, err, want)
		}
	}
}

func TestOnlyWhatThisHostHasSetAsideIsWiped(t *testing.T) {
	g := newFakeGroup(t)
	lvm := Program(g.run)
	if _, err := lvm.setAside(t.Context(), g.root, "/dev/vg/web"); err != nil {
		t.Fatal(err)
	}
	aside := g.devices()[0]
	if got, err := lvm.wipe(t.Context(), g.root, WipeStep{}); err != nil || !slices.Equal(got.Unwiped, []string{aside}) {
		t.Fatalf("got %+v and %v, want only %s listed", got, err, aside)
	}
	wantWiped := func(when, device string, want bool) {
		t.Helper()
		got, err := lvm.wipe(t.Context(), g.root, WipeStep{Device: device})
		wantContent := guestData
		if want {
			wantContent = make([]byte, len(guestData))
		}
		if content, _ := os.ReadFile(g.root + device); got.Wiped.IsDone != want || !bytes.Equal(content, wantContent) {
			t.Errorf("%s, %s: got %+v and %v, want it wiped: %v", device, when, got, err, want)
		}
	}
	for _, device := range g.devices()[1:] {
		wantWiped("which was not deleted", device, false)
	}
	closed := g.listed
	g.listed = strings.Replace(closed, "-wi-a-", "-wi-ao", 1)
	wantWiped("while it is open", aside, false)
	g.listed = closed
	os.WriteFile(g.root+"/etc/machine-id", []byte("other"), 0o600)
	wantWiped("on another host", aside, false)
	os.Remove(g.root + "/etc/machine-id")
	wantWiped("at last", aside, true)
}
