package virt

import (
	"context"
	"encoding/binary"
	"path"

	"github.com/digitalocean/go-libvirt"
)

const (
	// maxChainLength limits the length of a backing chain, because images may refer to each other in a loop. libvirt accepts no
	// longer chain.
	maxChainLength = 200
	// qcow2NameMax is the maximum length of a backing file's name. In the qcow2 header, the name's length follows its offset.
	qcow2NameMax = 1023
)

// BackingFiles returns the backing chain of a qcow2 image, from the top down. It stops at the first file that it cannot read.
func (c *Client) BackingFiles(ctx context.Context, image string) (all []string) {
	for len(all) < maxChainLength {
		backing, err := c.backingFile(ctx, image)
		if err != nil || backing == "" {
			break
		}
		image = backing
		all = append(all, image)
	}
	return all
}

// backingFile returns the path of the backing file of a qcow2 image, or an empty string if it has none.
func (c *Client) backingFile(ctx context.Context, image string) (string, error) {
	var name []byte
	err := c.onFile(ctx, image, func(lv link, v libvirt.StorageVol) error {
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
