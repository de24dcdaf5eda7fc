package hostfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"

	"ftagent/internal/ft"

	"golang.org/x/sys/unix"
)

// FileIdentity returns what tells a file or a logical volume from another one at the same path. It does not use libvirt. The
// error is fs.ErrNotExist only if the file certainly does not exist.
//
// File systems reuse the inode number of a deleted file immediately, so the identity includes the creation time if there is one.
func (fsys *Files) FileIdentity(ctx context.Context, file string) (ft.FileIdentity, error) {
	if name, isDevice := strings.CutPrefix(path.Clean(file), "/dev/"); isDevice {
		return volumeIdentity(os.DirFS("/"), name)
	}
	s, err := fsys.Stat(ctx, file)
	switch {
	case errors.Is(err, ErrNoFile):
		return ft.FileIdentity{}, fs.ErrNotExist
	case err != nil:
		return ft.FileIdentity{}, fmt.Errorf("%s is not visible to the agent (%s)", file, err.Error())
	}
	slot := fsys.statShared
	if fsys.isLocal(path.Dir(file)) {
		slot = fsys.statLocal
	}
	created, err := syscallWithTimeout(ctx, slot, statTimeout, file, creationTime)
	identity := ft.FileIdentity{ID: fmt.Sprintf("%d@%d", s.Ino, created), Created: created, Bytes: s.Size, Modified: s.Mtim.Nano()}
	return identity, err
}

// creationTime stores a file's creation time in nanoseconds since 1970. It stores nothing if the file system has no such time.
func creationTime(file string, created *int64) error {
	var s unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, file, 0, unix.STATX_BTIME, &s)
	if err == nil && s.Mask&unix.STATX_BTIME != 0 {
		*created = s.Btime.Sec*1e9 + int64(s.Btime.Nsec)
	}
	return err
}

// volumeIdentity returns the identity of an active device-mapper device, such as a logical volume. name is its path below /dev.
func volumeIdentity(root fs.FS, name string) (ft.FileIdentity, error) {
	var uuid []byte
	dir, err := deviceDir(root, name)
	if err == nil {
		uuid, err = fs.ReadFile(root, path.Join(dir, "dm/uuid"))
	}
	id := strings.TrimSpace(string(uuid))
	if err != nil || id == "" { // The cause is not wrapped, because a volume that is inactive still exists.
		return ft.FileIdentity{}, fmt.Errorf("/dev/%s is not an active logical volume", name)
	}
	return ft.FileIdentity{ID: id}, nil
}
