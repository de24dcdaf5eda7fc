package store

import (
	"context"
	"errors"

	"ftagent/internal/archive/stream"
	"ftagent/internal/base/extent"
)

// blockCopy combines the upper files of a qcow2 backing chain into one new image. Merges use it to shorten the chains of
// restore points.
//
// Invariant: the new image allocates every block that any of those files allocates, including blocks of zeroes, even if it has
// no backing file. It therefore reads the same on top of the old backing files as on top of its own. This keeps a list of files
// from before a merge valid, such as the one in a restored guest's definition. Otherwise old data would show through the
// unallocated blocks.
type blockCopy struct {
	store        Store
	from         Chain
	size         uint64
	data, erased extent.Set // the blocks that hold data, and those that are marked as zeroes
}

// planCopy determines which blocks the files in from allocate.
func (s Store) planCopy(ctx context.Context, from Chain) (blockCopy, error) {
	top, err := readHeader(from.Files[0])
	if err != nil {
		return blockCopy{}, err
	}
	c := blockCopy{store: s, from: from, size: top.size}
	c.data, c.erased, err = from.blocks(ctx, extent.Between(0, c.size))
	return c, err
}

// write creates the new image and makes it durable. The image is compressed unless it is encrypted, because QEMU would store
// compressed blocks unencrypted.
func (c blockCopy) write(ctx context.Context, file, backing string) error {
	target := c.from.withSingleFile(file)
	whole := extent.Between(0, c.size)
	if target.Passphrase != "" {
		if err := c.store.createImage(ctx, target, backing, c.size); err != nil {
			return err
		}
		return c.fill(ctx, target, forWriting, whole)
	}
	// QEMU's compress filter rejects an image that ends within a block, so a partial last block is added afterwards.
	fullBlocks := whole.Before(c.size / stream.BlockBytes * stream.BlockBytes)
	if err := target.Create(ctx, file, backing, fullBlocks.End(), zstdOption); err != nil {
		return err
	}
	if err := c.fill(ctx, target, forCompressing, fullBlocks); err != nil || fullBlocks.End() == c.size {
		return err
	}
	if err := target.resize(ctx, c.size); err != nil {
		return err
	}
	return c.fill(ctx, target, forWriting, whole.Without(fullBlocks))
}

// fill copies the planned data and zeroes that lie within parts to the target chain.
func (c blockCopy) fill(ctx context.Context, to Chain, mode access, parts extent.Set) (err error) {
	const erasedAtOnce = 1 << 30
	data, erased := c.data.Intersect(parts), c.erased.Intersect(parts)
	if len(data)+len(erased) == 0 {
		return nil
	}
	target, err := c.store.openImage(ctx, to, mode)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, target.close()) }()
	for part := range erased.Blocks(erasedAtOnce) {
		if err := target.erase(part); err != nil {
			return err
		}
	}
	source, err := c.store.openImage(ctx, c.from, forReading)
	if err != nil {
		return err
	}
	return errors.Join(copyParts(ctx, target, source, data), source.close())
}

func copyParts(ctx context.Context, target, source *image, parts extent.Set) error {
	buffer := make([]byte, 16*stream.BlockBytes)
	for part := range parts.Blocks(uint64(len(buffer))) {
		if err := ctx.Err(); err != nil {
			return err
		}
		if _, err := source.ReadAt(buffer[:part.Length], int64(part.Offset)); err != nil {
			return err
		}
		if _, err := target.WriteAt(buffer[:part.Length], int64(part.Offset)); err != nil {
			return err
		}
	}
	return nil
}
