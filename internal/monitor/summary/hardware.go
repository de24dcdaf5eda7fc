package summary

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Hardware describes the processors, memory, disks and addresses of a guest. It returns nil if h is nil.
func Hardware(h *wire.GuestHardware) []Detail {
	if h == nil {
		return nil
	}
	all := []Detail{{"processors", strconv.FormatInt(h.CPUs, 10)}, {"memory", ft.MiB(h.MemoryMiB).String()}}
	for _, disk := range h.Disks {
		description := disk.Target
		if disk.Bytes > 0 {
			description += ", " + DiskSize(disk).String()
		}
		all = append(all, Detail{"disk", joined(description, ", ", disk.Source)})
	}
	for _, nic := range h.Interfaces {
		addresses := cmp.Or(strings.Join(nic.Addresses, ", "), "not known")
		all = append(all, Detail{"address", fmt.Sprintf("%s (%s)", addresses, joined(nic.MAC, " on ", nic.Network))})
	}
	return all
}

// DiskSize returns the size of a disk, rounded up to whole MiB. It is 0 if the size is unknown.
func DiskSize(disk wire.GuestDisk) ft.MiB { return ft.MiB((disk.Bytes + 1<<20 - 1) >> 20) }
