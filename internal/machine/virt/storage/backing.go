package storage

import (
	"context"
	"encoding/binary"
	"path"

	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

const (
	// MaxChainLength limits the length of a backing chain, because images may refer to each other in a loop. libvirt accepts no
	// longer chain.
	MaxChainLength = 200
	// qcow2NameMax is the maximum length of a backing file's name. In the qcow2 header, the name's length follows its offset.
	qcow2NameMax = 1023
)

// BackingFiles returns the backing chain of a qcow2 image, from the top down. It stops at the first file that it cannot read.
func (st *Store) BackingFiles(ctx context.Context, image string) (all []string) {
	for len(all) < MaxChainLength {
		backing, err := st.BackingFile(ctx, image)
		if err != nil || backing == "" {
			break
		}
		image = backing
		all = append(all, image)
	}
	return all
}

// BackingFile returns the path of the backing file of a qcow2 image, or an empty string if it has none.
func (st *Store) BackingFile(ctx context.Context, image string) (string, error) {
	var name []byte
	err := st.onFile(ctx, image, func(lv driver.Link, v libvirt.StorageVol) error {
		header, err := download(lv, v, 0, sector)
		if err != nil || !hasBacking(header) {
			return err
		}
		offset := binary.BigEndian.Uint64(header[qcow2Backing:])
		length := binary.BigEndian.Uint32(header[qcow2Backing+8:])
		if length > 0 {
			name, err = download(lv, v, offset, uint64(min(length, qcow2NameMax)))
		}
		return err
	})
	switch {
	case err != nil || len(name) == 0:
		return "", err
	case path.IsAbs(string(name)):
		return path.Clean(string(name)), nil
	}
	return path.Join(path.Dir(image), string(name)), nil
}
