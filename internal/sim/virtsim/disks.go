package virtsim

import (
	"ftagent/internal/ft"
)

// Attach hot-plugs a disk into a running guest, after its other disks.
func (h *Host) Attach(uuid string, k ft.DiskSpec) {
	h.kvm.Attach(uuid, k, len(h.Disks(uuid)))
	h.changed()
}

// AttachLive is like Attach, but leaves the guest's persistent definition alone.
func (h *Host) AttachLive(uuid string, k ft.DiskSpec) {
	h.kvm.AttachLive(uuid, k, len(h.Disks(uuid)))
	h.changed()
}

// Detach takes a disk away from a running guest.
func (h *Host) Detach(uuid, target string) {
	h.kvm.Detach(uuid, target)
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.kvm.Domain(uuid).QEMU.Emit("DEVICE_DELETED", "{}")
	h.changed()
}

// Disks returns the disks that a guest runs with.
func (h *Host) Disks(uuid string) []ft.DiskSpec {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	return h.kvm.Domain(uuid).Definition().Disks
}

// CountWrite makes QEMU count a write to each disk of a guest.
func (h *Host) CountWrite(uuid string) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.kvm.Domain(uuid).QEMU.Wrote++
}

// FailImage makes the creation of an image fail with err. A nil error makes it succeed again.
func (h *Host) FailImage(image string, err error) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.kvm.Fail["create "+image] = err
}

// BlockNodes returns the block nodes of a guest's QEMU.
func (h *Host) BlockNodes(uuid string) []string {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	return h.kvm.Domain(uuid).QEMU.Nodes()
}

// Scans returns the number of full copies and full comparisons of replica disks on this host.
func (h *Host) Scans() int {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	return h.kvm.Scans
}
