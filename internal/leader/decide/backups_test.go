package decide

import (
	"maps"
	"slices"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/leader/archives"
	"ftagent/internal/leader/verify"
)

func TestAReplicaInSyncIsBackedUpAlthoughItsHostCouldNotStartTheGuest(t *testing.T) {
	noBridge := func(g *ft.Guest) { g.Unready = "no bridge" }
	one := func(t *testing.T) *world {
		return mirrorWorld(t, leader.FailoverAuto, func(g *ft.Guest) { g.Pair.Replication.ReplicaRequired = true })
	}
	off := func(t *testing.T) *world {
		w, _ := stoppedWorld(t)
		return w
	}
	for name, tt := range map[string]struct {
		world  func(*testing.T) *world
		host   ft.HostID
		change func(*world, *ft.Guest)
		want   []ft.HostID
	}{
		"no bridge":            {one, "host-b", func(_ *world, g *ft.Guest) { noBridge(g) }, []ft.HostID{"host-b"}},
		"no link":              {one, "host-b", func(_ *world, g *ft.Guest) { noLink(g) }, []ft.HostID{"host-b"}},
		"one of two":           {twoReplicas, "host-d", func(_ *world, g *ft.Guest) { noBridge(g) }, []ft.HostID{"host-d", "host-f"}},
		"both":                 {twoReplicas, "host-d", func(w *world, g *ft.Guest) { noBridge(g); noLink(w.webOn("host-f")) }, []ft.HostID{"host-d", "host-f"}},
		"it is outdated, too":  {twoReplicas, "host-f", func(w *world, g *ft.Guest) { noBridge(g); w.keepsOnly("host-b", 4, 3) }, []ft.HostID{"host-d"}},
		"the guest runs alone": {one, "host-b", func(w *world, g *ft.Guest) { noBridge(g); runsStandalone(w.webOn("host-e")) }, nil},
		"the guest is off":     {off, "host-b", func(_ *world, g *ft.Guest) { noBridge(g) }, []ft.HostID{"host-b"}},
		"its image is missing": {off, "host-b", func(_ *world, g *ft.Guest) { g.Unready, g.ImageMissing = "no image", true }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := tt.world(t)
			tt.change(w, w.webOn(tt.host))
			s, v := overview.Status{Guests: []overview.GuestStatus{w.webLine()}}, w.view()
			catalog := archives.Catalog(&s, &v, &w.ledger, ft.OpenedGuests{All: true})
			if got := slices.Sorted(maps.Keys(catalog.Guests[0].Replicas)); !slices.Equal(got, tt.want) {
				t.Errorf("got the replicas %q, want %q", got, tt.want)
			}
			if _, _, refusal := verify.Bootable(&v, "web", tt.host); refusal == nil {
				t.Error("the replica would be test-booted")
			}
		})
	}
}
