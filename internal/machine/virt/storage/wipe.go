package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/machine/lvm"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

// This file wipes deleted thick LVM volumes through the helper service in package lvm, so that the next volume on their extents does
// not show a guest's data. See "Deleted LVM volumes" in ../DESIGN.md.

const (
	// openVolumeAttempts is how often askWhenClosed sends a request, and openVolumeDelay is the time between two attempts.
	openVolumeAttempts = 10
	openVolumeDelay    = 500 * time.Millisecond
)

// wipeState is the progress of wipeDeletedVolumes. With the zero value, it looks for volumes that an earlier process has left.
type wipeState struct {
	isIdle  atomic.Bool       // No volume is known to wait, so LVM need not be asked.
	running sync.Mutex        // running is held by the one goroutine that wipes, and protects offsets.
	offsets map[string]uint64 // offsets holds how far each device is zeroed. After a restart, a wipe starts over.
}

// setAsideForWiping renames a thick LVM volume and starts to wipe it. It reports false for any other image, which the caller must delete.
func (st *Store) setAsideForWiping(ctx context.Context, image string) (bool, error) {
	if st.volumesSocket == "" || !strings.HasPrefix(image, "/dev/") {
		return false, nil
	}
	// A volume that no storage pool lists would not have been deleted, so it must not be wiped either.
	if exists, err := st.HasImage(ctx, image); err != nil || !exists {
		return false, err
	}
	answer, err := st.askWhenClosed(ctx, image, lvm.Request{SetAside: image})
	switch {
	case answer.IsSetAside:
		st.wipes.isIdle.Store(false)
		go st.wipeDeletedVolumes(context.WithoutCancel(ctx))
		return true, nil
	case err == nil || errors.Is(err, fs.ErrNotExist):
		st.log.Warn().Err(err).Str("image", image).Msg("the volume is deleted without being wiped, which needs ftagent-volumes.socket and a thick LVM volume without snapshots")
		return false, nil
	}
	return false, err
}

// askWhenClosed sends a request about a thick volume, and repeats it for a few seconds while the volume is open. udev opens a volume for
// a moment after each writer has closed it, and so does libvirt when it refreshes the pool.
func (st *Store) askWhenClosed(ctx context.Context, device string, r lvm.Request) (answer lvm.Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, ImageTimeout)
	defer cancel()
	send := func() (err error) {
		answer, err = lvm.Send(ctx, st.volumesSocket, r)
		return err
	}
	for range openVolumeAttempts {
		if r.SetAside != "" {
			err = st.withStableListing(ctx, path.Dir(device), send)
		} else {
			err = send()
		}
		if err != nil || !answer.IsOpen {
			return answer, err
		}
		if err := clock.Sleep(ctx, openVolumeDelay); err != nil {
			return answer, err
		}
	}
	return answer, fmt.Errorf("the volume %s is in use", device)
}

// wipeDeletedVolumes zeroes and removes the volumes that are set aside, one at a time, unless another call is doing so. After a
// failure, the next call continues.
func (st *Store) wipeDeletedVolumes(ctx context.Context) {
	if st.volumesSocket == "" || !st.wipes.running.TryLock() {
		return
	}
	defer st.wipes.running.Unlock()
	for !st.wipes.isIdle.Swap(true) {
		answer, err := st.askWhenClosed(ctx, "", lvm.Request{Wipe: &lvm.WipeStep{}})
		for _, device := range answer.Unwiped {
			err = errors.Join(err, st.wipeVolume(ctx, device))
		}
		if err == nil {
			continue
		}
		st.wipes.isIdle.Store(false)
		if !errors.Is(err, fs.ErrNotExist) { // The helper service is optional.
			st.log.Warn().Err(err).Msg("deleted volumes were not wiped; trying again in a minute")
		}
		return
	}
}

// wipeVolume zeroes a volume that is set aside, and then removes it. The caller holds wipeState.running.
func (st *Store) wipeVolume(ctx context.Context, device string) error {
	if st.wipes.offsets == nil {
		st.wipes.offsets = map[string]uint64{}
	}
	for isDone := false; !isDone; {
		answer, err := st.askWhenClosed(ctx, device, lvm.Request{Wipe: &lvm.WipeStep{Device: device, Offset: st.wipes.offsets[device]}})
		if err != nil {
			return err
		}
		st.wipes.offsets[device] = answer.Wiped.Offset
		isDone = answer.Wiped.IsDone
	}
	if err := st.deleteFromPool(ctx, device); err != nil {
		return err
	}
	delete(st.wipes.offsets, device)
	st.log.Info().Str("volume", device).Msg("a deleted volume was wiped and removed")
	return nil
}

// refreshPool refreshes the storage pool of a directory.
func (st *Store) refreshPool(ctx context.Context, lv driver.Link, p libvirt.StoragePool, dir string) error {
	return st.withStableListing(ctx, dir, func() error { return lv.StoragePoolRefresh(p, 0) })
}

// withStableListing runs work, which refreshes the pool of a directory or renames a volume in it, while no other such work runs
// there. A refresh fails if a volume disappears between being listed and being opened, and libvirt then stops the whole pool.
func (st *Store) withStableListing(ctx context.Context, dir string, work func() error) error {
	if !strings.HasPrefix(dir, "/dev/") {
		return work()
	}
	stored, _ := st.groupListings.LoadOrStore(dir, make(chan struct{}, 1))
	semaphore := stored.(chan struct{})
	select {
	case semaphore <- struct{}{}:
		defer func() { <-semaphore }()
		return work()
	case <-ctx.Done():
		return ctx.Err()
	}
}
