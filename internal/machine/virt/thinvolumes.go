package virt

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/lvm"
)

// libvirt's pool for an LVM volume group neither lists nor creates thin volumes, and counts a thin pool as fully used. This
// file adds thin volumes through the helper service in package lvm.

// listVolumesTimeout limits the wait for a list of thin volumes.
const listVolumesTimeout = 10 * time.Second

// askLVM sends a request to the LVM helper service, and caches the list of volumes in its response.
func (c *Client) askLVM(ctx context.Context, limit time.Duration, r lvm.Request) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	answer, err := lvm.Send(ctx, c.o.VolumesSocket, r)
	if err == nil {
		c.mu.Lock()
		c.thin = answer.Volumes
		c.mu.Unlock()
	}
	return err
}

// thinVolumes returns the host's thin volumes, or nil if imagePath is not below /dev and so cannot be one. If the LVM helper
// service fails, it returns the last known list, because other kinds of volumes must work without the service.
func (c *Client) thinVolumes(ctx context.Context, imagePath string) lvm.Volumes {
	if c.o.VolumesSocket == "" || !strings.HasPrefix(imagePath, "/dev/") {
		return nil
	}
	// An empty request only lists the volumes.
	if err := c.askLVM(ctx, listVolumesTimeout, lvm.Request{}); err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.o.Log.Warn().Err(err).Msg("thin volumes are not known")
	}
	return c.lastThin()
}

func (c *Client) lastThin() lvm.Volumes {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.thin
}

// IsThinVolume reports whether an image is a thin volume of LVM.
func (c *Client) IsThinVolume(ctx context.Context, image string) bool {
	_, isThin := c.thinVolumes(ctx, image).At(image)
	return isThin
}

// CreateThinVolume creates an image in that thin pool of its volume group which has the most free space, and reports whether it
// has done so. It creates nothing unless the fully allocated image would fit, because a resync that cannot compare data writes
// all of it.
func (c *Client) CreateThinVolume(ctx context.Context, image string, bytes uint64) (made bool, err error) {
	pools := c.thinVolumes(ctx, image).Pools(path.Dir(image))
	if len(pools) == 0 || c.isOnSharedStorage(ctx, image) {
		return false, nil
	}
	p := slices.MaxFunc(pools, func(a, b lvm.Volume) int { return cmp.Compare(a.Bytes-a.Used, b.Bytes-b.Used) })
	if p.Bytes-p.Used < bytes {
		return false, nil
	}
	err = c.askLVM(ctx, imageTimeout, lvm.Request{Create: &lvm.Volume{Group: p.Group, Pool: p.Name, Name: path.Base(image), Bytes: bytes}})
	return err == nil, err
}

// thinPools returns the last known thin pools of a volume group, and subtracts them from the group's capacity. It refreshes the
// list in the background, so that a host report never waits for LVM. It also resumes an interrupted wipe.
func (c *Client) thinPools(ctx context.Context, group *ft.Pool, dir string) (all []ft.Pool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.thinReadAt) > sizesTTL {
		c.thinReadAt = time.Now()
		go c.thinVolumes(context.WithoutCancel(ctx), dir) // The goroutine ends within listVolumesTimeout.
		go c.wipeDeletedVolumes(context.WithoutCancel(ctx))
	}
	for _, v := range c.thin.Pools(dir) {
		p := ft.Pool{Name: v.ID(), CapacityGiB: clampToInt64(v.Bytes >> 30), FreeGiB: clampToInt64((v.Bytes - v.Used) >> 30), Shared: group.Shared}
		group.CapacityGiB = max(group.FreeGiB, group.CapacityGiB-p.CapacityGiB)
		all = append(all, p)
	}
	return all
}
