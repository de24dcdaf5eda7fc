package hostfs

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"
	"time"
)

// ErrNoFile reports that a file does not exist.
var ErrNoFile = errors.New("no such file")

// Stat calls stat(2) with a timeout. It returns ErrNoFile if the file certainly does not exist, and ErrMountHangs if the file
// system does not respond, in which case libvirt must not be asked either. After any other error only libvirt can tell whether
// the file exists, because the packaged systemd service cannot see all directories.
func (fsys *Files) Stat(ctx context.Context, file string) (syscall.Stat_t, error) {
	slot := fsys.statShared
	if !fsys.OnClusterFS(ctx, file) && fsys.isLocal(path.Dir(file)) {
		slot = fsys.statLocal
	}
	s, err := syscallWithTimeout(ctx, slot, statTimeout, file, syscall.Stat)
	// The systemd service has its own /tmp and /var/tmp.
	inPrivateTmp := strings.HasPrefix(file, "/tmp/") || strings.HasPrefix(file, "/var/tmp/")
	if errors.Is(err, fs.ErrNotExist) && !inPrivateTmp {
		err = ErrNoFile
	}
	return s, err
}

// NeedsLibvirt reports whether an error from stat means that only libvirt can tell whether the file exists.
func NeedsLibvirt(err error) bool {
	return err != nil && !errors.Is(err, ErrNoFile) && !errors.Is(err, ErrMountHangs)
}

// IsGone reports whether the kernel confirms that a file does not exist. It is always false for a device, because the packaged
// systemd service has a private /dev.
func (fsys *Files) IsGone(ctx context.Context, file string) bool {
	if strings.HasPrefix(file, "/dev/") {
		return false
	}
	_, err := fsys.Stat(ctx, file)
	return errors.Is(err, ErrNoFile)
}

// IsMissing reports whether a file is known not to exist. It returns false if the file's mount hangs.
func IsMissing(file string) bool {
	missing := make(chan bool, 1)
	go func() {
		_, err := os.Stat(file)
		missing <- errors.Is(err, fs.ErrNotExist)
	}()
	select {
	case result := <-missing:
		return result
	case <-time.After(statTimeout):
		return false
	}
}

// AllocatedIfReportedFull returns the allocated bytes of an image that libvirt reports as fully allocated. libvirt wrongly
// reports this for a raw file without any blocks too. The result is 0 for such a file, and otherwise size.
func (fsys *Files) AllocatedIfReportedFull(ctx context.Context, image string, size uint64) uint64 {
	if image == "" || strings.HasPrefix(image, "/dev/") || fsys.OnClusterFS(ctx, image) {
		return size
	}
	s, err := syscallWithTimeout(ctx, fsys.statLocal, statTimeout, image, syscall.Stat)
	if err == nil && s.Blocks == 0 && uint64(s.Size) == size {
		return 0
	}
	return size
}
