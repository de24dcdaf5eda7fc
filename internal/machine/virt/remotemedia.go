package virt

import (
	"context"
	"errors"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"ftagent/internal/ft"
)

// For the block statistics of a running guest, libvirt makes QEMU look up the size of every image, including an unused ISO. QEMU
// holds the lock of the virtual CPUs meanwhile, so the guest stops for as long as the image's file server does not answer. This
// file keeps the Client from asking for those statistics periodically if a guest has such a medium.

// remoteMedia returns the media in a guest's drives that depend on another machine, or may do so.
func (c *Client) remoteMedia(ctx context.Context, f *cachedGuest) []ft.Medium {
	if len(f.dom.loadedDrives) == 0 {
		return nil
	}
	media, _ := c.Media(f.xml)             // The definition was parsed when the guest was cached.
	mounts, _ := os.ReadFile(c.mountTable) // Without the table, only statfs decides.
	return slices.DeleteFunc(media, func(m ft.Medium) bool {
		return !m.Drive || !m.Network && !c.mayBeRemote(ctx, string(mounts), m.Path)
	})
}

// mayBeRemote reports whether a file is not known to be on a disk of this host. mounts is the text of the mount table.
func (c *Client) mayBeRemote(ctx context.Context, mounts, file string) bool {
	if file == "" || strings.HasPrefix(file, "/dev/") {
		return false
	}
	dir := path.Dir(file)
	typ := mountType(mounts, file)
	isFUSE := typ == "fuse" || strings.HasPrefix(typ, "fuse.")
	if isFUSE || slices.Contains(clusterTypes, typ) || slices.Contains(otherNetworkTypes, typ) {
		return true
	}
	if _, wasChecked := c.clusterDirs.Load(dir); !wasChecked { // The path may lead to a file server through a symbolic link.
		c.onClusterFS(ctx, file)
	}
	return !c.isLocal(dir)
}

// mayAskForStatistics reports whether the block statistics of a running guest can be queried without the risk of stopping it. It
// returns false for a guest that has not been listed yet.
func (c *Client) mayAskForStatistics(ctx context.Context, uuid string) bool {
	c.mu.Lock()
	f := c.cache[uuid]
	c.mu.Unlock()
	return f != nil && len(c.remoteMedia(ctx, f)) == 0
}

// measureWithoutQEMU updates the disk sizes of a running guest that has remote media, and reports whether the measurement is
// complete. Only QEMU knows the size of a disk as the guest sees it, so QEMU has to be asked once for each disk. That is put off
// while a medium does not respond. Afterwards, only the allocated data is updated, from the image files.
func (c *Client) measureWithoutQEMU(ctx context.Context, f *cachedGuest, media []ft.Medium) bool {
	c.mu.Lock()
	hasAllSizes := f.hasAllSizes()
	sizes, pools := maps.Clone(f.sizes), c.pools
	c.mu.Unlock()
	if !hasAllSizes {
		return slices.ContainsFunc(media, func(m ft.Medium) bool { return c.hangs(ctx, m.Path) })
	}
	for _, d := range f.dom.disks {
		measured, isKnown := sizes[d.target]
		if !isKnown || pools.isSharedDisk(d) {
			continue
		}
		if s, err := c.stat(ctx, pools.fileOf(d)); err == nil {
			measured.data = min(measured.size, max(measured.data, uint64(s.Blocks)*sector))
			sizes[d.target] = measured
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	f.sizes = sizes
	return true
}

// hangs reports whether the file system of a file does not respond.
func (c *Client) hangs(ctx context.Context, file string) bool {
	_, err := syscallWithTimeout(ctx, c.statShared, statTimeout, file, syscall.Stat)
	return errors.Is(err, errMountHangs)
}
