package storage

import (
	"context"
	"errors"
	"path"

	"ftagent/internal/ft"
	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/luks"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

const (
	// keyImageDir has the images that protect keys while they are written. A guest's own images may be block devices, or in no storage pool.
	keyImageDir   = "/var/lib/libvirt/ftagent"
	keyImageBytes = 4096
)

// KeyImagePath returns the path of a guest's key image. libvirt derives an ID for qemu-img from the file's name, which must therefore
// begin with a letter.
func KeyImagePath(uuid string) string { return path.Join(keyImageDir, "key-"+uuid) }

// CreateKeyImage creates an empty LUKS image at KeyImagePath, and replaces one that an earlier agent has left.
func (st *Store) CreateKeyImage(ctx context.Context, image ft.DiskSpec) error {
	if err := st.makeDir(ctx, keyImageDir, "0711"); err != nil {
		return err
	}
	if err := st.DeleteKeyImage(ctx, image.Image); err != nil {
		return err
	}
	v := newVolume(image.Image, image.Format, keyImageBytes)
	v.Target.Encryption = &libvirtxml.StorageEncryption{Format: "luks", Secret: &libvirtxml.StorageEncryptionSecret{Type: "passphrase", UUID: image.Secret}}
	return luks.RetryTiming(func() error {
		return st.inDir(ctx, keyImageDir, func(lv driver.Link, p libvirt.StoragePool) error {
			return createForQEMU(lv, p, v)
		})
	})
}

// DeleteKeyImage deletes a key image. It is not an error if there is none.
func (st *Store) DeleteKeyImage(ctx context.Context, file string) error {
	err := st.onFile(ctx, file, func(lv driver.Link, v libvirt.StorageVol) error { return lv.StorageVolDelete(v, 0) })
	if errors.Is(err, hostfs.ErrNoFile) {
		return nil
	}
	return err
}
