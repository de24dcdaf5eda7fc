package virt

import (
	"context"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/machine/lvm"
)

// MakeRoom prepares the storage below an image for a disk that grows. It extends a volume of LVM, which libvirt's pools cannot. dirty
// says that what the image gains may have old data.
func (c *Client) MakeRoom(ctx context.Context, g ft.ImageGrowth) (dirty bool, err error) {
	if g.DeviceBytes == 0 {
		dir := path.Dir(g.Path)
		s, known := c.statFS(ctx, dir, false)
		if !known { // the agent may not enter every directory, and the file takes no room yet
			return false, nil
		}
		return false, g.Fits(dir, mulSat(s.Bavail, uint64(s.Bsize)))
	}
	if has := deviceBytes(g.Path); has < g.DeviceBytes || g.Exact && has > g.DeviceBytes { // otherwise its owner has extended it
		err = c.askLVM(ctx, imageTimeout, lvm.Request{Grow: &g})
	}
	return g.Exact && !c.IsThinVolume(ctx, g.Path), err
}

// deviceBytes returns the size of a block device; 0: it is not known.
func deviceBytes(device string) uint64 {
	node, err := filepath.EvalSymlinks(device)
	if err != nil {
		return 0
	}
	size, _ := os.ReadFile("/sys/class/block/" + path.Base(node) + "/size")  // nothing is no number
	sectors, _ := strconv.ParseUint(strings.TrimSpace(string(size)), 10, 64) // that gives 0
	return sectors * 512
}
