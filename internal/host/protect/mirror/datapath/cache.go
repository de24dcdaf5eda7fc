package datapath

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// A replica bypasses the page cache of its host, so that reads from the replica show what is really on its disk. The cache mode
// is changed in the running QEMU and not in the domain definition, for three reasons: a file system may not support O_DIRECT,
// the process may already be running, and the guest itself may later run in the process.

// directAlignment is the alignment in bytes that QEMU assumes for a file that it has reopened with O_DIRECT. If an image's size
// is not a multiple of it, QEMU could not write the end of the image.
const directAlignment = 4096

// BypassCache makes the images of a replica honour flushes, and use O_DIRECT where possible. It waits for the requests in
// flight.
func BypassCache(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec) error {
	return eachFile(ctx, q, disks, func(_ ft.DiskSpec, d Disk, file qmp.NodeInfo) error {
		if !file.Cache.Direct && d.Bytes%directAlignment == 0 {
			inMain, err := inMainThread(ctx, q, file.Name)
			// Change both settings in one step. With two steps, QEMU would flush the dirty pages of a cache=unsafe disk in its main loop.
			if inMain {
				err = q.ReopenCache(ctx, file.Name, true)
			}
			reopened := inMain && err == nil
			if reopened || !qmp.Answered(err) {
				return err
			}
		}
		if file.Cache.NoFlush {
			return q.ReopenCache(ctx, file.Name, file.Cache.Direct)
		}
		return nil
	})
}

// RestoreCache turns the page cache back on for the images whose definition asks for it. Call it before the guest moves into
// the replica's process.
func RestoreCache(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec) error {
	return eachFile(ctx, q, disks, func(spec ft.DiskSpec, _ Disk, file qmp.NodeInfo) error {
		if spec.Direct || !file.Cache.Direct {
			return nil
		}
		return qmp.IgnoreRefusal(q.ReopenCache(ctx, file.Name, false))
	})
}

// CachedDisk is a disk whose image can have dirty pages in the host's page cache.
type CachedDisk struct {
	Disk
	File qmp.NodeInfo // the lowest node of the image, which accesses the file or block device
}

// CachedDisks returns the disks that are written through a page cache.
func CachedDisks(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec) (all []CachedDisk, err error) {
	err = eachFile(ctx, q, disks, func(_ ft.DiskSpec, d Disk, file qmp.NodeInfo) error {
		if !file.Cache.Direct {
			all = append(all, CachedDisk{d, file})
		}
		return nil
	})
	return all, err
}

// eachFile calls do for each disk, with the node that accesses the file or block device of the disk's image. It skips disks
// without such a node.
func eachFile(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec, do func(ft.DiskSpec, Disk, qmp.NodeInfo) error) error {
	all, g, err := observe(ctx, q, disks)
	if err != nil {
		return err
	}
	nodes, err := q.QueryNamedBlockNodes(ctx)
	if err != nil {
		return err
	}
	for n, d := range all {
		name := protect.ImageBehind(d.Image)
		for childOf(g, name) != "" {
			name = childOf(g, name)
		}
		i := slices.IndexFunc(nodes, func(n qmp.NodeInfo) bool { return n.Name == name && (n.Driver == "file" || n.Driver == "host_device") })
		if i < 0 {
			continue
		}
		if err := do(disks[n], d, nodes[i]); err != nil {
			return fmt.Errorf("the cache of disk %s: %w", d.Name, err)
		}
	}
	return nil
}
