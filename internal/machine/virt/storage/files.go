package storage

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/domainxml"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// The agent has no permission to open guests' files. libvirt gives access to the files in storage pools, so a directory that
// belongs to no pool is turned into a temporary pool for the duration of an operation.

// temporaryPoolPrefix is the name prefix of the temporary pools that inDir creates.
const temporaryPoolPrefix = "ftagent-visit"

// inDir calls do with the storage pool of a directory, and creates a temporary pool if there is none. A user's pool is not
// refreshed, so its volume list may be old. Only one call runs at a time.
func (st *Store) inDir(ctx context.Context, dir string, do func(driver.Link, libvirt.StoragePool) error) error {
	select {
	case st.dirAccess <- struct{}{}:
		defer func() { <-st.dirAccess }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	// A failed attempt is repeated only if do has not been called yet.
	var begun atomic.Bool
	return st.daemon.WithTaskConnRetry(ctx, func() bool { return !begun.Load() }, func(k *daemon.Conn) error {
		defer k.Close() // go-libvirt does not finish downloads, so libvirtd keeps their pipes until the connection closes.
		_, err := daemon.CallWithTimeout(ctx, k, ImageTimeout, "files in "+dir, func(lv driver.Link) (none struct{}, _ error) {
			p, err := poolOf(lv, dir)
			if err != nil {
				return none, err
			}
			begun.Store(true)
			err = do(lv, p)
			if isTemporaryPool(p.Name) {
				err = errors.Join(err, lv.StoragePoolDestroy(p))
			}
			return none, err
		})
		return err
	})
}

func temporaryPoolName(dir string) string {
	return fmt.Sprintf("%s-%.8x", temporaryPoolPrefix, sha256.Sum256([]byte(dir)))
}

// isTemporaryPool reports whether ftagent has created a pool for temporary access.
func isTemporaryPool(pool string) bool { return strings.HasPrefix(pool, temporaryPoolPrefix) }

// DestroyPools stops the transient storage pools whose names begin with prefix. It deletes no file.
func (st *Store) DestroyPools(ctx context.Context, prefix string) error {
	return st.daemon.WithTaskConnRetry(ctx, func() bool { return true }, func(k *daemon.Conn) error {
		_, err := daemon.CallWithTimeout(ctx, k, ImageTimeout, "storage pools", func(lv driver.Link) (none struct{}, _ error) {
			pools, _, err := lv.ConnectListAllStoragePools(1, libvirt.ConnectListStoragePoolsTransient)
			for _, p := range pools {
				if strings.HasPrefix(p.Name, prefix) {
					err = errors.Join(err, lv.StoragePoolDestroy(p))
				}
			}
			return none, err
		})
		return err
	})
}

// poolOf returns the storage pool of a directory, and creates a transient one if there is none. The new pool's name depends on
// the directory, because a stopped agent may have left a pool for another directory behind.
func poolOf(lv driver.Link, dir string) (libvirt.StoragePool, error) {
	p, err := lv.StoragePoolLookupByTargetPath(dir)
	if err == nil && isTemporaryPool(p.Name) {
		return p, lv.StoragePoolRefresh(p, 0)
	}
	if e := (libvirt.Error{}); !errors.As(err, &e) || e.Code != uint32(libvirt.ErrNoStoragePool) {
		return p, err
	}
	x := libvirtxml.StoragePool{Type: "dir", Name: temporaryPoolName(dir), Target: &libvirtxml.StoragePoolTarget{Path: dir}}
	doc, err := x.Marshal()
	if err != nil {
		return p, err
	}
	p, err = lv.StoragePoolCreateXML(doc, 0)
	if refusal, refused := errors.AsType[libvirt.Error](err); refused { // The directory does not exist, or belongs to an inactive pool.
		return p, libvirt.Error{Code: uint32(libvirt.ErrNoStoragePool), Message: refusal.Message}
	}
	return p, err
}

// onFile calls do with the storage volume of a file. It returns hostfs.ErrNoFile if libvirt finds none. The pool is refreshed only if
// it does not list the file, because a refresh is slow, and libvirt refuses it while a volume is being created or cloned.
func (st *Store) onFile(ctx context.Context, file string, do func(driver.Link, libvirt.StorageVol) error) error {
	found := false
	err := st.inDir(ctx, path.Dir(file), func(lv driver.Link, p libvirt.StoragePool) error {
		v, err := lv.StorageVolLookupByName(p, path.Base(file))
		if err != nil && ignoreNoVolume(err) == nil {
			if err = st.refreshPool(ctx, lv, p, path.Dir(file)); err == nil {
				v, err = lv.StorageVolLookupByName(p, path.Base(file))
			}
		}
		found = err == nil
		if !found {
			return ignoreNoVolume(err)
		}
		return do(lv, v)
	})
	if !found && (err == nil || daemon.IsCode(err, libvirt.ErrNoStoragePool)) {
		return hostfs.ErrNoFile
	}
	return err
}

// HasFile reports whether a file exists.
func (st *Store) HasFile(ctx context.Context, file string) (bool, error) {
	_, err := st.files.Stat(ctx, file)
	if hostfs.NeedsLibvirt(err) {
		err = st.onFile(ctx, file, func(driver.Link, libvirt.StorageVol) error { return nil })
	}
	if errors.Is(err, hostfs.ErrNoFile) {
		return false, nil
	}
	return err == nil, err
}

// download returns a part of a volume. The result is shorter than length if the volume ends earlier.
func download(lv driver.Link, v libvirt.StorageVol, offset, length uint64) ([]byte, error) {
	var part bytes.Buffer
	err := lv.StorageVolDownload(v, &part, offset, length, 0)
	return part.Bytes(), err
}

// WriteHead overwrites the beginning of a file (virStorageVolUpload).
func (st *Store) WriteHead(ctx context.Context, file string, head []byte) error {
	return st.onFile(ctx, file, func(lv driver.Link, v libvirt.StorageVol) error {
		return lv.StorageVolUpload(v, bytes.NewReader(head), 0, uint64(len(head)), 0)
	})
}

// writeVolume replaces a small file.
func writeVolume(lv driver.Link, p libvirt.StoragePool, name string, owner *libvirtxml.StorageVolumeTargetPermissions, content []byte) error {
	if err := deleteVolume(lv, p, name); err != nil {
		return err
	}
	x := libvirtxml.StorageVolume{
		Name:     name,
		Capacity: &libvirtxml.StorageVolumeSize{Unit: "bytes", Value: uint64(len(content))},
		Target:   &libvirtxml.StorageVolumeTarget{Format: &libvirtxml.StorageVolumeTargetFormat{Type: "raw"}, Permissions: owner},
	}
	doc, err := x.Marshal()
	if err != nil {
		return err
	}
	v, err := lv.StorageVolCreateXML(p, doc, 0)
	if err != nil || len(content) == 0 {
		return err
	}
	return lv.StorageVolUpload(v, bytes.NewReader(content), 0, uint64(len(content)), 0)
}

// deleteVolume deletes a file, if there is one.
func deleteVolume(lv driver.Link, p libvirt.StoragePool, name string) error {
	v, err := lv.StorageVolLookupByName(p, name)
	if err == nil {
		err = lv.StorageVolDelete(v, 0)
	}
	return ignoreNoVolume(err)
}

const (
	// busyVolumeAttempts is how often deleteBusyVolume tries to delete a volume, and busyVolumeDelay is the time between two
	// attempts.
	busyVolumeAttempts = 50
	busyVolumeDelay    = 100 * time.Millisecond
)

// deleteBusyVolume is deleteVolume for a file that another task may be reading. libvirt refuses to delete a volume while it
// opens a download or an upload of that volume, which takes only a moment.
func deleteBusyVolume(ctx context.Context, lv driver.Link, p libvirt.StoragePool, name string) error {
	for attempt := 1; ; attempt++ {
		err := deleteVolume(lv, p, name)
		refusal, refused := errors.AsType[libvirt.Error](err)
		isBusy := refused && refusal.Code == uint32(libvirt.ErrOperationInvalid)
		if !isBusy || attempt == busyVolumeAttempts || clock.Sleep(ctx, busyVolumeDelay) != nil {
			return err
		}
	}
}

// ignoreNoVolume returns nil if err says that a volume does not exist, and otherwise err.
func ignoreNoVolume(err error) error {
	if e := (libvirt.Error{}); errors.As(err, &e) && e.Code == uint32(libvirt.ErrNoStorageVol) {
		return nil
	}
	return err
}

// makeDir makes libvirt create a directory, by building a temporary storage pool there.
func (st *Store) makeDir(ctx context.Context, dir, mode string) error {
	target := &libvirtxml.StoragePoolTarget{Path: dir, Permissions: &libvirtxml.StoragePoolTargetPermissions{Mode: mode}}
	doc, err := (&libvirtxml.StoragePool{Type: "dir", Name: temporaryPoolName(dir), Target: target}).Marshal()
	if err != nil {
		return err
	}
	return st.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		_, err := daemon.CallWithTimeout(ctx, k, ImageTimeout, "make "+dir, func(lv driver.Link) (none struct{}, _ error) {
			p, err := lv.StoragePoolLookupByTargetPath(dir)
			if err != nil {
				p, err = lv.StoragePoolCreateXML(doc, libvirt.StoragePoolCreateWithBuild)
			}
			if err != nil || !isTemporaryPool(p.Name) {
				return none, err
			}
			return none, lv.StoragePoolDestroy(p)
		})
		return err
	})
}

