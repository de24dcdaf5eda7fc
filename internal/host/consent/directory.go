package consent

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
)

// pollEvery is the interval at which the directory is read if the kernel cannot report its changes.
const pollEvery = 200 * time.Millisecond

// OpenDirectory creates the Channel of a real host in the agent's runtime directory. That directory is in memory, so a full disk
// keeps no guest from starting.
func OpenDirectory(runDir string) (*Channel, error) {
	dir, err := filepath.Abs(filepath.Join(runDir, "consent"))
	if err == nil {
		err = errors.Join(os.MkdirAll(runDir, 0o755), os.MkdirAll(dir, 0o700))
	}
	watch := func(ctx context.Context, changed func()) {
		watchWrites(ctx, dir, changed)
		for clock.Sleep(ctx, pollEvery) == nil {
			changed()
		}
	}
	return &Channel{Files: statefile.Dir(dir), Path: dir, Watch: watch}, err
}

// watchWrites calls changed after each write of a file in dir. It returns when ctx ends, or when inotify fails.
func watchWrites(ctx context.Context, dir string, changed func()) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return
	}
	events := os.NewFile(uintptr(fd), "inotify")
	defer func() { _ = events.Close() }() // read-only
	_, err = unix.InotifyAddWatch(fd, dir, unix.IN_CLOSE_WRITE)
	defer context.AfterFunc(ctx, func() { _ = events.SetReadDeadline(time.Now()) })()
	for buffer := make([]byte, 4096); err == nil; _, err = events.Read(buffer) {
		changed()
	}
}
