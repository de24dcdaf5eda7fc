package hostfs

import (
	"context"
	"errors"
	"syscall"

	"ftagent/internal/ft"
)

// FileStat returns a fingerprint that changes when a file or block device is written to. It does not use libvirt.
//
// It returns an error if the fingerprint could miss a change: a block device may be rolled back to a snapshot, and some file
// systems store times in whole seconds. In these two cases it also returns the fingerprint, because a different fingerprint
// still shows a change.
func (fsys *Files) FileStat(ctx context.Context, file string) (ft.FileStat, error) {
	if stat, err := DeviceStat(file); err == nil {
		return stat, errors.New("it is a block device")
	}
	s, err := fsys.Stat(ctx, file)
	fileStat := ft.FileStat{Inode: s.Ino, Bytes: s.Size, Modified: s.Mtim.Nano()}
	switch {
	case err != nil:
		return ft.FileStat{}, err
	case s.Mode&syscall.S_IFMT != syscall.S_IFREG:
		return ft.FileStat{}, errors.New("it is not a regular file")
	case s.Mtim.Nsec == 0:
		return fileStat, errors.New("its modification time has a resolution of only one second")
	default:
		return fileStat, nil
	}
}
