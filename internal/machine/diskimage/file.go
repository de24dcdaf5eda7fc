package diskimage

import (
	"bytes"
	"compress/flate"
	"context"
	"fmt"
	"io"
	"sort"

	"ftagent/internal/base/extent"
)

// Content holds some parts of a disk or of a file.
type Content struct {
	parts extent.Set
	data  [][]byte // of each part
}

func emptyContent(parts extent.Set) Content {
	c := Content{parts: parts}
	for _, e := range parts {
		c.data = append(c.data, make([]byte, e.Length))
	}
	return c
}

// Of returns the bytes of an extent, which must lie within one of the parts.
func (c Content) Of(e extent.Extent) []byte {
	i := sort.Search(len(c.parts), func(i int) bool { return c.parts[i].End() > e.Offset })
	return c.data[i][e.Offset-c.parts[i].Offset:][:e.Length]
}

// piece is a part of a disk that one image stores.
type piece struct {
	extent.Extent
	stored extent.Extent // where it is in the file
	// cluster is the size of the compressed cluster that is stored there, or 0 if the piece is not compressed.
	cluster uint64
	// shared says that a write to the piece allocates a new cluster, because the old one is compressed or belongs to a snapshot, too.
	shared bool
}

// file is one image.
type file struct {
	files Files
	name  string
	size  uint64
}

// readAlong is the largest gap that is read together with its neighbours. A request of its own would take longer.
const readAlong = 128 << 10

// read returns some parts of the file. As in QEMU, there are zeroes beyond its end.
func (f file) read(ctx context.Context, parts extent.Set) (Content, error) {
	content, inside := emptyContent(parts), parts.Before(f.size)
	if len(inside) == 0 {
		return content, nil
	}
	data, err := f.files.ReadParts(ctx, f.name, inside)
	if err != nil {
		return Content{}, err
	}
	for i := range data {
		copy(content.data[i], data[i])
	}
	return content, nil
}

func (f file) readAt(ctx context.Context, offset, length uint64) ([]byte, error) {
	content, err := f.read(ctx, extent.Set{{Offset: offset, Length: length}})
	if err != nil {
		return nil, err
	}
	return content.data[0], nil
}

// wholeSectors returns the size that QEMU takes the file to have.
func (f file) wholeSectors() uint64 { return (f.size + sector - 1) / sector * sector }

// readStored returns the parts of the file in which some pieces are stored.
func (f file) readStored(ctx context.Context, pieces []piece) (Content, error) {
	var places extent.Set
	for _, p := range pieces {
		places = append(places, p.stored)
	}
	return f.read(ctx, places.Union(nil).Bridged(readAlong))
}

// readPieces puts some pieces into their places in the content of a disk.
func (f file) readPieces(ctx context.Context, pieces []piece, into Content) error {
	stored, err := f.readStored(ctx, pieces)
	if err != nil {
		return err
	}
	for _, p := range pieces {
		data := stored.Of(p.stored)
		if p.cluster > 0 {
			cluster := make([]byte, p.cluster)
			if _, err := io.ReadFull(flate.NewReader(bytes.NewReader(data)), cluster); err != nil {
				return fmt.Errorf("the compressed cluster at %d is damaged: %w", p.stored.Offset, err)
			}
			data = cluster[p.Offset%p.cluster:]
		}
		copy(into.Of(p.Extent), data)
	}
	return nil
}
