package store

import (
	"errors"
	"sort"

	"ftagent/internal/base/extent"
	"ftagent/internal/relay/nbd"
)

// backlogImage is a draft's open image as a pass uses it for one batch of the backlog. Each block of the batch is read once, to
// compare it with the replica's, and may then be written.
type backlogImage struct {
	*image
	own        extent.Set // the blocks of the batch for which the draft's own file had data when the pass began
	hasBacking bool
}

// ReadAt reads blocks of the batch. It does not ask QEMU for blocks that no file has, which are all blocks of a first backup.
//
// If the draft's own blocks cannot be read, ReadAt erases them, so that they are fetched again. After a power failure, the image's
// tables can point to compressed data that never reached the disk, and such a block would fail every later backup.
func (m backlogImage) ReadAt(p []byte, offset int64) (int, error) {
	own := m.ownIn(extent.Extent{Offset: uint64(offset), Length: uint64(len(p))})
	if len(own) == 0 && !m.hasBacking {
		clear(p)
		return len(p), nil
	}
	n, err := m.image.ReadAt(p, offset)
	if !errors.Is(err, nbd.EIO) {
		return n, err
	}
	for _, part := range own {
		if err := m.erase(part); err != nil {
			return 0, err
		}
	}
	return m.image.ReadAt(p, offset)
}

func (m backlogImage) ownIn(part extent.Extent) extent.Set {
	first := sort.Search(len(m.own), func(i int) bool { return m.own[i].End() > part.Offset })
	return extent.Set{part}.Intersect(m.own[first:])
}
