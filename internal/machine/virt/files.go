package virt

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	libvirt "github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"

	"ftagent/internal/base/clock"
)

// The agent has no permission to open guests' files. libvirt gives access to the files in storage pools, so a directory that
// belongs to no pool is turned into a temporary pool for the duration of an operation.

// temporaryPoolPrefix is the name prefix of the temporary pools that inDir creates.
const temporaryPoolPrefix = "ftagent-visit"

// errNoFile reports that a file does not exist.
var errNoFile = errors.New("no such file")

// inDir calls do with the storage pool of a directory, and creates a temporary pool if there is none. A user's pool is not
// refreshed, so its volume list may be old. Only one call runs at a time.
func (c *Client) inDir(ctx context.Context, dir string, do func(link, libvirt.StoragePool) error) error {
	select {
	case c.dirAccess <- struct{}{}:
		defer func() { <-c.dirAccess }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	// A failed attempt is repeated only if do has not been called yet.
	var begun atomic.Bool
	return c.withTaskConnRetry(ctx, func() bool { return !begun.Load() }, func(k *conn) error {
		defer k.closeWith(errClosed) // go-libvirt does not finish downloads, so libvirtd keeps their pipes until the connection closes.
		_, err := callWithTimeout(ctx, k, imageTimeout, "files in "+dir, func(lv link) (none struct{}, _ error) {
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
func (c *Client) DestroyPools(ctx context.Context, prefix string) error {
	return c.withTaskConnRetry(ctx, func() bool { return true }, func(k *conn) error {
		_, err := callWithTimeout(ctx, k, imageTimeout, "storage pools", func(lv link) (none struct{}, _ error) {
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
func poolOf(lv link, dir string) (libvirt.StoragePool, error) {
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

// onFile calls do with the storage volume of a file. It returns errNoFile if libvirt finds none. The pool is refreshed only if
// it does not list the file, because a refresh is slow, and libvirt refuses it while a volume is being created or cloned.
func (c *Client) onFile(ctx context.Context, file string, do func(link, libvirt.StorageVol) error) error {
	found := false
	err := c.inDir(ctx, path.Dir(file), func(lv link, p libvirt.StoragePool) error {
		v, err := lv.StorageVolLookupByName(p, path.Base(file))
		if err != nil && ignoreNoVolume(err) == nil {
			if err = c.refreshPool(ctx, lv, p, path.Dir(file)); err == nil {
				v, err = lv.StorageVolLookupByName(p, path.Base(file))
			}
		}
		found = err == nil
		if !found {
			return ignoreNoVolume(err)
		}
		return do(lv, v)
	})
	if !found && (err == nil || isCode(err, libvirt.ErrNoStoragePool)) {
		return errNoFile
	}
	return err
}

// stat calls stat(2) with a timeout. It returns errNoFile if the file certainly does not exist, and errMountHangs if the file
// system does not respond, in which case libvirt must not be asked either. After any other error only libvirt can tell whether
// the file exists, because the packaged systemd service cannot see all directories.
func (c *Client) stat(ctx context.Context, file string) (syscall.Stat_t, error) {
	slot := c.statShared
	if !c.onClusterFS(ctx, file) && c.isLocal(path.Dir(file)) {
		slot = c.statLocal
	}
	s, err := syscallWithTimeout(ctx, slot, statTimeout, file, syscall.Stat)
	// The systemd service has its own /tmp and /var/tmp.
	inPrivateTmp := strings.HasPrefix(file, "/tmp/") || strings.HasPrefix(file, "/var/tmp/")
	if errors.Is(err, fs.ErrNotExist) && !inPrivateTmp {
		err = errNoFile
	}
	return s, err
}

// hasFile reports whether a file exists.
func (c *Client) hasFile(ctx context.Context, file string) (bool, error) {
	_, err := c.stat(ctx, file)
	if needsLibvirt(err) {
		err = c.onFile(ctx, file, func(link, libvirt.StorageVol) error { return nil })
	}
	if errors.Is(err, errNoFile) {
		return false, nil
	}
	return err == nil, err
}

// needsLibvirt reports whether an error from stat means that only libvirt can tell whether the file exists.
func needsLibvirt(err error) bool {
	return err != nil && !errors.Is(err, errNoFile) && !errors.Is(err, errMountHangs)
}

// download returns a part of a volume. The result is shorter than length if the volume ends earlier.
func download(lv link, v libvirt.StorageVol, offset, length uint64) ([]byte, error) {
	var part bytes.Buffer
	err := lv.StorageVolDownload(v, &part, offset, length, 0)
	return part.Bytes(), err
}

// WriteHead overwrites the beginning of a file (virStorageVolUpload).
func (c *Client) WriteHead(ctx context.Context, file string, head []byte) error {
	return c.onFile(ctx, file, func(lv link, v libvirt.StorageVol) error {
		return lv.StorageVolUpload(v, bytes.NewReader(head), 0, uint64(len(head)), 0)
	})
}

// writeVolume replaces a small file.
func writeVolume(lv link, p libvirt.StoragePool, name string, owner *libvirtxml.StorageVolumeTargetPermissions, content []byte) error {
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
func deleteVolume(lv link, p libvirt.StoragePool, name string) error {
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
func deleteBusyVolume(ctx context.Context, lv link, p libvirt.StoragePool, name string) error {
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
