package virtsim

import (
	"fmt"
	"path"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

// CheckDisks makes the hosts describe their guests' disks and their own storage in the checks before a move, as libvirt hosts
// do. Otherwise those checks see only what SetNeeds and SetOffer have set.
func (c *Cluster) CheckDisks() {
	c.world.Lock()
	defer c.world.Unlock()
	c.checksDisks = true
}

// diskNeeds returns the disks that a move of a guest has to copy.
func diskNeeds(def *qemusim.Definition) (needs []ft.DiskNeed) {
	for _, disk := range def.Disks {
		needs = append(needs, ft.DiskNeed{Target: disk.Target, Path: disk.Image, Copy: true})
	}
	return needs
}

// withStorage returns an offer with the host's pools, and with the images that it has among those needed. The cluster's lock is
// held.
func (h *Host) withStorage(offer ft.HostOffer, needs ft.GuestNeeds) ft.HostOffer {
	offer.Pools = []ft.Pool{}
	for _, pool := range h.kvm.ActivePools() {
		offer.Pools = append(offer.Pools, ft.Pool{Name: pool.Name, Path: pool.Dir, Shared: pool.Shared, FreeGiB: ft.DiskUnlimited})
	}
	offer.Paths = map[string]bool{}
	for _, disk := range needs.Disks {
		offer.Paths[disk.Path] = h.kvm.Images[disk.Path]
	}
	return offer
}

// checkPools fails if libvirt could not create the images of a migrating guest, which keep their paths. The cluster's lock is
// held.
func (h *Host) checkPools(def *qemusim.Definition) error {
	for _, disk := range def.Disks {
		dir := path.Dir(disk.Image)
		if !slices.ContainsFunc(h.kvm.ActivePools(), func(pool ft.ImagePool) bool { return pool.Dir == dir }) {
			return fmt.Errorf("storage pool not found: no storage pool with matching target path '%s'", dir)
		}
	}
	return nil
}
