package hostinfo

import (
	"io/fs"

	"ftagent/internal/ft"
)

// cpu returns the total and the free number of vCPUs. The total is the number of CPU threads multiplied by the overcommit
// ratio. used is the number of vCPUs of the active guests.
func (h *Observer) cpu(used int64) (capacity, free int64) {
	if c := h.o.Override.CPU; c != nil {
		return overridden(*c, used)
	}
	capacity = int64(float64(h.facts.Threads) * h.o.CPUOvercommit)
	return capacity, capacity - used
}

// memory sets the memory fields of capacity and free. used is the total demand of the active guests.
//
// Huge pages are counted separately, because only guests that are configured for huge pages can use them, and those guests
// cannot use ordinary memory. The hypervisor reports how many huge pages are free.
//
// Free ordinary memory is the capacity minus the memory of the active guests, but never more than MemAvailable minus the host's
// reserve. Both the capacity and this limit are multiplied by the overcommit ratio.
func (h *Observer) memory(used ft.Resources, capacity, free *ft.Resources) {
	huge, hugeFree := hugePages(h.facts.HugePages)
	if c := h.o.Override.MemoryMiB; c != nil {
		if huge > 0 { // the configured total covers ordinary memory first, and only the remainder counts as huge pages
			huge = max(0, min(*c-(h.facts.MemoryMiB-huge), huge))
		}
		capacity.MemoryMiB = *c
		capacity.HugeMiB = huge
		free.MemoryMiB = *c - used.MemoryMiB
		free.HugeMiB = huge - used.HugeMiB
		return
	}
	// The hypervisor has never answered.
	if h.facts.MemoryMiB == 0 {
		return
	}
	ordinary := h.usableMiB(h.facts.MemoryMiB - huge)
	ordinaryFree := ordinary - used.Ordinary()
	if available, err := AvailableMiB(h.o.FS); err != nil {
		h.logFallback("memory", err.Error())
	} else {
		h.logFallback("memory", "")
		ordinaryFree = min(ordinaryFree, h.usableMiB(available))
	}
	capacity.MemoryMiB = ordinary + huge
	capacity.HugeMiB = huge
	free.MemoryMiB = ordinaryFree + hugeFree
	free.HugeMiB = hugeFree
}

// usableMiB returns how much guests may use of an amount of memory outside huge pages. It subtracts the host's reserve and
// applies the overcommit ratio.
func (h *Observer) usableMiB(mib int64) int64 {
	return int64(float64(max(0, mib-int64(h.o.MemoryReserve))) * h.o.MemoryOvercommit)
}

// hugePages returns the total and the free memory in huge pages, in MiB. It ignores the ordinary 4 KiB pages that some versions
// of libvirt also list.
func hugePages(sizes []ft.HugePages) (total, free int64) {
	for _, p := range sizes {
		if p.SizeKiB > 4 {
			total += p.Total * p.SizeKiB
			free += min(p.Free, p.Total) * p.SizeKiB
		}
	}
	return total / 1024, free / 1024
}

// SpareMemory returns how much memory outside huge pages a guest could currently get, in MiB. This is MemAvailable minus the host's
// reserve, multiplied by the overcommit ratio. known is false if the memory capacity is overridden in the configuration, or if
// MemAvailable cannot be read.
func (h *Observer) SpareMemory() (mib int64, known bool) {
	available, err := AvailableMiB(h.o.FS)
	return h.usableMiB(available), err == nil && h.o.Override.MemoryMiB == nil
}

// AvailableMiB returns MemAvailable in MiB, plus the part of ZFS's cache that ZFS frees on demand, which the kernel does not count.
// root is the machine's root directory.
func AvailableMiB(root fs.FS) (mib int64, err error) {
	b, err := fs.ReadFile(root, meminfoPath)
	if err != nil {
		return 0, err
	}
	mib, err = parseAvailable(b)
	if err != nil {
		return 0, err
	}
	arcstats, _ := fs.ReadFile(root, arcstatsPath) // a host without ZFS has no such file
	return mib + parseShrinkableARC(arcstats), nil
}

// disk returns the total and the free space, in GiB, of the file systems that contain active storage pools. Each file system
// counts once. used is the total demand of the active guests. Their demands reduce the free space even before the pool has
// allocated them, as with the reserves of thin disks. If the pools are unknown (nil), disk space is treated as unlimited.
func (h *Observer) disk(used int64) (capacity, free int64) {
	if c := h.o.Override.DiskGiB; c != nil {
		return overridden(*c, used)
	}
	// The hypervisor has answered, but without its pools.
	if h.facts.Pools == nil && h.facts.MemoryMiB > 0 {
		h.logFallback("disk", "libvirt's storage pools could not be listed. Is virtstoraged running?")
		return overridden(ft.DiskUnlimited, used)
	}
	h.logFallback("disk", "")
	seen := map[string]ft.Pool{}
	for _, p := range h.facts.Pools {
		// A quota can make one pool smaller than its file system, so the largest values among the pools are used.
		before := seen[p.FileSystem]
		if p.FileSystem != "" {
			seen[p.FileSystem] = ft.Pool{CapacityGiB: max(p.CapacityGiB, before.CapacityGiB), FreeGiB: max(p.FreeGiB, before.FreeGiB)}
		}
		capacity += max(0, p.CapacityGiB-before.CapacityGiB)
		free += max(0, p.FreeGiB-before.FreeGiB)
	}
	for _, g := range h.guests {
		if g.State.Active() {
			free -= g.ReserveGiB()
		}
	}
	return capacity, min(free, capacity-used)
}
