package failover

import (
	"testing"

	"ftagent/internal/ft"
)

// The guest's disk fails just after its arrival. It can be failed over only once the switchover has ended.
func TestASwitchoverEndsIfTheDiskOfItsTargetFails(t *testing.T) {
	f := ft.Failover{UUID: "u", Switch: true, Planned: true, Generation: 1}
	for failure, want := range map[string]bool{"": false, "Input/output error": true} {
		guest := ft.Guest{
			UUID: "u", State: ft.GuestPaused, Health: &ft.ReplicationHealth{LocalDiskError: failure},
			Pair: &ft.PairMetadata{Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 1}},
		}
		if got := isPromoted(&ft.HostView{Known: true, Guests: []ft.Guest{guest}}, f); got != want {
			t.Errorf("with the disk error %q: got %v, want %v", failure, got, want)
		}
	}
}
