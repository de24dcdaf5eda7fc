package virt

import (
	"context"

	"github.com/digitalocean/go-libvirt"

	"ftagent/internal/base/extent"
)

// libvirt has no call that maps a file. A sparse download names the holes, but it also reads and sends the data between them.

// searchBytes is how much of a file one download searches. Other work on files waits meanwhile, and a busy disk must deliver
// that much within imageTimeout.
const searchBytes = 64 << 20

// FindHoles returns the holes in some parts of a file, and how many bytes it has read to find them (virStorageVolDownload).
// It searches neither a block device nor a file that is at least half full, because to read their holes costs less.
func (c *Client) FindHoles(ctx context.Context, file string, parts extent.Set) (holes extent.Set, read uint64, err error) {
	for part := range parts.Blocks(searchBytes) {
		search, thin := &holeSearch{at: part.Offset}, false
		err := c.onFile(ctx, file, func(lv link, v libvirt.StorageVol) (err error) {
			if thin, err = isThinFile(lv, v); !thin {
				return err
			}
			return lv.downloadSparse(v, part, search)
		})
		if err != nil {
			return nil, 0, err
		}
		if !thin {
			break
		}
		holes, read = holes.Union(search.holes.Before(part.End())), read+search.read
	}
	return holes, read, nil
}

func isThinFile(lv link, v libvirt.StorageVol) (bool, error) {
	kind, _, allocated, err := lv.StorageVolGetInfoFlags(v, uint32(libvirt.StorageVolUseAllocation))
	if err != nil || kind != int8(libvirt.StorageVolFile) {
		return false, err
	}
	_, _, length, err := lv.StorageVolGetInfoFlags(v, uint32(libvirt.StorageVolGetPhysical))
	return err == nil && allocated < length/2, err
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
