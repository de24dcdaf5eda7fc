package storage

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"strings"

	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// HasInternalSnapshots reports whether an image exists and contains snapshots, including those that libvirt does not list.
func (st *Store) HasInternalSnapshots(ctx context.Context, image, format string) (bool, error) {
	has, err := st.HeaderHasSnapshots(ctx, image, format)
	if errors.Is(err, hostfs.ErrNoFile) {
		return false, nil
	}
	return has, err
}

// HeaderHasSnapshots reports whether the header of an image counts any snapshots. It returns hostfs.ErrNoFile if libvirt cannot find the image.
func (st *Store) HeaderHasSnapshots(ctx context.Context, image, format string) (bool, error) {
	if format != "qcow2" {
		return false, nil
	}
	var header []byte
	err := st.onFile(ctx, image, func(lv driver.Link, v libvirt.StorageVol) (err error) {
		header, err = download(lv, v, 0, sector)
		return err
	})
	return err == nil && hasInternalSnapshots(header), err
}

func hasInternalSnapshots(header []byte) bool {
	return len(header) >= qcow2Snapshots+4 && bytes.HasPrefix(header, qcow2Magic) && binary.BigEndian.Uint32(header[qcow2Snapshots:]) > 0
}

// SaveSnapshots writes the XML of snapshots to files next to an image, or to the default pool if the image is a block device.
// Only root can read the files, because they may contain console passwords.
func (st *Store) SaveSnapshots(ctx context.Context, image string, docs []string) error {
	if device, isDevice := strings.CutPrefix(image, "/dev/"); isDevice {
		files := st.Layout().SpareDir()
		if files == "" {
			st.log.Warn().Str("image", image).Msg("the descriptions of its snapshots are not saved: there is no storage pool of files")
			return nil
		}
		image = path.Join(files, strings.ReplaceAll(device, "/", "-"))
	}
	return st.inPool(ctx, image, "save snapshots of", func(lv driver.Link, p libvirt.StoragePool) error {
		for i, doc := range docs {
			if err := writeFile(lv, p, fmt.Sprintf("%s.snapshot-%d.xml", path.Base(image), i+1), doc); err != nil {
				return err
			}
		}
		return nil
	})
}

// writeFile replaces a small file of a pool.
func writeFile(lv driver.Link, p libvirt.StoragePool, name, content string) error {
	if err := deleteVolume(lv, p, name); err != nil {
		return err
	}
	doc, err := (&libvirtxml.StorageVolume{
		Name:     name,
		Capacity: &libvirtxml.StorageVolumeSize{Unit: "bytes", Value: uint64(len(content))},
		Target: &libvirtxml.StorageVolumeTarget{
			Format:      &libvirtxml.StorageVolumeTargetFormat{Type: "raw"},
			Permissions: &libvirtxml.StorageVolumeTargetPermissions{Mode: "0600"},
		},
	}).Marshal()
	if err != nil {
		return err
	}
	v, err := lv.StorageVolCreateXML(p, doc, 0)
	if err != nil {
		return err
	}
	return lv.StorageVolUpload(v, strings.NewReader(content), 0, uint64(len(content)), 0)
}
