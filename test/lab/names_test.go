//go:build lab

package lab

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// A guest is renamed, and answers to its new name on both hosts. The chain of images that it leaves behind is named as a whole.
//
//test:long
//test:long-debian13
func TestARenamedGuest(t *testing.T) {
	const name = "web für 数据库"
	clearProtected()
	g := newIdle(t, `<interface type='bridge'><source bridge='br0'/>`)
	t.Cleanup(func() {
		for _, h := range hosts { // most do not have it
			_ = labErr("virsh", string(h), "destroy", name)
			_ = labErr("virsh", string(h), "undefine", name, "--snapshots-metadata")
		}
	})
	g.resynced(func() {
		lab(t, "virsh", "host-b", "destroy", "web")
		lab(t, "virsh", "host-b", "domrename", "web", name)
		lab(t, "virsh", "host-b", "start", name)
	})
	g.types("status", name)
	g.types("switch", name, "--yes")
	g.mirrored(t, "host-b")
	lab(t, "virsh", "host-c", "snapshot-create-as", name, "top", "--disk-only")
	eventually(t, time.Minute, "the switch back", func() error { return typed("switch", name, "--leave-snapshots", "--yes") })
	g.mirrored(t, "host-c")

	lab(t, "virsh", "host-b", "suspend", name)
	if _, errs, code := ftctl(t, g.at, "switch", name, "--yes"); code != 5 {
		t.Errorf("the switch of a paused guest: exit %d: %s", code, errs)
	}
	lab(t, "virsh", "host-b", "resume", name)
	if out := g.ftctl(t, "unprotect", name, "--yes"); strings.Contains(out, "migrat") {
		t.Errorf("unprotect says:\n%s", out)
	}
	eventually(t, time.Minute, "the alarm names the base", func() error {
		s, err := status(t, g.at)
		if !slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool {
			return a.Code == ft.AlarmKeptImage && strings.Contains(a.Text, "may also use: "+idleImage)
		}) {
			return fmt.Errorf("%v: %w", s.Alarms, err)
		}
		return nil
	})
}
