package server

import (
	"slices"
	"time"

	"ftagent/internal/ft"
)

// A block device has no modification time that the agent could compare with the time of a guest's exit (see exits.go). So the relay
// watches the kernel's count of written bytes, from the exit until the agent detaches the guest.

// deviceRest is how long a count must stay the same before the guest's own writes are taken to be complete. The kernel still writes
// out a device's cache after QEMU has exited.
const deviceRest = time.Second

// deviceWatch is what the relay knows about one block device of a guest whose process has exited.
type deviceWatch struct {
	count  ft.FileStat
	since  time.Time // when count was first seen
	rested bool      // the count has stayed the same for deviceRest
}

// observe records the current count, and reports whether another program than QEMU has written to the device.
func (w *deviceWatch) observe(now time.Time, count ft.FileStat) (isWritten bool) {
	count.Inode = 0 // It changes when a snapshot is taken.
	if count == w.count {
		w.rested = w.rested || now.Sub(w.since) >= deviceRest
		return false
	}
	w.count, w.since = count, now
	return w.rested && count.Bytes > 0 // The count restarts at 0 when a volume is activated.
}

// watchDevices adds the devices that have been written to since the last call to g.written. The caller holds g.mu, and the guest's
// process has exited. The counts come from /sys, which does not wait for a disk.
func (g *guest) watchDevices(now time.Time) {
	if g.devices == nil {
		g.devices = map[string]deviceWatch{}
	}
	for _, device := range g.Devices {
		count, err := g.server.o.DeviceStat(device)
		if err != nil || slices.Contains(g.written, device) { // Nothing can write to a volume that is not active.
			continue
		}
		watch := g.devices[device]
		if watch.observe(now, count) {
			g.written = append(g.written, device)
			g.server.exits.changed.Raise()
		}
		g.devices[device] = watch
	}
}
