package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/base/extent"
	"ftagent/internal/machine/diskimage"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/diskxml"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// The disks of a guest that is shut off are read through libvirt's storage pools, which neither lock nor relabel files.

// OpenDisk opens a disk of a definition for reading. target is the disk's name, such as vda.
func (st *Store) OpenDisk(ctx context.Context, doc, target string) (*diskimage.Disk, error) {
	var source diskimage.Source
	_, err := st.Editor().EachDisk(doc, func(s diskxml.Storage, x *libvirtxml.DomainDisk) (_ bool, err error) {
		if x.Target != nil && x.Target.Dev == target {
			source, err = imageSource(s, x)
		}
		return false, err
	})
	if err != nil {
		return nil, err
	}
	return diskimage.Open(ctx, st, source)
}

// OpenVariables opens the UEFI variables of a definition. It returns nil if there are none, as before the guest's first start.
func (st *Store) OpenVariables(ctx context.Context, doc string) (*diskimage.Disk, error) {
	file, err := st.Editor().NVRAMFile(doc)
	if err != nil || file.Image == "" {
		return nil, err
	}
	if exists, err := st.HasFile(ctx, file.Image); err != nil || !exists {
		return nil, err
	}
	return diskimage.Open(ctx, st, diskimage.Source{File: file.Image, Format: file.Format})
}

// ReadVariables returns the UEFI variables of a definition, without the holes in their file. It returns nil if there are none.
func (st *Store) ReadVariables(ctx context.Context, doc string) (all []byte, _ error) {
	variables, err := st.OpenVariables(ctx, doc)
	if variables == nil {
		return nil, err
	}
	parts, _, err := variables.Data(ctx, extent.Between(0, variables.Size()))
	if err != nil {
		return nil, err
	}
	content, err := variables.Read(ctx, parts)
	if err != nil {
		return nil, err
	}
	for _, part := range parts {
		all = append(all, content.Of(part)...)
	}
	return all, nil
}

// imageSource returns the image of a disk, with as much of its backing chain as the definition has.
func imageSource(s diskxml.Storage, x *libvirtxml.DomainDisk) (diskimage.Source, error) {
	source := diskimage.Source{File: s.File(x), Format: diskxml.Format(x), Secret: diskxml.SecretOf(diskxml.OwnEncryption(x))}
	if x.Source != nil && x.Source.DataStore != nil {
		source.DataFile = s.File(&libvirtxml.DomainDisk{Source: x.Source.DataStore.Source})
	}
	switch below := x.BackingStore; {
	case diskxml.OwnEncryption(x) != nil && source.Secret == "":
		return source, errors.New("its encryption is not LUKS with one secret")
	case source.File == "", x.Source.Slices != nil:
		return source, errors.New("one of its images is not a whole file or block device")
	case below == nil:
	case below.Format == nil: // <backingStore/> ends the chain
		source.Backing = &diskimage.Source{}
	default:
		driver := &libvirtxml.DomainDiskDriver{Type: below.Format.Type}
		backing, err := imageSource(s, &libvirtxml.DomainDisk{Driver: driver, Source: below.Source, BackingStore: below.BackingStore})
		source.Backing = &backing
		return source, err
	}
	return source, nil
}

// FileSize returns the length of a file or block device (virStorageVolGetInfoFlags).
func (st *Store) FileSize(ctx context.Context, file string) (size uint64, err error) {
	err = st.onFile(ctx, file, func(lv driver.Link, v libvirt.StorageVol) (err error) {
		if _, _, size, err = lv.StorageVolGetInfoFlags(v, uint32(libvirt.StorageVolGetPhysical)); err != nil {
			return err
		}
		beyond, err := download(lv, v, size, 1) // An LVM pool reports the size from its last refresh, so check that nothing follows.
		if len(beyond) > 0 {
			return errors.New("it is larger than its storage pool reports; run virsh pool-refresh")
		}
		return err
	})
	return size, err
}

// downloadsPerConn limits the number of downloads per connection, because libvirtd keeps a pipe for each until the connection
// closes.
const downloadsPerConn = 32

// ReadParts returns the content of some parts of a file (virStorageVolDownload).
func (st *Store) ReadParts(ctx context.Context, file string, parts extent.Set) ([][]byte, error) {
	var all [][]byte
	for batch := range slices.Chunk(parts, downloadsPerConn) {
		err := st.onFile(ctx, file, func(lv driver.Link, v libvirt.StorageVol) error {
			for _, e := range batch {
				data, err := download(lv, v, e.Offset, e.Length)
				if err != nil {
					return err
				}
				if uint64(len(data)) != e.Length {
					return fmt.Errorf("only %d of %d bytes could be read at %d", len(data), e.Length, e.Offset)
				}
				all = append(all, data)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// Overwritable returns the subset of parts of a disk that can be written without allocating more space, provided that the
// storage below the image overwrites in place. target names the disk in the definition doc.
func (st *Store) Overwritable(ctx context.Context, doc, target string, parts extent.Set) (extent.Set, error) {
	disk, err := st.OpenDisk(ctx, doc, target)
	if err != nil {
		return nil, err
	}
	return disk.Exclusive(ctx, parts)
}
