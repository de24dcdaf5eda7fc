package metadata

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
)

func TestAReleasedAgentTrustsNoUncomparedReplica(t *testing.T) {
	for _, tt := range []struct {
		name     string
		role     ft.Role
		outdated bool
		old, new string
		want     ft.ReplicationState
	}{
		{name: "a guest", role: ft.RolePrimary, want: ft.Protected},
		{name: "a replica", role: ft.RoleSecondary, want: ft.ReplicaInSync},
		{name: "an outdated one", role: ft.RoleSecondary, outdated: true, want: ft.ReplicaOutdated},
		{name: "a released agent reads the guest", role: ft.RolePrimary, old: "uncompared=", new: "unknown=", want: ft.Syncing},
		{name: "and the replica", role: ft.RoleSecondary, old: "uncompared=", new: "unknown=", want: ft.ReplicaInvalid},
		{name: "it has begun a resync", role: ft.RolePrimary, old: "state=", new: `next="host-c" state=`, want: ft.Syncing},
		{name: "it has made another replica", role: ft.RoleSecondary, old: `generation="3"`, new: `generation="4"`, want: ft.ReplicaInvalid},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := &ft.Replication{Generation: 3, State: ft.ProtectionProtected, Outdated: tt.outdated, Uncompared: true, ReplicaRequired: true}
			doc, err := FormatPair(ft.PairMetadata{Name: "web", Role: tt.role, Mechanism: ft.MechanismMirror, Replication: r}, Newer{})
			if err != nil {
				t.Fatal(err)
			}
			doc = strings.Replace(strings.Replace(doc, tt.old, tt.new, 1), "<pair", `<pair xmlns="`+PairNamespace+`"`, 1)
			m, err := ParsePair(doc)
			if err != nil || m.Metadata.State() != tt.want || m.Metadata.Replication.Uncompared != (tt.old == "") {
				t.Errorf("got %v, %v, want %v: %s", m.Metadata.State(), err, tt.want, doc)
			}
		})
	}
}
