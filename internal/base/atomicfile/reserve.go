package atomicfile

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"ftagent/internal/base/diskspace"
)

// A reserve is a directory of spare files, with which Write works on a full disk. Write overwrites a spare file in place, and swaps
// it with the target. The old target becomes a spare file, so only new files use up the reserve.
//
// Deleting one large file when the disk is full would not do. The program that has filled the disk would take the freed space, and
// ext4 gives it only to root while less than root's share is free.

// ReserveDir is the name of a reserve. It serves the directory that contains it, and the immediate subdirectories.
const ReserveDir = "reserved-space"

const (
	smallSpareBytes = 4 << 10
	// Lists that grow with the number of guests need the largeSpares, which have largeSpareBytes each.
	largeSpareBytes = 64 << 10
	largeSpares     = 8
	// sparesTried limits the spare files that one write gives up, if they cannot be overwritten.
	sparesTried = 4
)

// Reserve creates or refills the reserve of dir, so that the given number of small files can be created on a full disk.
func Reserve(dir string, files int) error {
	reserve := filepath.Join(dir, ReserveDir)
	if err := diskspace.CheckAllocation(reserve); err != nil {
		return err
	}
	if err := os.Mkdir(reserve, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	unlock, err := lock(reserve)
	if err != nil {
		return err
	}
	defer unlock()
	for n := range largeSpares + files {
		size := smallSpareBytes
		if n < largeSpares {
			size = largeSpareBytes
		}
		if err := refill(filepath.Join(reserve, fmt.Sprint(n)), size); err != nil {
			return err
		}
	}
	return nil
}

// refill creates a spare file, unless it exists and has not been used.
func refill(path string, size int) error {
	if info, err := os.Stat(path); err == nil && info.Size() == int64(size) {
		return nil
	}
	content := make([]byte, size)
	_, _ = rand.Read(content) // It never fails. A file system that compresses would allocate nothing for zeros.
	return os.WriteFile(path, content, 0o600)
}

// lock keeps other goroutines and processes from using a reserve.
func lock(reserve string) (unlock func(), err error) {
	dir, err := os.Open(reserve)
	if err != nil {
		return nil, err
	}
	unlock = func() { _ = dir.Close() } // Nothing was written to it.
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX); err != nil {
		unlock()
		return nil, err
	}
	return unlock, nil
}

// writeFromReserve is like Write, but needs no free space. It reports whether it has written the file.
func writeFromReserve(path string, data []byte, steps []step) bool {
	dir := filepath.Dir(path)
	reserve := filepath.Join(dir, ReserveDir)
	if _, err := os.Stat(reserve); err != nil {
		reserve = filepath.Join(filepath.Dir(dir), ReserveDir)
	}
	unlock, err := lock(reserve)
	if err != nil {
		return false
	}
	defer unlock()
	spares := sparesFor(reserve, len(data))
	for _, info := range spares[:min(len(spares), sparesTried)] {
		spare := filepath.Join(reserve, info.Name())
		if overwrite(spare, data, steps) == nil && swap(spare, path) == nil {
			// Both directories are flushed, or a power failure could make a file the target again after its reuse.
			return errors.Join(syncDir(dir), syncDir(reserve)) == nil
		}
		// A copy-on-write file system overwrites nothing in place, but may reuse the space of a deleted file.
		if os.Remove(spare) == nil && writeNew(path, data, steps) == nil {
			return true
		}
	}
	return false
}

// sparesFor returns the spare files that can hold size bytes, beginning with the smallest. Of those with the same capacity, the
// latest former target comes last, because a reader may still have it open.
func sparesFor(reserve string, size int) (spares []fs.FileInfo) {
	entries, _ := os.ReadDir(reserve) // An unreadable reserve is like an empty one.
	for _, entry := range entries {
		info, err := entry.Info()
		if err == nil && info.Mode().IsRegular() && diskspace.Allocated(info) >= int64(size) {
			spares = append(spares, info)
		}
	}
	changedAt := func(info fs.FileInfo) int64 { return info.Sys().(*syscall.Stat_t).Ctim.Nano() }
	slices.SortFunc(spares, func(a, b fs.FileInfo) int {
		return cmp.Or(cmp.Compare(diskspace.Allocated(a), diskspace.Allocated(b)), cmp.Compare(changedAt(a), changedAt(b)))
	})
	return spares
}

// overwrite replaces the content of a spare file in the blocks that it has.
func overwrite(spare string, data []byte, steps []step) error {
	f, err := os.OpenFile(spare, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	truncate := func(f *os.File) error { return f.Truncate(int64(len(data))) }
	return fill(f, data, append([]step{truncate}, steps...))
}

// swap atomically puts a spare file at path. A file that was there becomes the spare file, if the file system supports that.
func swap(spare, path string) error {
	info, err := os.Lstat(path)
	isFile := err == nil && info.Mode().IsRegular()
	if isFile && unix.Renameat2(unix.AT_FDCWD, spare, unix.AT_FDCWD, path, unix.RENAME_EXCHANGE) == nil {
		return nil
	}
	return os.Rename(spare, path)
}
