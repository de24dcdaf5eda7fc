package restore

import (
	"slices"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// The status lists a deleted guest under its new name as soon as one replica is renamed. The other one still has the old name.
func TestARestorePrefersHostsWithoutAReplicaOfADeletedNamesake(t *testing.T) {
	const uuid = "01010101-0000-4000-8000-000000000000"
	for _, name := range []string{"db", ft.NameWhenDeleted("db", uuid)} {
		status := overview.Status{Deleted: []ft.DeletedGuest{{Name: name, UUID: uuid, Replicas: []ft.HostID{"c", "d"}}}}
		one := Restoration{Lost: &overview.LostGuest{Kept: []ft.HostID{"e"}}}
		one.Request.Guest = "db"
		want := [][]ft.HostID{{"e", "c", "d"}, {"e", "c", "d"}, {"e"}, nil}
		if got := one.hostsToAvoid(status); !slices.EqualFunc(got, want, slices.Equal) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
