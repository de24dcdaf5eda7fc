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

// libvirt's pool of a volume group neither lists nor makes thin volumes, and counts a thin pool as used. Package lvm adds them.

// listVolumesWithin limits the wait for a list of thin volumes.
const listVolumesWithin = 10 * time.Second

// askLVM sends a request, and remembers the volumes in its answer.
func (c *Client) askLVM(ctx context.Context, limit time.Duration, r lvm.Request) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	all, err := lvm.Ask(ctx, c.o.VolumesSocket, r)
	if err == nil {
		c.mu.Lock()
		c.thin = all
		c.mu.Unlock()
	}
	return err
}

// thinVolumes lists them for a question about a path. If LVM does not tell, the last answer counts: other volumes work without it.
func (c *Client) thinVolumes(ctx context.Context, about string) lvm.Volumes {
	if c.o.VolumesSocket == "" || !strings.HasPrefix(about, "/dev/") {
		return nil
	}
	if err := c.askLVM(ctx, listVolumesWithin, lvm.Request{}); err != nil && !errors.Is(err, fs.ErrNotExist) {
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
	_, is := c.thinVolumes(ctx, image).At(image)
	return is
}

// CreateThinVolume creates an image in the thin pool of its volume group that has the most room. It makes none unless the whole
// image would fit, because a resync that cannot compare fills it.
func (c *Client) CreateThinVolume(ctx context.Context, image string, bytes uint64) (made bool, err error) {
	pools := c.thinVolumes(ctx, image).Pools(path.Dir(image))
	if len(pools) == 0 || c.isForeign(ctx, image) {
		return false, nil
	}
	p := slices.MaxFunc(pools, func(a, b lvm.Volume) int { return cmp.Compare(a.Bytes-a.Used, b.Bytes-b.Used) })
	if p.Bytes-p.Used < bytes {
		return false, nil
	}
	err = c.askLVM(ctx, imageTimeout, lvm.Request{Create: &lvm.Volume{Group: p.Group, Pool: p.Name, Name: path.Base(image), Bytes: bytes}})
	return err == nil, err
}

// thinPools returns the thin pools of a volume group as last seen, and takes them out of its capacity. A report does not wait for LVM.
func (c *Client) thinPools(ctx context.Context, group *ft.Pool, dir string) (all []ft.Pool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.thinAt) > sizesFor {
		c.thinAt = time.Now()
		go c.thinVolumes(context.WithoutCancel(ctx), dir) // it ends after listVolumesWithin
	}
	for _, v := range c.thin.Pools(dir) {
		p := ft.Pool{Name: v.ID(), CapacityGiB: clamp(v.Bytes >> 30), FreeGiB: clamp((v.Bytes - v.Used) >> 30), Shared: group.Shared}
		group.CapacityGiB = max(group.FreeGiB, group.CapacityGiB-p.CapacityGiB)
		all = append(all, p)
	}
	return all
}
