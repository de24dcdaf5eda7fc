package virt

import (
	"cmp"
	"context"
	"path"

	"ftagent/internal/base/extent"
	"ftagent/internal/ft"
)

// bcachefsMagic is BCACHEFS_SUPER_MAGIC of the kernel's linux/magic.h.
const bcachefsMagic = 0xCA451A4E

// copyOnWriteFS are the file systems that write each change to a new place, and keep the old data for as long as a snapshot has them.
var copyOnWriteFS = map[uint32]bool{btrfsMagic: true, zfsMagic: true, bcachefsMagic: true}

// FreeSpace returns the free space in a local directory.
func (c *Client) FreeSpace(ctx context.Context, dir string) (space ft.FreeSpace, known bool) {
	s, err := inTurn(ctx, c.statLocal, statWithin, dir, c.statfs)
	if err != nil {
		return space, false
	}
	return ft.FreeSpace{FileSystem: cmp.Or(fileSystem(s), dir), Bytes: mulSat(s.Bavail, uint64(s.Bsize))}, true
}

// AllocatedBytes returns the space that a file takes; 0 if that is not known.
func (c *Client) AllocatedBytes(ctx context.Context, file string) uint64 {
	s, err := c.stat(ctx, file)
	if err != nil {
		return 0
	}
	return uint64(s.Blocks) * sector
}

// Overwritable returns those of some parts of a definition's disk that can be written without taking more space.
func (c *Client) Overwritable(ctx context.Context, doc, target string, parts extent.Set) (extent.Set, error) {
	disk, err := c.OpenDisk(ctx, doc, target)
	if err != nil {
		return nil, err
	}
	if inPlace, err := c.overwritesInPlace(ctx, disk.Files()[0]); !inPlace {
		return nil, err
	}
	return disk.Exclusive(ctx, parts)
}

// overwritesInPlace reports whether the file system of a file is known not to copy on write.
func (c *Client) overwritesInPlace(ctx context.Context, file string) (bool, error) {
	s, err := inTurn(ctx, c.statLocal, statWithin, path.Dir(file), c.statfs)
	return err == nil && !copyOnWriteFS[uint32(s.Type)], err
}
