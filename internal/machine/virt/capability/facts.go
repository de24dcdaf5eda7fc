package capability

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"ftagent/internal/base/saturating"
	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/capsxml"

	"github.com/digitalocean/go-libvirt"
)

// Facts describes this host's hypervisor, CPUs, memory and storage pools. It uses a task connection, because a storage pool can
// be slow, and so can libvirt when it probes the QEMU binaries after its start.
func (pr *Prober) Facts(ctx context.Context) (ft.NodeFacts, error) {
	var f ft.NodeFacts
	var libVersion uint64
	var capabilities string
	err := pr.daemon.WithTaskConn(ctx, func(k *daemon.Conn) (err error) {
		if f.Hypervisor, libVersion, err = versions(ctx, k); err != nil {
			return err
		}
		if f.Threads, f.MemoryMiB, err = threadsAndMemory(ctx, k); err != nil {
			return err
		}
		if capabilities, err = daemon.Call(ctx, k, "capabilities", func(lv driver.Link) (string, error) { return lv.ConnectGetCapabilities() }); err != nil {
			return err
		}
		if f.CPU, err = pr.hostFeatures(ctx, k); err != nil {
			return err
		}
		f.HugePages, err = hugePagesIn(ctx, k, capabilities)
		return err
	})
	if err != nil {
		return ft.NodeFacts{}, err
	}
	f.InHugePages = pr.guests.InHugePages()
	// Unable lists the kinds of protection that this host cannot run.
	f.Unable = pr.unsupportedProtection(ctx, libVersion, capabilities, pr.guests.Entries)
	f.Pools, err = pr.store.ReadPools(ctx)
	return f, err
}

// versions returns a description of the libvirt and QEMU versions, and libvirt's version number (virConnectGetLibVersion,
// virConnectGetVersion). A missing QEMU is reported in the description, and is not an error.
func versions(ctx context.Context, k *daemon.Conn) (text string, lib uint64, err error) {
	lib, err = daemon.Call(ctx, k, "version", func(lv driver.Link) (uint64, error) { return lv.ConnectGetLibVersion() })
	if err != nil {
		return "", 0, err
	}
	s := "libvirt " + formatVersion(lib)
	qemu, err := daemon.Call(ctx, k, "version of QEMU", func(lv driver.Link) (uint64, error) { return lv.ConnectGetVersion() })
	switch {
	case err == nil:
		return s + ", QEMU " + formatVersion(qemu), lib, nil
	case errors.As(err, new(*daemon.Error)):
		return s + ", no QEMU", lib, nil
	}
	return "", 0, err
}

func formatVersion(n uint64) string {
	return fmt.Sprintf("%d.%d.%d", n/1000000, n/1000%1000, n%1000)
}

// threadsAndMemory returns the number of online threads (virNodeGetInfo) and the memory (virNodeGetMemoryStats, which is the
// kernel's MemTotal). virNodeGetInfo reports too little memory if some was hot-plugged.
func threadsAndMemory(ctx context.Context, k *daemon.Conn) (threads, mib int64, err error) {
	threads, err = daemon.Call(ctx, k, "node info", func(lv driver.Link) (int64, error) {
		_, _, cpus, _, _, _, _, _, err := lv.NodeGetInfo()
		return int64(cpus), err
	})
	if err != nil {
		return 0, 0, err
	}
	mib, err = daemon.Call(ctx, k, "memory of the node", func(lv driver.Link) (int64, error) {
		const allCells = -1
		_, n, err := lv.NodeGetMemoryStats(0, allCells, 0) // This call only returns the number of statistics.
		if err != nil {
			return 0, err
		}
		stats, _, err := lv.NodeGetMemoryStats(n, allCells, 0)
		for _, s := range stats {
			if s.Field == "total" {
				return saturating.Int64(s.Value >> 10), err // KiB
			}
		}
		return 0, errors.Join(err, libvirt.Error{Code: uint32(libvirt.ErrNoSupport), Message: "it does not report the total"})
	})
	return threads, mib, err
}

// hugePages reads the pools of huge pages from virConnectGetCapabilities, and the free ones from virNodeGetFreePages.
// It asks for each NUMA cell separately and only for the cell's own sizes, because the call fails for a cell without
// memory. Pages that cannot be queried count as used.
func hugePages(ctx context.Context, k *daemon.Conn) ([]ft.HugePages, error) {
	doc, err := daemon.Call(ctx, k, "capabilities", func(lv driver.Link) (string, error) { return lv.ConnectGetCapabilities() })
	if err != nil {
		return nil, err
	}
	return hugePagesIn(ctx, k, doc)
}

// hugePagesIn is like hugePages, but uses capabilities XML that the caller has already read.
func hugePagesIn(ctx context.Context, k *daemon.Conn, doc string) ([]ft.HugePages, error) {
	cells, err := capsxml.Pages(doc, os.Getpagesize()>>10)
	if err != nil {
		return nil, err
	}
	bySize := map[int64]ft.HugePages{}
	for _, c := range cells {
		sizes := make([]uint32, len(c.Pages))
		for i, p := range c.Pages {
			sizes[i] = uint32(p.SizeKiB)
		}
		free, err := daemon.Call(ctx, k, "free huge pages", func(lv driver.Link) ([]uint64, error) { return lv.NodeGetFreePages(sizes, c.ID, 1, 0) })
		if err != nil && !errors.As(err, new(*daemon.Error)) {
			return nil, err
		}
		for i, p := range c.Pages {
			all := bySize[p.SizeKiB]
			all.SizeKiB = p.SizeKiB
			all.Total += p.Total
			if i < len(free) {
				n := min(saturating.Int64(free[i]), p.Total)
				all.Free += n
				if all.FreeOf == nil {
					all.FreeOf = map[int]int64{}
				}
				all.FreeOf[int(c.ID)] = n
			}
			bySize[p.SizeKiB] = all
		}
	}
	return slices.SortedFunc(maps.Values(bySize), func(a, b ft.HugePages) int { return cmp.Compare(a.SizeKiB, b.SizeKiB) }), nil
}

// hostCells returns this host's NUMA cells (virConnectGetCapabilities), or nil if libvirt does not report them.
func hostCells(ctx context.Context, k *daemon.Conn) ([]int, error) {
	doc, err := daemon.Call(ctx, k, "capabilities", func(lv driver.Link) (string, error) { return lv.ConnectGetCapabilities() })
	if err != nil {
		return nil, err
	}
	all, err := capsxml.Cells(doc)
	var cells []int
	for _, x := range all {
		cells = append(cells, x.ID)
	}
	return cells, err
}
