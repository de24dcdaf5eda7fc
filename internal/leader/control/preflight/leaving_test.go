package preflight

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

func TestTheOldProcessOfASwitchedGuestDoesNotStay(t *testing.T) {
	for _, tt := range []struct {
		name  string
		role  ft.Role
		runs  bool
		from  ft.HostID // of the last switchover
		stays bool
	}{
		{name: "the report is from before the switchover", role: ft.RolePrimary, from: "host-f"},
		{name: "it is a replica that does not count yet", role: ft.RoleSecondary, from: "host-f"},
		{name: "somebody has started the old disks", role: ft.RoleSecondary, runs: true, from: "host-f", stays: true},
		{name: "no switchover explains it", role: ft.RolePrimary, from: "host-d", stays: true},
	} {
		old := ft.Guest{
			Name: "web", UUID: "uuid-web", State: ft.GuestRunning, Health: &ft.ReplicationHealth{Runs: tt.runs},
			Pair: &ft.PairMetadata{Name: "web", Mechanism: ft.MechanismMirror, Role: tt.role},
		}
		v := ft.View{Hosts: []ft.HostView{{Host: "host-f", State: ft.StateAlive, Fresh: true, Guests: []ft.Guest{old}}}}
		f := ft.Failover{Pair: "web", UUID: old.UUID, From: tt.from, To: "host-b", Planned: true, Switch: true, Phase: ft.FailoverDone}
		committed := ledger.Ledger{FailoverRecords: []ft.FailoverRecord{{Pair: "web", UUID: old.UUID, Host: f.To, Failover: &f}}}
		if got := leavers(&v, &committed, []ft.HostID{"host-f"}); (len(got) > 0) != tt.stays {
			t.Errorf("%s: got %+v, want it listed: %v", tt.name, got, tt.stays)
		}
	}
}
