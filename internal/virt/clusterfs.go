package virt

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"syscall"
)

// clusterFS are the file systems that several hosts mount at the same time, by the magic numbers in the kernel's
// linux/magic.h: NFS, CephFS, GFS2, OCFS2, GPFS, CIFS, SMB2.
var clusterFS = map[uint32]bool{
	0x6969: true, 0x00C36400: true, 0x01161970: true, 0x7461636F: true, 0x47504653: true, 0xFF534D42: true, 0xFE534D42: true,
}

// onClusterFS reports whether a file is on a file system that several hosts mount. If that does not answer, the last answer counts.
func (c *Client) onClusterFS(ctx context.Context, file string) bool {
	if file == "" || file == "/" || strings.HasPrefix(file, "/dev/") {
		return false
	}
	dir, turn := path.Dir(file), c.statShared
	if was, known := c.clusterDirs.Load(dir); known && was == false {
		turn = c.statLocal // it does not wait for a server that hangs
	}
	s, err := inTurn(ctx, turn, statWithin, dir, c.statfs)
	switch {
	case err == nil:
		c.clusterDirs.Store(dir, clusterFS[uint32(s.Type)])
	case errors.Is(err, fs.ErrPermission): // such as below /var/lib/libvirt/qemu: the directory above says more than nothing
		return c.onClusterFS(ctx, dir)
	}
	return c.wasOnClusterFS(file)
}

// wasOnClusterFS returns the last answer of onClusterFS, without waiting.
func (c *Client) wasOnClusterFS(file string) bool {
	was, _ := c.clusterDirs.Load(path.Dir(file))
	return was == true
}

// inode returns the number of a file's inode. On such a file system it is the same for all hosts.
func (c *Client) inode(ctx context.Context, file string) (uint64, error) {
	s, err := inTurn(ctx, c.statShared, c.o.CallTimeout, file, syscall.Stat)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", file, err)
	}
	return s.Ino, nil
}