// HasNVRAMDir reports whether this host has a directory for NVRAM files. libvirt creates only its own.
func (st *Store) HasNVRAMDir(ctx context.Context, dir string) (bool, error) {
	if dir == path.Clean(domainxml.NVRAMDir) {
		return true, nil
	}
	_, err := st.files.Stat(ctx, dir)
	if hostfs.NeedsLibvirt(err) {
		err = st.inDir(ctx, dir, func(driver.Link, libvirt.StoragePool) error { return nil })
	}
	if errors.Is(err, hostfs.ErrNoFile) || daemon.IsCode(err, libvirt.ErrNoStoragePool) {
		return false, nil
	}
	return err == nil, err
}

// CapacityOf returns the size of the disk in an image, or of a block device, without asking QEMU. It returns 0 if that is unknown.
func (st *Store) CapacityOf(ctx context.Context, file string) (capacity uint64) {
	if name, isDevice := strings.CutPrefix(file, "/dev/"); isDevice { // A pool of LVM has only the size from its last refresh.
		return hostfs.DeviceBytes(name)
	}
	found := make(chan uint64, 1) // After a timeout, the function below may still be running.
	err := st.onFile(ctx, file, func(lv driver.Link, v libvirt.StorageVol) error {
		_, capacity, _, err := lv.StorageVolGetInfoFlags(v, uint32(libvirt.StorageVolUseAllocation))
		found <- capacity
		return err
	})
	if err != nil {
		return 0
	}
	return <-found
}
