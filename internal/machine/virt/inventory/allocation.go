package inventory

import (
	"fmt"

	"ftagent/internal/base/saturating"
	"ftagent/internal/ft"
	"ftagent/internal/machine/lvm"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/diskxml"

	"github.com/digitalocean/go-libvirt"
)

// DiskSize holds the size of a disk as its guest sees it, and the allocated data, both in bytes.
type DiskSize struct{ Size, Data uint64 }

// blockSizes reads the size of each disk, by target name, from libvirt's block statistics. A disk is missing from the result if
// the statistics omit it, as they do for a busy guest.
//
// The statistics list an image's backing files after the image, under the same name. Their data is added up, because a replica
// is one flat image. The target of a backup or block copy follows, also under that name, and is not counted.
func blockSizes(ps driver.Params, disks []diskxml.Writable, active bool) map[string]DiskSize {
	allocationSuffix := libvirt.DomainStatsBlockSuffixAllocation
	if active { // For an active guest, "allocation" is only the highest offset that QEMU has written to.
		allocationSuffix = libvirt.DomainStatsBlockSuffixPhysical
	}
	sizes, backingFilesLeft := map[string]DiskSize{}, map[string]int{}
	for _, disk := range disks {
		backingFilesLeft[disk.Target] = disk.BackingFiles
	}
	for i := range min(ps.Number(libvirt.DomainStatsBlockCount), uint64(len(ps))) {
		prefix := fmt.Sprintf("%s%d", libvirt.DomainStatsBlockPrefix, i)
		target := ps.Text(prefix + libvirt.DomainStatsBlockSuffixName)
		s, isBacking := sizes[target]
		if isBacking {
			backingFilesLeft[target]--
			if backingFilesLeft[target] < 0 {
				continue // This entry is the target of a backup or block copy.
			}
		} else {
			s.Size = ps.Number(prefix + libvirt.DomainStatsBlockSuffixCapacity)
		}
		data := ps.Number(prefix + allocationSuffix)
		if data == 0 { // The allocation is unknown.
			data = s.Size
		}
		s.Data = min(saturating.Add(s.Data, data), s.Size)
		if s.Size > 0 {
			sizes[target] = s
		}
	}
	return sizes
}

// countDisks sets the disk space that a guest needs on another host, and lists its thin-provisioned disks. Disks on shared
// storage need no space there, and are skipped.
func (c *Cache) countDisks(g *ft.Guest, disks []diskxml.Writable, sizes map[string]DiskSize, pools diskxml.Storage, thinVolumes lvm.Volumes) {
	var size, data, space ft.MiB
	for _, disk := range disks {
		file, measured := pools.FileOf(disk), sizes[disk.Target]
		if pools.IsSharedDisk(disk) || c.files.WasOnClusterFS(file) || measured.Size == 0 {
			continue
		}
		if disk.Dense {
			measured.Data = measured.Size
		}
		thin := ft.ThinDisk{Target: disk.Target, Data: ft.MiB(max(1, saturating.CeilDiv(measured.Data, 1<<20))), Size: ft.MiB(saturating.CeilDiv(measured.Size, 1<<20))}
		size += thin.Size
		data += thin.Data
		space += thin.Space()
		if thin.Data < thin.Size {
			thin.Pool = pools.PoolOf(file)
			g.Thin = append(g.Thin, thin)
		} else if v, isThin := thinVolumes.At(file); isThin {
			// A thin LVM volume was counted in full above, because QEMU sees no holes in it.
			thin.Pool = v.Group + "/" + v.Pool
			thin.Data = min(thin.Size, ft.MiB(v.Used>>20))
			g.Thin = append(g.Thin, thin)
		}
	}
	g.DataGiB = data.TenthsOfGiB()
	g.CopyGiB, g.Demand.DiskGiB = data.WholeGiB(), space.WholeGiB()
	if size.WholeGiB() > g.CopyGiB {
		g.SizeGiB = size.WholeGiB()
	}
	if g.Pair != nil {
		*g = g.CountedAs(g.Pair.Mechanism)
	}
}
