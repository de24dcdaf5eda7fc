package storage

import (
	"context"
	"fmt"

	"ftagent/internal/base/extent"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

// libvirt has no call that maps the holes of a file. A sparse download reports the holes, but it also reads and sends the data
// between them.

// searchBytes is how much of a file one download searches. Other file operations wait meanwhile, and a busy disk must deliver
// this amount within ImageTimeout.
const searchBytes = 64 << 20

// FindHoles returns holes within the given parts of a file, and how many bytes it has read to find them
// (virStorageVolDownload). It may miss holes. It skips block devices and files that are at least half allocated, because
// reading their holes costs less than the search.
func (st *Store) FindHoles(ctx context.Context, file string, parts extent.Set) (holes extent.Set, read uint64, err error) {
	for part := range parts.Blocks(searchBytes) {
		var search driver.HoleSearch
		err := st.onFile(ctx, file, func(lv driver.Link, v libvirt.StorageVol) error {
			if thin, err := isThinFile(lv, v, part.End()); !thin {
				return err
			}
			search.Offset = part.Offset
			return lv.DownloadSparse(v, part, &search)
		})
		if err != nil {
			return nil, 0, err
		}
		holes = holes.Union(search.Holes.Before(part.End()))
		read += search.BytesRead
		if len(search.Holes) == 0 && part.Length == searchBytes {
			break // The data is dense here, or the file system hides its holes, as NFS does before 4.2.
		}
	}
	return holes, read, nil
}

// isThinFile reports whether a volume is a file of which less than half is allocated. It returns an error if the file is
// shorter than end, because libvirt would report the missing part as a hole.
func isThinFile(lv driver.Link, v libvirt.StorageVol, end uint64) (bool, error) {
	kind, _, allocated, err := lv.StorageVolGetInfoFlags(v, uint32(libvirt.StorageVolUseAllocation))
	if err != nil || kind != int8(libvirt.StorageVolFile) {
		return false, err
	}
	_, _, length, err := lv.StorageVolGetInfoFlags(v, uint32(libvirt.StorageVolGetPhysical))
	if err != nil {
		return false, err
	}
	if length < end {
		return false, fmt.Errorf("it has shrunk to %d bytes", length)
	}
	return allocated < length/2, nil
}
