package qemusim

import (
	"context"
	"errors"
	"fmt"

	"ftagent/internal/ft/wire"
)

// Reboot counts a reboot of a running guest, unless Host.Stubborn is set. The guest keeps its process and block graph.
func (h *Host) Reboot(ctx context.Context, uuid string) error {
	return h.on(ctx, uuid, func(d *Domain) error {
		if d.QEMU == nil {
			return errors.New("domain is not running")
		}
		if !h.Stubborn {
			d.Reboots++
		}
		return nil
	})
}

// bytesPerWrite is the size that GuestHardware assumes for each write of a guest.
const bytesPerWrite = 4096

// GuestHardware describes a guest. It has no operating system, and so no addresses.
func (h *Host) GuestHardware(ctx context.Context, uuid string) (hardware wire.GuestHardware, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error {
		def := d.Definition()
		hardware.CPUs, hardware.MemoryMiB = def.Demand.CPU, def.Demand.MemoryMiB
		for _, k := range def.Disks {
			hardware.Disks = append(hardware.Disks, wire.GuestDisk{Target: k.Target, Source: k.Image, Bytes: h.Sizes[k.Image]})
		}
		if d.QEMU != nil {
			hardware.WrittenBytes = new(uint64(d.QEMU.acknowledged) * bytesPerWrite)
		}
		for i, nic := range def.NICs {
			hardware.Interfaces = append(hardware.Interfaces, wire.GuestInterface{MAC: macOf(i), Network: nic.Bridge})
		}
		return nil
	})
	return hardware, err
}

// macOf returns the MAC address of a guest's interface with the given index.
func macOf(nic int) string { return fmt.Sprintf("52:54:00:00:00:%02x", nic+1) }
