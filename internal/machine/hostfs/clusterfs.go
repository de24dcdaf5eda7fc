package hostfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"ftagent/internal/machine/virtxml/diskxml"
)

// clusterFSMagic holds the magic numbers (linux/magic.h) of the file systems that several hosts mount at the same time: NFS, CephFS,
// GFS2, OCFS2, GPFS, CIFS and SMB2.
var clusterFSMagic = map[uint32]bool{
	0x6969: true, 0x00C36400: true, 0x01161970: true, 0x7461636F: true, 0x47504653: true, 0xFF534D42: true, 0xFE534D42: true,
}

// clusterTypes holds the names of the file systems in clusterFSMagic, as they appear in the mount table.
var clusterTypes = []string{"nfs", "nfs4", "ceph", "gfs2", "ocfs2", "gpfs", "cifs", "smb3"}

// otherNetworkTypes holds the names of further file systems that several hosts mount. A guest's disk on one of them is mirrored like
// a local one, but a replica there would depend on the same servers as its guest. libvirt's own list is in virFileIsSharedFSType.
var otherNetworkTypes = []string{"fuse.glusterfs", "fuse.quobyte", "fuse.ceph-fuse", "fuse.sshfs", "afs", "acfs", "lustre", "beegfs"}

// IsNetworkMount reports whether the mount table puts a directory on a file system that several hosts mount. Unlike statfs, the
// table tells FUSE file systems apart, and is readable while a server hangs. Call OnClusterFS for the directory first.
func (fsys *Files) IsNetworkMount(ctx context.Context, dir string) bool {
	if kind, wasChecked := fsys.clusterDirs.Load(dir); wasChecked && kind != true { // The directory has answered, so its symbolic links can be followed.
		target, err := syscallWithTimeout(ctx, fsys.semaphoreFor(dir), statTimeout, dir, func(dir string, target *string) (err error) {
			*target, err = filepath.EvalSymlinks(dir)
			return err
		})
		if err == nil {
			dir = target
		}
	}
	mounts, _ := os.ReadFile(fsys.MountTable) // Without the table, only statfs decides.
	typ := mountType(string(mounts), dir)
	return slices.Contains(clusterTypes, typ) || slices.Contains(otherNetworkTypes, typ)
}

// OnClusterFS reports whether a file is on a file system that several hosts mount. If the file system does not respond, it
// returns the last known result.
func (fsys *Files) OnClusterFS(ctx context.Context, file string) bool {
	if file == "" || strings.HasPrefix(file, "/dev/") {
		return false
	}
	dir := path.Dir(file)
	s, err := syscallWithTimeout(ctx, fsys.semaphoreFor(dir), statTimeout, dir, fsys.Statfs)
	switch {
	case err == nil && uint32(s.Type) == fuseMagic:
		fsys.clusterDirs.Store(dir, onFUSE{})
	case err == nil:
		fsys.clusterDirs.Store(dir, clusterFSMagic[uint32(s.Type)])
	case errors.Is(err, fs.ErrPermission): // The agent may not enter /var/lib/libvirt/qemu, for example.
		if mounts, err := os.ReadFile(fsys.MountTable); err == nil {
			fsys.clusterDirs.Store(dir, slices.Contains(clusterTypes, mountType(string(mounts), dir)))
		}
	}
	return fsys.WasOnClusterFS(file)
}

// fuseMagic is FUSE_SUPER_MAGIC of the kernel's linux/magic.h.
const fuseMagic = 0x65735546

// onFUSE is the value in Files.clusterDirs of a directory that is neither on a cluster file system nor local, because its server
// may hang.
type onFUSE struct{}

// semaphoreFor returns the semaphore for system calls in a directory. A local directory must not wait behind a file server that hangs.
func (fsys *Files) semaphoreFor(dir string) chan struct{} {
	if fsys.isLocal(dir) {
		return fsys.statLocal
	}
	return fsys.statShared
}

// isLocal reports whether OnClusterFS last found a directory on a local file system. It is false for a directory that was never
// checked.
func (fsys *Files) isLocal(dir string) bool {
	onCluster, _ := fsys.clusterDirs.Load(dir)
	// OnCluster is nil if the directory was never checked.
	return onCluster == false
}

// mountType returns the type of the file system that a directory is on, according to the text of a mount table.
func mountType(mounts, dir string) string {
	typ, _ := mountOf(mounts, dir)
	return typ
}

// mountOf is like mountType, and also returns the options of the mount.
func mountOf(mounts, dir string) (typ string, options []string) {
	longest := 0
	for line := range strings.Lines(mounts) {
		if f := strings.Fields(line); len(f) > 3 && len(f[1]) >= longest && diskxml.IsWithin(dir, f[1]) {
			typ, longest = f[2], len(f[1])
			options = strings.Split(f[3], ",")
		}
	}
	return typ, options
}

// WasOnClusterFS returns the last result of OnClusterFS for a file's directory, without blocking.
func (fsys *Files) WasOnClusterFS(file string) bool {
	onCluster, _ := fsys.clusterDirs.Load(path.Dir(file))
	return onCluster == true
}

// Inode returns a file's inode number. On a cluster file system, all hosts see the same number.
func (fsys *Files) Inode(ctx context.Context, file string) (uint64, error) {
	s, err := syscallWithTimeout(ctx, fsys.statShared, fsys.inodeTimeout, file, syscall.Stat)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", file, err)
	}
	return s.Ino, nil
}
