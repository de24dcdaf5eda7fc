package inventory

import (
	"context"
	"maps"

	"ftagent/internal/ft"
	"ftagent/internal/machine/hostfs"
)

// Two queries make QEMU look up the size of every image, including an unused ISO (qmp.LooksUpEveryImage). QEMU holds the lock of the
// virtual CPUs meanwhile, so the guest stops for as long as the image's file server does not answer. There are three rules for a
// guest with a medium on such a server, of which hostfs.Files.CheckMedia implements the last two:
//
//   - libvirt is not asked periodically for the guest's block statistics, for which it sends one of the queries.
//   - Just before a query, the agent asks the server for the medium's attributes, and does not send the query unless it has answered.
//   - A periodic query (qmp.Periodic) is sent only if the kernel has cached that answer, so that QEMU does not reach the server. NFS
//     caches it for 3 s by default, and SMB for 1 s. No other file system is relied on. On FUSE, for example, QEMU 8.0 and later also
//     send an ioctl, which always reaches the server.

// remoteMedia returns the media in a guest's drives that depend on another machine, or may do so.
func (c *Cache) remoteMedia(ctx context.Context, f *Entry) []ft.Medium {
	if len(f.Summary.LoadedDrives) == 0 {
		return nil
	}
	media, _ := c.store.Editor().Media(f.XML) // The definition was parsed when the guest was cached.
	return c.files.OnFileServers(ctx, media)
}

// cached returns what the Cache knows about a guest, or nil if the guest has not been listed yet.
func (c *Cache) cached(uuid string) *Entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cache[uuid]
}

// RemoteMediaOf is like remoteMedia. It returns nil for a guest that has not been listed yet, whose QEMU has only just opened its media.
func (c *Cache) RemoteMediaOf(ctx context.Context, uuid string) []ft.Medium {
	if f := c.cached(uuid); f != nil {
		return c.remoteMedia(ctx, f)
	}
	return nil
}

// MayAskForStatistics reports whether the block statistics of a running guest can be queried without the risk of stopping it. It
// returns false for a guest that has not been listed yet.
func (c *Cache) MayAskForStatistics(ctx context.Context, uuid string) bool {
	f := c.cached(uuid)
	return f != nil && len(c.remoteMedia(ctx, f)) == 0
}

// measureWithoutQEMU updates the disk sizes of a running guest that has remote media, and reports whether the measurement is
// complete. Only QEMU knows the size of a disk as the guest sees it, so QEMU has to be asked once for each disk, and again when an
// image has been enlarged. That is put off while a medium does not respond. Otherwise only the allocated data is updated, from the
// image files.
func (c *Cache) measureWithoutQEMU(ctx context.Context, f *Entry, media []ft.Medium) bool {
	c.mu.Lock()
	needsQEMU := !f.hasAllSizes()
	sizes := maps.Clone(f.Sizes)
	c.mu.Unlock()
	pools := c.store.Layout()
	capacities := map[string]uint64{}
	for _, d := range f.Summary.Disks {
		measured, isKnown := sizes[d.Target]
		if !isKnown || pools.IsSharedDisk(d) {
			continue
		}
		file := pools.FileOf(d)
		if s, err := c.files.Stat(ctx, file); err == nil {
			measured.Data = min(measured.Size, max(measured.Data, uint64(s.Blocks)*hostfs.SectorBytes))
			sizes[d.Target] = measured
		}
		// An image may always be larger than its disk, for example because of a LUKS header.
		last, _ := c.capacities.Load(file)
		if capacity := c.store.CapacityOf(ctx, file); capacity > measured.Size && last != capacity {
			capacities[file] = capacity
			needsQEMU = true
		}
	}
	if needsQEMU && c.files.CheckMedia(ctx, media) == nil {
		for file, capacity := range capacities {
			c.capacities.Store(file, capacity)
		}
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	f.Sizes = sizes
	return true
}
