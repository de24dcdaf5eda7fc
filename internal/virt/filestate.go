package virt

import (
	"context"
	"os"
	"path"
	"strconv"
	"strings"
	"syscall"

	"ftagent/internal/ft"
)

// FileState says whether a file exists, and whether a QEMU has it open. QEMU locks its images, and the kernel lists all locks by
// inode. So a file that was put in the place of an open image is unused. This is not known of a block device, whose node is
// another one in QEMU's mount namespace, nor of a file in a directory that the agent may not search.
func (c *Client) FileState(ctx context.Context, file string) (ft.FileState, error) {
	s, err := inTurn(ctx, c.statLocal, statWithin, file, syscall.Stat)
	if err != nil { // the packaged service does not see all directories
		has := c.hasFile
		if strings.HasPrefix(file, "/dev/") {
			has = c.hasDevice
		}
		if there, err := has(ctx, file); err != nil || there {
			return ft.FileExists, err
		}
		return ft.FileMissing, nil
	}
	locks, err := os.ReadFile("/proc/locks")
	if err != nil || s.Mode&syscall.S_IFMT != syscall.S_IFREG || isLocked(string(locks), s.Ino) {
		return ft.FileExists, nil
	}
	return ft.FileUnused, nil
}

// hasDevice reports whether a block device may exist: the packaged service has a /dev of its own, and libvirt knows only those
// in storage pools.
func (c *Client) hasDevice(ctx context.Context, device string) (bool, error) {
	if known, err := c.hasPool(ctx, path.Dir(device)); err != nil || !known {
		return true, err
	}
	return c.HasImage(ctx, device)
}

// isLocked reports whether /proc/locks has an inode. Its device is not compared, because stat names another one on btrfs.
func isLocked(locks string, inode uint64) bool {
	return strings.Contains(locks, ":"+strconv.FormatUint(inode, 10)+" ")
}
