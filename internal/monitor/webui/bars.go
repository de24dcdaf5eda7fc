package webui

import (
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// bar is the template data for a bar that shows how a host's memory or storage is divided. Short is zero unless running guests
// have taken a part of the reserve.
type bar struct {
	Name                               string
	Total, Used, Reserved, Free, Short ft.MiB
	// ReserveIsUnknown is true if the status does not have the host's reserve, which Used then includes.
	ReserveIsUnknown bool
}

// memoryBar returns the bar of a host's memory, or nil if that is unknown or the host is dead.
func memoryBar(h *overview.HostStatus) *bar {
	if h.State == ft.StateDead || h.Capacity.MemoryMiB <= 0 {
		return nil
	}
	b := &bar{Name: "Memory", Total: ft.MiB(h.Capacity.MemoryMiB), Free: ft.MiB(max(0, h.Unreserved().MemoryMiB))}
	if h.Usage == nil {
		b.ReserveIsUnknown = true
		b.Used = b.Total - b.Free
		return b
	}
	b.Used = ft.MiB(h.UsedMiB())
	b.Reserved = ft.MiB(h.Usage.Reserved.MemoryMiB)
	b.Short = ft.MiB(max(0, -h.Usage.Free.MemoryMiB))
	return b
}

// diskBar returns the bar of a host's storage, or nil if that is unknown or the host is dead.
func diskBar(h *overview.HostStatus) *bar {
	if h.State == ft.StateDead || h.Capacity.DiskGiB <= 0 || !h.Capacity.DiskKnown() {
		return nil
	}
	b := &bar{Name: "Disk", Total: ft.MiB(h.Capacity.DiskGiB << 10), Free: ft.MiB(h.Free.DiskGiB << 10)}
	b.ReserveIsUnknown = h.Usage == nil
	if h.Usage != nil {
		b.Reserved = ft.MiB(h.Usage.ReservedDiskGiB << 10)
	}
	b.Used = b.Total - b.Free - b.Reserved
	return b
}

// UsedWidth returns where the used part of the bar ends.
func (b *bar) UsedWidth() string { return b.width(b.Used) }

// TakenWidth returns where the reserved part of the bar ends, which follows the used part.
func (b *bar) TakenWidth() string { return b.width(b.Used + b.Reserved) }

func (b *bar) width(amount ft.MiB) string {
	return fmt.Sprintf("%.1f%%", 100*float64(min(max(0, amount), b.Total))/float64(b.Total))
}
