package storage

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/lvm"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/capsxml"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// ImageTimeout limits a storage pool operation on one volume.
const ImageTimeout = time.Minute

// imagePool finds the storage pool of an image's directory, and refreshes it. libvirt refuses a refresh while any volume is
// being created, cloned or wiped, which may take hours. In that case the old volume list is accepted if it is correct for this
// image.
func (st *Store) imagePool(ctx context.Context, lv driver.Link, image string) (libvirt.StoragePool, error) {
	p, err := lv.StoragePoolLookupByTargetPath(path.Dir(image))
	if err != nil {
		return p, err
	}
	err = st.refreshPool(ctx, lv, p, path.Dir(image))
	if refusal, ok := errors.AsType[libvirt.Error](err); ok && refusal.Code == uint32(libvirt.ErrInternalError) && st.listingIsCurrent(ctx, lv, p, image) {
		return p, nil
	}
	return p, err
}

// listingIsCurrent reports whether a pool's volume list and the kernel agree on whether an image exists. The packaged systemd
// service cannot see block devices, so for a device it reports whether the pool lists it.
func (st *Store) listingIsCurrent(ctx context.Context, lv driver.Link, p libvirt.StoragePool, image string) bool {
	_, lookupErr := lv.StorageVolLookupByName(p, path.Base(image))
	if strings.HasPrefix(image, "/dev/") {
		return lookupErr == nil
	}
	_, statErr := st.files.Stat(ctx, image)
	if lookupErr == nil {
		return statErr == nil
	}
	return ignoreNoVolume(lookupErr) == nil && errors.Is(statErr, hostfs.ErrNoFile)
}

// ErrNoPool reports that an image is in a directory without a storage pool.
var ErrNoPool = errors.New("no storage pool of this host has the directory")

// inPool calls do with the refreshed storage pool of an image's directory, on a task connection.
func (st *Store) inPool(ctx context.Context, image, what string, do func(driver.Link, libvirt.StoragePool) error) error {
	// A failed attempt is repeated only if do has not been called yet.
	var begun atomic.Bool
	return st.daemon.WithTaskConnRetry(ctx, func() bool { return !begun.Load() }, func(k *daemon.Conn) error {
		_, err := daemon.CallWithTimeout(ctx, k, ImageTimeout, what+" "+image, func(lv driver.Link) (struct{}, error) {
			p, err := st.imagePool(ctx, lv, image)
			if err != nil {
				return struct{}{}, err
			}
			begun.Store(true)
			return struct{}{}, do(lv, p)
		})
		if daemon.IsCode(err, libvirt.ErrNoStoragePool) {
			return fmt.Errorf("%w %s; define one there", ErrNoPool, path.Dir(image))
		}
		return err
	})
}

// CreateImage creates an empty image of this size in the storage pool for its directory (virStorageVolCreateXML). It is
// an error if the image exists.
func (st *Store) CreateImage(ctx context.Context, image, format string, bytes uint64) error {
	return st.createVolume(ctx, image, newVolume(image, format, bytes))
}

// newVolume describes a new volume: a sparse file, or a fully allocated block device.
func newVolume(image, format string, bytes uint64) libvirtxml.StorageVolume {
	allocated := uint64(0)
	if strings.HasPrefix(image, "/dev/") { // With a smaller allocation, libvirt would create an LVM snapshot, which breaks when it fills up.
		allocated = bytes
	}
	v := libvirtxml.StorageVolume{
		Name:       path.Base(image),
		Capacity:   &libvirtxml.StorageVolumeSize{Unit: "bytes", Value: bytes},
		Allocation: &libvirtxml.StorageVolumeSize{Unit: "bytes", Value: allocated},
		Target:     &libvirtxml.StorageVolumeTarget{Format: &libvirtxml.StorageVolumeTargetFormat{Type: format}},
	}
	if format == "qcow2" { // libvirt before 10.2 would create version 2, which cannot hold backup checkpoints.
		v.Target.Compat = "1.1"
	}
	return v
}

// createVolume creates a volume that is owned by QEMU's user. It refuses to create one on shared storage.
func (st *Store) createVolume(ctx context.Context, image string, v libvirtxml.StorageVolume) error {
	if st.IsOnSharedStorage(ctx, image) {
		return fmt.Errorf("%s is on shared storage, where ftagent does not create images", image)
	}
	return st.inPool(ctx, image, "create image", func(lv driver.Link, p libvirt.StoragePool) error { return createForQEMU(lv, p, v) })
}

// createForQEMU creates a volume in a pool, and gives it to QEMU's user.
func createForQEMU(lv driver.Link, p libvirt.StoragePool, v libvirtxml.StorageVolume) error {
	caps, err := lv.ConnectGetCapabilities()
	if err != nil {
		return err
	}
	if v.Target.Permissions, err = capsxml.QEMUUser(caps); err != nil {
		return err
	}
	doc, err := v.Marshal()
	if err != nil {
		return err
	}
	_, err = lv.StorageVolCreateXML(p, doc, 0)
	return err
}

// DeleteImage deletes an image (virStorageVolDelete). It is not an error if there is none. An image on shared storage is kept,
// with a warning. A thick LVM volume loses its name at once, but its space is freed only when it has been wiped in the background.
func (st *Store) DeleteImage(ctx context.Context, image string) error {
	if st.IsOnSharedStorage(ctx, image) {
		st.log.Warn().Str("image", image).Msg("the image was not deleted, because it is on shared storage")
		return nil
	}
	if st.IsThinVolume(ctx, image) {
		return st.askLVM(ctx, ImageTimeout, lvm.Request{Remove: image})
	}
	if isSetAside, err := st.setAsideForWiping(ctx, image); isSetAside || err != nil {
		return err
	}
	return st.deleteFromPool(ctx, image)
}

// deleteFromPool deletes an image without wiping it.
func (st *Store) deleteFromPool(ctx context.Context, image string) error {
	return st.inPool(ctx, image, "delete image", func(lv driver.Link, p libvirt.StoragePool) error {
		return deleteBusyVolume(ctx, lv, p, path.Base(image))
	})
}

// HasImage reports whether the image exists in the storage pool of its directory.
func (st *Store) HasImage(ctx context.Context, image string) (has bool, err error) {
	err = st.inPool(ctx, image, "look for image", func(lv driver.Link, p libvirt.StoragePool) error {
		_, err := lv.StorageVolLookupByName(p, path.Base(image))
		has = err == nil
		return ignoreNoVolume(err)
	})
	return has || (err == nil && st.IsThinVolume(ctx, image)), err
}

// IsOnSharedStorage reports whether an image is on storage that other hosts use too. ftagent never creates or deletes images
// there.
func (st *Store) IsOnSharedStorage(ctx context.Context, image string) bool {
	return st.Layout().IsSharedPath(image) || st.files.OnClusterFS(ctx, image)
}

// Identity returns a text that distinguishes a file or block device from a different one with the same path on another host. It
// is the inode number of a file, or the key of a volume in libvirt's storage pool.
func (st *Store) Identity(ctx context.Context, file string) (string, error) {
	if !strings.HasPrefix(file, "/dev/") {
		n, err := st.files.Inode(ctx, file)
		return fmt.Sprintf("inode %d", n), err
	}
	key := ""
	err := st.inPool(ctx, file, "look for volume", func(lv driver.Link, p libvirt.StoragePool) error {
		v, err := lv.StorageVolLookupByName(p, path.Base(file))
		key = v.Key
		return err
	})
	if err == nil && (key == "" || key == file) {
		err = fmt.Errorf("libvirt reports no serial number for %s", file)
	}
	return key, err
}
