package hostfs

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"strings"
)

// zfsMagic is ZFS_SUPER_MAGIC of OpenZFS.
const zfsMagic = 0x2FC12FC1

// ZFSHoleSearchWaits reports whether ZFS waits for its next transaction group when a program searches for a hole in a file that is being
// written. This is the default, and the wait can take seconds.
func (*Files) ZFSHoleSearchWaits() bool { return zfsWaits(os.DirFS("/")) }

func zfsWaits(root fs.FS) bool {
	waits, _ := fs.ReadFile(root, "sys/module/zfs/parameters/zfs_dmu_offset_next_sync") // without ZFS there is no such file
	return strings.TrimSpace(string(waits)) == "1"
}

// IsOnZFS reports whether a file is known to be on ZFS. If the agent has no permission to reach the file, it checks the nearest
// accessible parent directory.
func (fsys *Files) IsOnZFS(ctx context.Context, file string) bool {
	s, err := syscallWithTimeout(ctx, fsys.statLocal, statTimeout, file, fsys.Statfs)
	if above := path.Dir(file); errors.Is(err, fs.ErrPermission) && above != file {
		return fsys.IsOnZFS(ctx, above)
	}
	return err == nil && s.Type == zfsMagic
}
