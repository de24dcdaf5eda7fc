package leader

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
)

func TestRestorePointsByHost(t *testing.T) {
	instance := func(host ft.HostID, role ft.Role, snapshots ...string) reportedInstance {
		return reportedInstance{host: &ft.HostView{Host: host}, guest: &ft.Guest{Pair: &ft.PairMetadata{Role: role}, LibvirtSnapshots: ft.NewLibvirtSnapshots(snapshots, nil)}}
	}
	all := []reportedInstance{instance("a", ft.RolePrimary, "new"), instance("b", ft.RoleSecondary, "old"), instance("c", ft.RoleSecondary)}
	for name, primary := range map[string]*reportedInstance{"it runs": &all[0], "it is shut off": nil} {
		own, left := libvirtSnapshotsOf(all, primary)
		want := ft.PairProtection{LibvirtSnapshots: all[0].guest.LibvirtSnapshots, SnapshotsElsewhere: map[ft.HostID]*ft.LibvirtSnapshots{"b": all[1].guest.LibvirtSnapshots}}
		if diff := cmp.Diff(ft.PairProtection{LibvirtSnapshots: own, SnapshotsElsewhere: left}, want); diff != "" {
			t.Errorf("%s: -got +want:\n%s", name, diff)
		}
	}
}

func TestEmptyDrives(t *testing.T) {
	instance := func(loaded ...string) *reportedInstance {
		return &reportedInstance{guest: &ft.Guest{LoadedDrives: loaded}}
	}
	if got := emptyDrives(instance("hdc", "hdd"), instance("hdd")); len(got) != 1 || got[0] != "hdc" {
		t.Errorf("%v, want hdc", got)
	}
}
