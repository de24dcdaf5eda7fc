package virt

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/digitalocean/go-libvirt"
	"golang.org/x/sys/unix"

	"ftagent/internal/ft"
	"ftagent/internal/machine/qmp"
)

// Two queries make QEMU look up the size of every image, including an unused ISO (qmp.LooksUpEveryImage). QEMU holds the lock of the
// virtual CPUs meanwhile, so the guest stops for as long as the image's file server does not answer. This file has three rules for a
// guest with a medium on such a server:
//
//   - libvirt is not asked periodically for the guest's block statistics, for which it sends one of the queries.
//   - Just before a query, the agent asks the server for the medium's attributes, and does not send the query unless it has answered.
//   - A periodic query (qmp.Periodic) is sent only if the kernel has cached that answer, so that QEMU does not reach the server. NFS
//     caches it for 3 s by default, and SMB for 1 s. No other file system is relied on. On FUSE, for example, QEMU 8.0 and later also
//     send an ioctl, which always reaches the server.

// remoteMedia returns the media in a guest's drives that depend on another machine, or may do so.
func (c *Client) remoteMedia(ctx context.Context, f *cachedGuest) []ft.Medium {
	if len(f.dom.loadedDrives) == 0 {
		return nil
	}
	media, _ := c.Media(f.xml) // The definition was parsed when the guest was cached.
	return c.OnFileServers(ctx, media)
}

// OnFileServers returns those of the media that are in a drive, and that depend on another machine or may do so. The path of each
// is the first one in its chain of symbolic links that may be remote.
func (c *Client) OnFileServers(ctx context.Context, media []ft.Medium) []ft.Medium {
	mounts, _ := os.ReadFile(c.mountTable) // Without the table, only statfs decides.
	var remote []ft.Medium
	for _, m := range media {
		if !m.Drive {
			continue
		}
		if m.Path = c.firstRemotePath(ctx, string(mounts), m.Path); m.Path != "" || m.Network {
			remote = append(remote, m)
		}
	}
	return remote
}

// linksMax limits how many symbolic links are followed to a medium, as in the kernel.
const linksMax = 40

// firstRemotePath follows a file's symbolic links for as long as they are on this host, and returns the first path that may be
// remote. It returns an empty string if there is none.
func (c *Client) firstRemotePath(ctx context.Context, mounts, file string) string {
	for range linksMax {
		if c.mayBeRemote(ctx, mounts, file) {
			return file
		}
		target, err := os.Readlink(file)
		if err != nil {
			break
		}
		if !path.IsAbs(target) {
			dir, err := filepath.EvalSymlinks(path.Dir(file)) // The target may begin with "..".
			if err != nil {
				break
			}
			target = path.Join(dir, target)
		}
		file = target
	}
	return ""
}

// mayBeRemote reports whether a file is not known to be on a disk of this host. mounts is the text of the mount table.
func (c *Client) mayBeRemote(ctx context.Context, mounts, file string) bool {
	if file == "" || strings.HasPrefix(file, "/dev/") {
		return false
	}
	dir := path.Dir(file)
	if hasServer(mountType(mounts, file)) {
		return true
	}
	if _, wasChecked := c.clusterDirs.Load(dir); !wasChecked { // The path may lead to a file server through a symbolic link.
		c.onClusterFS(ctx, file)
	}
	return !c.isLocal(dir)
}

// hasServer reports whether a type of file system depends on a server, which may be a process on this host.
func hasServer(typ string) bool {
	isFUSE := typ == "fuse" || strings.HasPrefix(typ, "fuse.")
	return isFUSE || slices.Contains(clusterTypes, typ) || slices.Contains(otherNetworkTypes, typ)
}

// cached returns what the Client knows about a guest, or nil if the guest has not been listed yet.
func (c *Client) cached(uuid string) *cachedGuest {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cache[uuid]
}

