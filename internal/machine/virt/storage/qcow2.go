package storage

import (
	"bytes"
	"context"
	"encoding/binary"

	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

// With libvirt before 10.2, a replica from before an upgrade may be in qcow2 version 2, in which QEMU cannot store backup
// checkpoints. libvirt has no call for qemu-img amend. However, if an image has no backing file, encryption, snapshots or header
// extensions, versions 2 and 3 differ only in the first sector (see docs/interop/qcow2.txt in QEMU), and one sector is written
// atomically.

// These are offsets and lengths in the first sector of a qcow2 image.
const (
	qcow2Version       = 4
	qcow2Backing       = 8
	qcow2Encryption    = 32
	qcow2Snapshots     = 60
	qcow2HeaderV2      = 72 // The length of a version 2 header.
	qcow2Incompatible  = 72 // The features of version 3 that a reader must know.
	qcow2RefcountOrder = 96
	qcow2HeaderLength  = 100
	qcow2HeaderV3      = 104
	sector             = 512
)

var qcow2Magic = []byte("QFI\xfb")

// upgradedHeader converts the first sector of a qcow2 image from version 2 to version 3. It returns nil if the image is not version
// 2, or if an upgrade would need other changes.
func upgradedHeader(first []byte) []byte {
	be := binary.BigEndian
	if len(first) != sector || !bytes.HasPrefix(first, qcow2Magic) || be.Uint32(first[qcow2Version:]) != 2 {
		return nil
	}
	plain := be.Uint64(first[qcow2Backing:]) == 0 && be.Uint32(first[qcow2Encryption:]) == 0 && be.Uint32(first[qcow2Snapshots:]) == 0
	if !plain || len(bytes.Trim(first[qcow2HeaderV2:], "\x00")) > 0 {
		return nil
	}
	first = bytes.Clone(first)
	be.PutUint32(first[qcow2Version:], 3)
	be.PutUint32(first[qcow2RefcountOrder:], 4) // 16 bits, as always in version 2
	be.PutUint32(first[qcow2HeaderLength:], qcow2HeaderV3)
	return first
}

// CanUpgrade reports whether UpgradeImage would change a qcow2 image.
func (st *Store) CanUpgrade(ctx context.Context, image string) (can bool, err error) {
	err = st.onFile(ctx, image, func(lv driver.Link, v libvirt.StorageVol) error {
		first, err := download(lv, v, 0, sector)
		can = upgradedHeader(first) != nil
		return err
	})
	return can, err
}

// UpgradeImage upgrades a qcow2 image from version 2 to version 3 if that is safe, and otherwise does nothing. No process may
// have the image open. The caller must never pass a raw image, whose first sector holds guest data that could look like a qcow2
// header.
func (st *Store) UpgradeImage(ctx context.Context, image string) error {
	return st.onFile(ctx, image, func(lv driver.Link, v libvirt.StorageVol) error {
		first, err := download(lv, v, 0, sector)
		first = upgradedHeader(first)
		if err != nil || first == nil {
			return err
		}
		st.log.Info().Str("image", image).Msg("upgrading the image to qcow2 version 3")
		return lv.StorageVolUpload(v, bytes.NewReader(first), 0, sector, 0)
	})
}

// qcow2Corrupt is the incompatible feature with which QEMU marks an image that it will not open for writing again.
const qcow2Corrupt = 1 << 1

// IsDamagedImage reports whether the header of an image shows that QEMU cannot open it for writing.
func (st *Store) IsDamagedImage(ctx context.Context, image, format string) (damaged bool, err error) {
	if format != "qcow2" {
		return false, nil
	}
	err = st.onFile(ctx, image, func(lv driver.Link, v libvirt.StorageVol) error {
		header, err := download(lv, v, 0, sector)
		damaged = err == nil && isDamagedHeader(header)
		return err
	})
	return err == nil && damaged, err
}

func isDamagedHeader(header []byte) bool {
	if len(header) < qcow2HeaderV3 || !bytes.HasPrefix(header, qcow2Magic) {
		return true
	}
	be := binary.BigEndian
	return be.Uint32(header[qcow2Version:]) >= 3 && be.Uint64(header[qcow2Incompatible:])&qcow2Corrupt != 0
}
