package hostfs

import (
	"context"
	"os"
	"strconv"
	"strings"
)

// HasNoLock reports whether it is certain that no process has locked a file with this inode number.
func (fsys *Files) HasNoLock(ctx context.Context, file string, inode uint64) bool {
	return isUnlocked(inode) && fsys.areLocksVisible(ctx, file)
}

// lockReads is how many reads of /proc/locks must all show no lock. A single read can skip lines if other locks are released
// meanwhile.
const lockReads = 5

// isUnlocked reports whether /proc/locks lists no lock for an inode. The device number is not compared, because stat reports a
// different one on btrfs.
func isUnlocked(inode uint64) bool {
	for range lockReads {
		locks, err := os.ReadFile("/proc/locks")
		if err != nil || strings.Contains(string(locks), ":"+strconv.FormatUint(inode, 10)+" ") {
			return false
		}
	}
	return true
}

// areLocksVisible reports whether a file's locks are known to appear in /proc/locks under the inode number that stat reports.
func (fsys *Files) areLocksVisible(ctx context.Context, file string) bool {
	const overlayMagic = 0x794C7630
	s, err := syscallWithTimeout(ctx, fsys.statLocal, statTimeout, file, fsys.Statfs)
	return err == nil && localFS[uint32(s.Type)] && s.Type != overlayMagic
}
