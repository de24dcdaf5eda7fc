package view

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

func TestRestorePointsByHost(t *testing.T) {
	instance := func(host ft.HostID, role ft.Role, snapshots ...string) reported.Instance {
		return reported.Instance{Host: &ft.HostView{Host: host}, Guest: &ft.Guest{Pair: &ft.PairMetadata{Role: role}, LibvirtSnapshots: ft.NewLibvirtSnapshots(snapshots, nil)}}
	}
	all := []reported.Instance{instance("a", ft.RolePrimary, "new"), instance("b", ft.RoleSecondary, "old"), instance("c", ft.RoleSecondary)}
	for name, primary := range map[string]*reported.Instance{"it runs": &all[0], "it is shut off": nil} {
		own, left := libvirtSnapshotsOf(all, primary)
		want := ft.PairProtection{LibvirtSnapshots: all[0].Guest.LibvirtSnapshots, SnapshotsElsewhere: map[ft.HostID]*ft.LibvirtSnapshots{"b": all[1].Guest.LibvirtSnapshots}}
		if diff := cmp.Diff(ft.PairProtection{LibvirtSnapshots: own, SnapshotsElsewhere: left}, want); diff != "" {
			t.Errorf("%s: -got +want:\n%s", name, diff)
		}
	}
}

func TestEmptyDrives(t *testing.T) {
	instance := func(loaded ...string) *reported.Instance {
		return &reported.Instance{Guest: &ft.Guest{LoadedDrives: loaded}}
	}
	if got := emptyDrives(instance("hdc", "hdd"), instance("hdd")); len(got) != 1 || got[0] != "hdc" {
		t.Errorf("%v, want hdc", got)
	}
}
