package virt

import (
	"context"
	"fmt"

	"github.com/digitalocean/go-libvirt"

	"ftagent/internal/base/extent"
)

// libvirt has no call that maps a file. A sparse download names the holes, but it also reads and sends the data between them.

// searchBytes is how much of a file one download searches. Other work on files waits meanwhile, and a busy disk must deliver
// that much within imageTimeout.
const searchBytes = 64 << 20

// FindHoles returns holes in some parts of a file, and how many bytes it has read to find them (virStorageVolDownload).
// It searches neither a block device nor a file that is at least half full, because to read their holes costs less.
func (c *Client) FindHoles(ctx context.Context, file string, parts extent.Set) (holes extent.Set, read uint64, err error) {
	for part := range parts.Blocks(searchBytes) {
		var search holeSearch
		err := c.onFile(ctx, file, func(lv link, v libvirt.StorageVol) error {
			if thin, err := isThinFile(lv, v, part.End()); !thin {
				return err
			}
			search.at = part.Offset
			return lv.downloadSparse(v, part, &search)
		})
		if err != nil {
			return nil, 0, err
		}
		holes, read = holes.Union(search.holes.Before(part.End())), read+search.read
		if len(search.holes) == 0 && part.Length == searchBytes {
			break // the data are dense here, or the file system hides its holes, as NFS does before 4.2
		}
	}
	return holes, read, nil
}

// isThinFile refuses a file that ends before an offset, because libvirt would report a hole beyond the end.
func isThinFile(lv link, v libvirt.StorageVol, end uint64) (bool, error) {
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

// holeSearch follows a sparse download. Whatever the download does not name as a hole counts as data.
type holeSearch struct {
	at    uint64 // the offset of the next section in the file
	holes extent.Set
	read  uint64
}

func (s *holeSearch) passData(bytes uint64) { s.at, s.read = s.at+bytes, s.read+bytes }

func (s *holeSearch) passHole(bytes uint64) {
	s.holes = s.holes.Append(s.at, s.at+bytes)
	s.at += bytes
}
