package view

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

// countImages corrects the hosts' free capacity in the view with what only the leader knows, so that the planner sees the right
// numbers. A thin-provisioned replica that is being copied will grow to the size of its guest's data, so that space is
// subtracted. The space of a guest's old images is added if the guest needs a replica, because a resync reuses those images.
// The host grants that space to no other guest.
func countImages(v *ft.View) {
	pairs := make(map[string]*ft.Pair, len(v.Protected))
	for i := range v.Snapshot.Pairs {
		if p := &v.Snapshot.Pairs[i]; p.Mechanism.Has(ft.DiskReplica) && p.Primary != nil {
			pairs[p.Primary.UUID] = p
		}
	}
	for i := range v.Hosts {
		h := &v.Snapshot.Hosts[i]
		for n := range v.Hosts[i].Guests {
			g := &v.Hosts[i].Guests[n]
			p := pairs[g.UUID]
			if p == nil || !g.IsReplica() || reported.HasUniqueCopy(v, g.UUID, h.Name) { // The images of a unique copy stay.
				continue
			}
			isFormerHost := slices.Contains(p.Formers(), h.Name) && p.Suspended == ""
			needsReplicaHere := reported.MissingSecondaries(p) > 0 && !p.HasSecondaryOn(h.Name)
			switch {
			case isFormerHost && g.State.Active() && g.Pair.State().Synced(): // the old replica's process is replaced too, which frees its memory
				h.Free = h.Free.Add(g.Demand)
			case len(p.Secondaries) == 0, needsReplicaHere && (!g.State.Active() || g.Pair.State().Outdated()):
				h.Free.DiskGiB += g.Demand.DiskGiB
			default:
				h.Free.DiskGiB -= g.PendingGiB(p.Demand)
			}
		}
		h.Free = h.Free.Clamp(h.Capacity)
	}
}
