package qemusim

import (
	"fmt"

	"ftagent/internal/ft"
)

// This file simulates what libvirt remembers about a stopped guest. The world must be locked for all of its functions.

// Stop stops a guest's process cleanly, as virsh shutdown, destroy or managedsave does.
func (h *Host) Stop(uuid string, how ft.Stop) {
	d := h.domains[uuid]
	if how == ft.StopSaved {
		d.saved = d.Live
		d.saved.Waits = false // libvirt gives its memory to the next process
	}
	if d.QEMU.isStuck() { // libvirt has to kill it
		d.QEMU.crashed = "killed"
	}
	d.stop = how
	h.ends(d)
}

// Terminate ends a guest's process with SIGTERM. QEMU exits cleanly, and libvirt gives the same reason as for a power-off.
func (h *Host) Terminate(uuid string) {
	h.domains[uuid].exit = ft.ExitBySignal
	h.Stop(uuid, ft.StopShutOff)
}

// ForgetExits makes the agent miss the events about the processes that have ended, as a new connection to libvirt does.
func (h *Host) ForgetExits() {
	for _, d := range h.domains {
		if d.QEMU == nil && d.stop == ft.StopShutOff && !d.Killed {
			d.exit = ft.ExitUnobserved
		}
	}
}

// Saved reports whether the guest has saved memory. Its next process then uses the definition and metadata of the saved
// process.
func (d *Domain) Saved() bool { return d.saved != nil }

// RemoveSaved simulates virsh managedsave-remove. libvirt keeps reporting that the guest was saved.
func (d *Domain) RemoveSaved() { d.saved = nil }

// ForgetStops makes libvirt forget why guests have stopped, as its restart does.
func (h *Host) ForgetStops() {
	for _, d := range h.domains {
		if d.QEMU == nil {
			d.forgetStop()
		}
	}
}

func (d *Domain) forgetStop() {
	d.stop, d.Killed = ft.StopNone, false
	d.exit = ft.ExitExplained
}

// report returns a guest as libvirt reports it.
func (h *Host) report(d *Domain) ft.Guest {
	g := d.guest()
	if !h.w.ReportsStops {
		return g
	}
	protected := g.Pair != nil && g.Pair.Replication != nil
	switch {
	case protected && g.Pair.Role != ft.RolePrimary:
	case d.QEMU == nil && d.Killed:
		g.Stopped = ft.StopCrashed
	case !protected:
		g.Exit = d.exit
	case d.QEMU == nil && d.stop == ft.StopNone:
		g.Stopped, g.StopUnknown = ft.StopShutOff, true
	case d.QEMU == nil:
		g.Stopped, g.Exit = d.stop, d.exit
	case d.QEMU.ByOwner:
		g.Stopped = ft.StopPaused
	}
	return g
}

// CheckName refuses a name that another guest of the host has.
func (h *Host) CheckName(uuid, name string) error {
	for other, d := range h.domains {
		if other != uuid && d.Definition().Name == name {
			return fmt.Errorf("operation failed: domain '%s' already exists with uuid %s (libvirt error 9)", name, other)
		}
	}
	return nil
}
