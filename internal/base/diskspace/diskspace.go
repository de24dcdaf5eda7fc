// Package diskspace tells whether a disk is full. It also lets simulated hosts have a full disk, because they keep their state in
// real directories, and only root could mount a small file system for each.
package diskspace

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
)

// Free returns the bytes that users other than root can still allocate in a directory's file system.
func Free(dir string) (uint64, error) {
	var s syscall.Statfs_t
	err := syscall.Statfs(dir, &s)
	return s.Bavail * uint64(s.Bsize), err
}

// Allocated returns the bytes that the file system has set aside for a file, including those beyond its end.
func Allocated(info fs.FileInfo) int64 {
	const statBlockSize = 512
	return info.Sys().(*syscall.Stat_t).Blocks * statBlockSize
}

// IsFull reports whether err means that a file system or a quota has no space left.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// simulated has the directories that SimulateFull has filled as its keys.
var simulated sync.Map

// SimulateFull makes CheckAllocation fail for everything in dir, or succeed again. Space that is freed in the meantime does not
// become available, as if another program took it at once.
func SimulateFull(dir string, isFull bool) {
	if isFull {
		simulated.Store(filepath.Clean(dir), true)
	} else {
		simulated.Delete(filepath.Clean(dir))
	}
}

// CheckAllocation returns the error of a full disk if path is in a directory that SimulateFull has filled. Code that writes the
// agent's state calls it before it creates or enlarges a file.
func CheckAllocation(path string) error {
	for dir := range simulated.Range {
		if strings.HasPrefix(filepath.Clean(path)+"/", dir.(string)+"/") {
			return &fs.PathError{Op: "write", Path: path, Err: syscall.ENOSPC}
		}
	}
	return nil
}
