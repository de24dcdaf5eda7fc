package virt

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"syscall"
	"time"

	"ftagent/internal/ft"
)

// updateFromFileSystem replaces the capacity and free space of a directory pool with those of its file system, and sets the
// file system's ID. libvirt's own figures date from the pool's last refresh, which may be months ago. If the directory does not
// respond, libvirt's figures and the last known ID are used.
func (c *Client) updateFromFileSystem(ctx context.Context, pool *ft.Pool, dir string) {
	s, ok := c.statFS(ctx, dir, pool.Shared)
	c.mu.Lock()
	defer c.mu.Unlock()
	if !ok {
		pool.FileSystem = c.fileSystems[dir]
		return
	}
	block := uint64(s.Bsize)
	pool.CapacityGiB = clampToInt64(mulSat(s.Blocks, block) >> 30)
	pool.FreeGiB = clampToInt64(mulSat(s.Bavail, block) >> 30)
	pool.FileSystem = fileSystemID(s)
	c.fileSystems[dir] = pool.FileSystem
}

// statTimeout limits a stat call. It is ample for a working file system, and short compared with the interval between two
// reports.
const statTimeout = time.Second

// statFS calls statfs(2) for a directory, and gives up at once if another call is pending. Shared directories have their own
// queue, so that a hanging file server does not affect local ones.
func (c *Client) statFS(ctx context.Context, dir string, shared bool) (s syscall.Statfs_t, ok bool) {
	slot := c.statLocal
	if shared {
		slot = c.statShared
	}
	if len(slot) > 0 {
		return s, false
	}
	s, err := syscallWithTimeout(ctx, slot, statTimeout, dir, c.statfs)
	return s, err == nil
}

var errMountHangs = errors.New("no answer. Check for a hung mount")

// syscallWithTimeout runs a system call such as stat for a path, and returns errMountHangs if it takes longer than limit. slot is a
// semaphore that stays held until the system call returns. A hanging mount therefore blocks one thread, instead of one thread
// per poll.
func syscallWithTimeout[T any](ctx context.Context, slot chan struct{}, limit time.Duration, name string, syscallFunc func(string, *T) error) (none T, _ error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	select {
	case slot <- struct{}{}:
	case <-ctx.Done():
		return none, errMountHangs
	}
	var answer T
	done := make(chan error, 1)
	go func() {
		err := syscallFunc(name, &answer)
		<-slot
		done <- err
	}()
	select {
	case err := <-done:
		return answer, err
	case <-ctx.Done():
		return none, errMountHangs
	}
}

// localFS are the common file systems that only one host can mount, by the magic numbers in the kernel's linux/magic.h:
// ext2 to ext4, xfs, btrfs, zfs, tmpfs, overlay.
var localFS = map[uint32]bool{0xEF53: true, xfsMagic: true, btrfsMagic: true, zfsMagic: true, 0x01021994: true, 0x794C7630: true}

// onLocalFS reports whether a disk is a file on one of the file systems in localFS. libvirt migrates such a guest only if the
// disk is copied (qemuMigrationSrcIsSafe).
func (c *Client) onLocalFS(ctx context.Context, d writableDisk) bool {
	if d.network || d.path == "" || strings.HasPrefix(d.path, "/dev/") {
		return false
	}
	// The disk is supposed to be shared, so use the queue for shared directories.
	s, ok := c.statFS(ctx, path.Dir(d.path), true)
	return ok && localFS[uint32(s.Type)]
}

// btrfsMagic is BTRFS_SUPER_MAGIC of the kernel's linux/magic.h.
const btrfsMagic = 0x9123683E

// fileSystemID returns the ID of a file system, or an empty string if it has none. Btrfs puts the subvolume number into the
// second word of the ID. That word is cleared, because all subvolumes share the same space.
func fileSystemID(s syscall.Statfs_t) string {
	id := s.Fsid.X__val
	if uint32(s.Type) == btrfsMagic {
		id[1] = 0
	}
	if id == [2]int32{} {
		return ""
	}
	return fmt.Sprintf("%08x%08x", uint32(id[0]), uint32(id[1]))
}

// qemuStateDir contains the private directory of each QEMU process.
const qemuStateDir = "/var/lib/libvirt/qemu"

// ScratchFree returns the free bytes on the file system that has the private directories of QEMU's processes.
func (c *Client) ScratchFree(ctx context.Context) (bytes uint64, known bool) {
	s, err := syscallWithTimeout(ctx, c.statLocal, statTimeout, qemuStateDir, c.statfs)
	return mulSat(s.Bavail, uint64(s.Bsize)), err == nil
}
