package storage

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/saturating"
	"ftagent/internal/ft"
	"ftagent/internal/machine/lvm"
)

// libvirt's pool for an LVM volume group neither lists nor creates thin volumes, and counts a thin pool as fully used. This
// file adds thin volumes through the helper service in package lvm.

// listVolumesTimeout limits the wait for a list of thin volumes.
const listVolumesTimeout = 10 * time.Second

// askLVM sends a request to the LVM helper service, and caches the list of volumes in its response.
func (st *Store) askLVM(ctx context.Context, limit time.Duration, r lvm.Request) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	answer, err := lvm.Send(ctx, st.volumesSocket, r)
	if err == nil {
		st.mu.Lock()
		st.thin = answer.Volumes
		st.mu.Unlock()
	}
	return err
}

// thinVolumes returns the host's thin volumes, or nil if imagePath is not below /dev and so cannot be one. If the LVM helper
// service fails, it returns the last known list, because other kinds of volumes must work without the service.
func (st *Store) thinVolumes(ctx context.Context, imagePath string) lvm.Volumes {
	if st.volumesSocket == "" || !strings.HasPrefix(imagePath, "/dev/") {
		return nil
	}
	// An empty request only lists the volumes.
	if err := st.askLVM(ctx, listVolumesTimeout, lvm.Request{}); err != nil && !errors.Is(err, fs.ErrNotExist) {
		st.log.Warn().Err(err).Msg("thin volumes are not known")
	}
	return st.LastThin()
}

// LastThin returns the last known list of thin volumes.
func (st *Store) LastThin() lvm.Volumes {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.thin
}

// IsThinVolume reports whether an image is a thin volume of LVM.
func (st *Store) IsThinVolume(ctx context.Context, image string) bool {
	_, isThin := st.thinVolumes(ctx, image).At(image)
	return isThin
}

// CreateThinVolume creates an image in that thin pool of its volume group which has the most free space, and reports whether it
// has done so. It creates nothing unless the fully allocated image would fit, because a resync that cannot compare data writes
// all of it.
func (st *Store) CreateThinVolume(ctx context.Context, image string, bytes uint64) (made bool, err error) {
	pools := st.thinVolumes(ctx, image).Pools(path.Dir(image))
	if len(pools) == 0 || st.IsOnSharedStorage(ctx, image) {
		return false, nil
	}
	p := slices.MaxFunc(pools, func(a, b lvm.Volume) int { return cmp.Compare(a.Bytes-a.Used, b.Bytes-b.Used) })
	if p.Bytes-p.Used < bytes {
		return false, nil
	}
	err = st.askLVM(ctx, ImageTimeout, lvm.Request{Create: &lvm.Volume{Group: p.Group, Pool: p.Name, Name: path.Base(image), Bytes: bytes}})
	return err == nil, err
}

// thinPools returns the last known thin pools of a volume group, and subtracts them from the group's capacity. It refreshes the
// list in the background, so that a host report never waits for LVM. It also resumes an interrupted wipe.
func (st *Store) thinPools(ctx context.Context, group *ft.Pool, dir string) (all []ft.Pool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if time.Since(st.thinReadAt) > poolsTTL {
		st.thinReadAt = time.Now()
		go st.thinVolumes(context.WithoutCancel(ctx), dir) // The goroutine ends within listVolumesTimeout.
		go st.wipeDeletedVolumes(context.WithoutCancel(ctx))
	}
	for _, v := range st.thin.Pools(dir) {
		p := ft.Pool{Name: v.ID(), CapacityGiB: saturating.Int64(v.Bytes >> 30), FreeGiB: saturating.Int64((v.Bytes - v.Used) >> 30), Shared: group.Shared}
		group.CapacityGiB = max(group.FreeGiB, group.CapacityGiB-p.CapacityGiB)
		all = append(all, p)
	}
	return all
}

// ThinPoolSpace returns the free space in the thin pool of a block device. known is false unless the device is a thin LVM
// volume.
func (st *Store) ThinPoolSpace(ctx context.Context, device string) (space ft.FreeSpace, known bool) {
	volumes := st.thinVolumes(ctx, device)
	volume, isThin := volumes.At(device)
	if !isThin {
		return space, false
	}
	for _, pool := range volumes.Pools(path.Dir(device)) {
		if pool.Name == volume.Pool {
			return ft.FreeSpace{FileSystem: pool.ID(), Bytes: pool.Bytes - pool.Used}, true
		}
	}
	return space, false
}
