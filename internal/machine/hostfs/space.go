package hostfs

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"syscall"
	"time"

	"ftagent/internal/base/saturating"
	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"
)

// UpdateFromFileSystem replaces the capacity and free space of a directory pool with those of its file system, and sets the
// file system's ID. libvirt's own figures date from the pool's last refresh, which may be months ago. If the directory does not
// respond, libvirt's figures and the last known ID are used.
func (fsys *Files) UpdateFromFileSystem(ctx context.Context, pool *ft.Pool, dir string) {
	s, ok := fsys.StatFileSystem(ctx, dir, pool.Shared)
	fsys.mu.Lock()
	defer fsys.mu.Unlock()
	if !ok {
		pool.FileSystem = fsys.fileSystems[dir]
		return
	}
	block := uint64(s.Bsize)
	pool.CapacityGiB = saturating.Int64(saturating.Mul(s.Blocks, block) >> 30)
	pool.FreeGiB = saturating.Int64(saturating.Mul(s.Bavail, block) >> 30)
	pool.FileSystem = fileSystemID(s)
	fsys.fileSystems[dir] = pool.FileSystem
}

// statTimeout limits a stat call. It is ample for a working file system, and short compared with the interval between two
// reports.
const statTimeout = time.Second

// StatFileSystem calls statfs(2) for a directory, and gives up at once if another call is pending. Shared directories have their own
// queue, so that a hanging file server does not affect local ones.
func (fsys *Files) StatFileSystem(ctx context.Context, dir string, shared bool) (s syscall.Statfs_t, ok bool) {
	slot := fsys.statLocal
	if shared {
		slot = fsys.statShared
	}
	if len(slot) > 0 {
		return s, false
	}
	s, err := syscallWithTimeout(ctx, slot, statTimeout, dir, fsys.Statfs)
	return s, err == nil
}

// ErrMountHangs reports that a file system has not answered in time. libvirt would wait for it too.
var ErrMountHangs = errors.New("no answer. Check for a hung mount")

// syscallWithTimeout runs a system call such as stat for a path, and returns ErrMountHangs if it takes longer than limit. slot is a
// semaphore that stays held until the system call returns. A hanging mount therefore blocks one thread, instead of one thread
// per poll.
func syscallWithTimeout[T any](ctx context.Context, slot chan struct{}, limit time.Duration, name string, syscallFunc func(string, *T) error) (none T, _ error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	select {
	case slot <- struct{}{}:
	case <-ctx.Done():
		return none, ErrMountHangs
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
		return none, ErrMountHangs
	}
}

// localFS are the common file systems that only one host can mount, by the magic numbers in the kernel's linux/magic.h:
// ext2 to ext4, xfs, btrfs, zfs, tmpfs, overlay.
var localFS = map[uint32]bool{0xEF53: true, xfsMagic: true, btrfsMagic: true, zfsMagic: true, 0x01021994: true, 0x794C7630: true}

// OnLocalFS reports whether a disk is a file on one of the file systems in localFS. libvirt migrates such a guest only if the
// disk is copied (qemuMigrationSrcIsSafe).
func (fsys *Files) OnLocalFS(ctx context.Context, d diskxml.Writable) bool {
	if d.Network || d.Path == "" || strings.HasPrefix(d.Path, "/dev/") {
		return false
	}
	// The disk is supposed to be shared, so use the queue for shared directories.
	s, ok := fsys.StatFileSystem(ctx, path.Dir(d.Path), true)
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
func (fsys *Files) ScratchFree(ctx context.Context) (bytes uint64, known bool) {
	s, err := syscallWithTimeout(ctx, fsys.statLocal, statTimeout, qemuStateDir, fsys.Statfs)
	return saturating.Mul(s.Bavail, uint64(s.Bsize)), err == nil
}