// remoteMediaOf is like remoteMedia. It returns nil for a guest that has not been listed yet, whose QEMU has only just opened its media.
func (c *Client) remoteMediaOf(ctx context.Context, uuid string) []ft.Medium {
	if f := c.cached(uuid); f != nil {
		return c.remoteMedia(ctx, f)
	}
	return nil
}

// mayAskForStatistics reports whether the block statistics of a running guest can be queried without the risk of stopping it. It
// returns false for a guest that has not been listed yet.
func (c *Client) mayAskForStatistics(ctx context.Context, uuid string) bool {
	f := c.cached(uuid)
	return f != nil && len(c.remoteMedia(ctx, f)) == 0
}

// measureWithoutQEMU updates the disk sizes of a running guest that has remote media, and reports whether the measurement is
// complete. Only QEMU knows the size of a disk as the guest sees it, so QEMU has to be asked once for each disk, and again when an
// image has been enlarged. That is put off while a medium does not respond. Otherwise only the allocated data is updated, from the
// image files.
func (c *Client) measureWithoutQEMU(ctx context.Context, f *cachedGuest, media []ft.Medium) bool {
	c.mu.Lock()
	needsQEMU := !f.hasAllSizes()
	sizes, pools := maps.Clone(f.sizes), c.pools
	c.mu.Unlock()
	capacities := map[string]uint64{}
	for _, d := range f.dom.disks {
		measured, isKnown := sizes[d.target]
		if !isKnown || pools.isSharedDisk(d) {
			continue
		}
		file := pools.fileOf(d)
		if s, err := c.stat(ctx, file); err == nil {
			measured.data = min(measured.size, max(measured.data, uint64(s.Blocks)*sector))
			sizes[d.target] = measured
		}
		// An image may always be larger than its disk, for example because of a LUKS header.
		last, _ := c.capacities.Load(file)
		if capacity := c.capacityOf(ctx, file); capacity > measured.size && last != capacity {
			capacities[file] = capacity
			needsQEMU = true
		}
	}
	if needsQEMU && c.checkMedia(ctx, media) == nil {
		for file, capacity := range capacities {
			c.capacities.Store(file, capacity)
		}
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	f.sizes = sizes
	return true
}

// capacityOf returns the size of the disk in an image, or of a block device, without asking QEMU. It returns 0 if that is unknown.
func (c *Client) capacityOf(ctx context.Context, file string) (capacity uint64) {
	if name, isDevice := strings.CutPrefix(file, "/dev/"); isDevice { // A pool of LVM has only the size from its last refresh.
		dir, _ := deviceDir(os.DirFS("/"), name)
		text, _ := os.ReadFile(path.Join("/", dir, "size"))
		sectors, _ := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
		return sectors * sector
	}
	found := make(chan uint64, 1) // After a timeout, the function below may still be running.
	err := c.onFile(ctx, file, func(lv link, v libvirt.StorageVol) error {
		_, capacity, _, err := lv.StorageVolGetInfoFlags(v, uint32(libvirt.StorageVolUseAllocation))
		found <- capacity
		return err
	})
	if err != nil {
		return 0
	}
	return <-found
}

// mediumTimeout is how long the file server of a medium may take to answer. It is less than the time limit of a query to QEMU.
const mediumTimeout = 1500 * time.Millisecond

// lookUp is a request for the attributes of a medium. A server that hangs occupies one thread for each of its media.
type lookUp struct {
	deadline time.Time
	done     chan struct{}
	renewed  renewedFile // renewed must not be read before done is closed.
}

// renewedFile is a file whose attributes were fetched from its server. It is zero if the agent cannot see the file.
type renewedFile struct {
	path       string // path has no symbolic links.
	hasOneLink bool   // hasOneLink means that the file has no other hard link.
}

// CheckMedium returns a *qmp.StalledMediumError if the file system of a medium does not answer. Once it is known to hang, the
// error is returned at once.
func (c *Client) CheckMedium(ctx context.Context, file string) error {
	_, err := c.renewAttributes(ctx, file)
	return err
}

// renewAttributes is like CheckMedium, and also returns lookUp.renewed.
func (c *Client) renewAttributes(ctx context.Context, file string) (renewedFile, error) {
	if file == "" || strings.HasPrefix(file, "/dev/") {
		return renewedFile{}, nil
	}
	stored, isUnderWay := c.lookUps.LoadOrStore(file, &lookUp{deadline: time.Now().Add(mediumTimeout), done: make(chan struct{})})
	request := stored.(*lookUp)
	if !isUnderWay {
		go func() {
			request.renewed = c.askServer(file)
			c.lookUps.Delete(file)
			close(request.done)
		}()
	}
	waitCtx, cancel := context.WithDeadline(ctx, request.deadline)
	defer cancel()
	select {
	case <-request.done:
		return request.renewed, nil
	case <-waitCtx.Done():
		return renewedFile{}, cmp.Or(ctx.Err(), error(&qmp.StalledMediumError{Path: file, Host: c.o.Host}))
	}
}

// askServer blocks until the server of a file has answered, if only with an error. It returns the value for lookUp.renewed.
func (c *Client) askServer(file string) (renewed renewedFile) {
	// These calls may wait for the server too. They come first, so that they do not use up the time for which its answer is cached.
	var s unix.Stat_t
	if target, err := filepath.EvalSymlinks(file); err == nil && unix.Stat(target, &s) == nil {
		renewed = renewedFile{path: target, hasOneLink: s.Nlink == 1}
	}
	err := c.refresh(file)
	if err != nil { // After an error, the cache is not relied on.
		renewed = renewedFile{}
	}
	// If the agent may not see the file, a directory above it shows whether the server is up.
	for name := file; errors.Is(err, fs.ErrPermission) && name != path.Dir(name); {
		name = path.Dir(name)
		err = c.refresh(name)
	}
	return renewed
}

// checkMedia returns why QEMU must not look up the media now, or nil.
func (c *Client) checkMedia(ctx context.Context, media []ft.Medium) error {
	for _, m := range media {
		renewed, err := c.renewAttributes(ctx, m.Path)
		if err != nil {
			return err
		}
		if qmp.IsPeriodic(ctx) && c.reachesServer(m, renewed) {
			return &qmp.UncachedMediumError{Drive: m.Target}
		}
	}
	return nil
}

// cachingTypes holds the file systems that answer fstat from their cache of attributes, unless they have one of uncachedOptions.
var (
	cachingTypes    = []string{"nfs", "nfs4", "cifs", "smb3"}
	uncachedOptions = []string{"noac", "actimeo=0", "acregmin=0", "acregmax=0", "cache=none"}
)

// reachesServer reports whether QEMU could ask the server of a medium, although renewAttributes has just returned renewed for it.
func (c *Client) reachesServer(m ft.Medium, renewed renewedFile) bool {
	mounts, _ := os.ReadFile(c.mountTable) // Without the table, only statfs decides.
	typ, options := mountOf(string(mounts), cmp.Or(renewed.path, m.Path))
	disablesCache := slices.ContainsFunc(options, func(option string) bool { return slices.Contains(uncachedOptions, option) })
	if renewed.path != "" && slices.Contains(cachingTypes, typ) {
		// Without the server's inode numbers, SMB does not trust its cache for a file with hard links (cifs_dentry_needs_reval).
		lacksInodes := !strings.HasPrefix(typ, "nfs") && !slices.Contains(options, "serverino")
		return disablesCache || lacksInodes && !renewed.hasOneLink
	}
	return m.Network || hasServer(typ) || c.wasOnClusterFS(m.Path)
}

// refreshAttributes makes the kernel fetch the attributes of a file from its server, even if it has them in its cache.
func refreshAttributes(file string) error {
	return unix.Statx(unix.AT_FDCWD, file, unix.AT_STATX_FORCE_SYNC, unix.STATX_BASIC_STATS, new(unix.Statx_t))
}
