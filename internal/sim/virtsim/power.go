package virtsim

import (
	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

// Install is like Start, but enables autostart and makes the guest's disk as large as its demand specifies.
func (h *Host) Install(g ft.Guest) {
	h.c.world.Lock()
	h.kvm.Sizes[qemusim.Ordinary(g.UUID, g.Name, 1, 1).In(h.kvm.GuestDir()).Disks[0].Image] = uint64(g.Demand.DiskGiB) << 30
	h.c.world.Unlock()
	h.Start(g)
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.kvm.Domain(g.UUID).Autostart = true
}

// PowerOff kills the host's guests and aborts the migrations from and to it. Afterwards its libvirt does not answer, and no
// QEMU can reach it.
func (h *Host) PowerOff() {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.frozen, h.unlinked = true, true
	for _, source := range h.c.hosts {
		for uuid, j := range source.jobs {
			if h.kvm.Domain(uuid) != nil {
				j.end()
			}
		}
	}
	h.kvm.Crash()
	h.hook.loseMemory()
}

// PowerOn boots the host: libvirt answers, and starts the guests that have autostart.
func (h *Host) PowerOn() {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.frozen, h.unlinked = false, false
	h.kvm.Boot()
}
