package hostfs

import (
	"cmp"
	"context"
	"path"

	"ftagent/internal/base/saturating"
	"ftagent/internal/ft"
)

// A rollback overwrites a guest's disks with the data of a backup. This file provides the facts for checking beforehand that the
// data will fit.

// These are BCACHEFS_SUPER_MAGIC and XFS_SUPER_MAGIC of the kernel's linux/magic.h.
const (
	bcachefsMagic = 0xCA451A4E
	xfsMagic      = 0x58465342
)

// copyOnWriteFS holds the file systems on which a file can share its data with a snapshot or a copy, so that overwriting it
// allocates new space. On XFS, a plain cp makes such a copy. The agent cannot open images, so it cannot find out which extents
// are shared.
var copyOnWriteFS = map[uint32]bool{btrfsMagic: true, zfsMagic: true, bcachefsMagic: true, xfsMagic: true}

// FreeSpace returns the free space in a local directory.
func (fsys *Files) FreeSpace(ctx context.Context, dir string) (space ft.FreeSpace, known bool) {
	s, err := syscallWithTimeout(ctx, fsys.statLocal, statTimeout, dir, fsys.Statfs)
	if err != nil {
		return space, false
	}
	return ft.FreeSpace{FileSystem: cmp.Or(fileSystemID(s), dir), Bytes: saturating.Mul(s.Bavail, uint64(s.Bsize))}, true
}

// AllocatedBytes returns the space that a file occupies, or 0 if that is unknown.
func (fsys *Files) AllocatedBytes(ctx context.Context, file string) uint64 {
	s, err := fsys.Stat(ctx, file)
	if err != nil {
		return 0
	}
	return uint64(s.Blocks) * SectorBytes
}

// OverwritesInPlace reports whether the file system of a file is known not to copy on write.
func (fsys *Files) OverwritesInPlace(ctx context.Context, file string) (bool, error) {
	s, err := syscallWithTimeout(ctx, fsys.statLocal, statTimeout, path.Dir(file), fsys.Statfs)
	return err == nil && !copyOnWriteFS[uint32(s.Type)], err
}
