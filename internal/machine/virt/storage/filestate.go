package storage

import (
	"context"
	"errors"
	"strings"
	"syscall"

	"ftagent/internal/ft"
	"ftagent/internal/machine/hostfs"
)

// FileState reports whether a file exists, and whether a QEMU process has it open. QEMU locks its images, and the kernel lists
// all locks by inode, so a file that has replaced an open image is reported as unused. The result is ft.FileExists if the use
// is unknown: for a file whose mount hangs, and for a block device, which cannot be removed while it is open.
func (st *Store) FileState(ctx context.Context, file string) (ft.FileState, error) {
	if strings.HasPrefix(file, "/dev/") {
		return ft.FileExists, nil
	}
	s, err := st.files.Stat(ctx, file)
	if hostfs.NeedsLibvirt(err) {
		if has, err := st.HasFile(ctx, file); err != nil || has {
			return ft.FileExists, err
		}
		return ft.FileMissing, nil
	}
	if errors.Is(err, hostfs.ErrNoFile) {
		return ft.FileMissing, nil
	}
	isRegular := err == nil && s.Mode&syscall.S_IFMT == syscall.S_IFREG
	if isRegular && st.files.HasNoLock(ctx, file, s.Ino) {
		return ft.FileUnused, nil
	}
	return ft.FileExists, nil
}
