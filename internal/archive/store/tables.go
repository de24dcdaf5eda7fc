package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"ftagent/internal/archive/stream"
	"ftagent/internal/base/extent"
	"ftagent/internal/machine/diskimage"
)

// This file reads the headers and allocation tables of qcow2 images, which are not encrypted even in an encrypted image. It
// does not use QEMU, because the time that qemu-img map takes grows with the size of the disk.

// header holds the relevant fields of a qcow2 header.
type header struct {
	backing    string // the name of the backing file, or empty if there is none
	size       uint64 // the virtual size of the disk
	compressed bool   // the image uses zstd compression, so no merge needs to compress it
}

var errNoImage = errors.New("is not an image of a restore point")

// readHeader reads an image's header. It returns errNoImage unless the file is a qcow2 image whose backing file, if any, is a
// numbered file that sorts before it. A corrupt header therefore cannot create a loop or lead out of the directory.
func readHeader(file string) (header, error) {
	f, err := os.Open(file)
	if err != nil {
		return header{}, err
	}
	defer func() { _ = f.Close() }() // read-only
	var raw struct {
		Magic, Version uint32
		NameOffset     int64
		NameLength, _  uint32
		Size           uint64
		_              [40]byte
		Incompatible   uint64
	}
	const magic, nameMax, featureCompression = 0x514649fb, 1023, 1 << 3
	if binary.Read(f, binary.BigEndian, &raw) != nil || raw.Magic != magic || raw.NameLength > nameMax {
		return header{}, fmt.Errorf("%s %w", file, errNoImage)
	}
	name := make([]byte, raw.NameLength)
	_, err = f.ReadAt(name, raw.NameOffset)
	isEarlier := numberedFile.Match(name) && string(name) < filepath.Base(file)
	if err != nil || (len(name) > 0 && !isEarlier) {
		return header{}, fmt.Errorf("%s %w", file, errNoImage)
	}
	return header{backing: string(name), size: raw.Size, compressed: raw.Incompatible&featureCompression != 0}, nil
}

// blocks classifies the given blocks. It returns those in which the chain has data, and those that it explicitly marks as
// zeroes. The topmost file that allocates a block decides, and unallocated blocks are in neither set.
func (c Chain) blocks(ctx context.Context, blocks extent.Set) (data, erased extent.Set, err error) {
	if len(blocks) == 0 {
		return nil, nil, nil
	}
	for _, file := range c.Files {
		fileData, fileErased, err := c.blocksOf(ctx, file, blocks)
		if err != nil {
			return nil, nil, err
		}
		// Both results are computed from the previous values of data and erased.
		data, erased = data.Union(fileData.Without(erased)), erased.Union(fileErased.Without(data))
	}
	return data, erased, nil
}

// blocksOf classifies the given blocks as Chain.blocks does, but for a single file.
func (c Chain) blocksOf(ctx context.Context, file string, blocks extent.Set) (data, erased extent.Set, err error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = f.Close() }() // read-only
	source := diskimage.Source{File: filepath.Base(file), Format: "qcow2", Secret: c.Passphrase, Backing: &diskimage.Source{}}
	disk, err := diskimage.Open(ctx, openFile{f}, source)
	if err != nil {
		return nil, nil, err
	}
	const bytesAtOnce = 8 << 30 // diskimage needs memory for each block
	for chunk := range blocks.Chunks(bytesAtOnce) {
		chunkData, chunkErased, err := disk.TopImageExtents(ctx, chunk)
		if err != nil {
			return nil, nil, err
		}
		data = stream.AppendBlocks(data, chunkData, blocks.End())
		erased = stream.AppendBlocks(erased, chunkErased, blocks.End())
	}
	return data, erased, nil
}

// openFile implements diskimage.Files for one image. It keeps the file open, so its reads stay consistent even if a merge
// replaces the image.
type openFile struct{ *os.File }

func (f openFile) FileSize(context.Context, string) (uint64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return uint64(info.Size()), nil
}

func (f openFile) ReadParts(ctx context.Context, _ string, parts extent.Set) (all [][]byte, err error) {
	for _, part := range parts {
		content := make([]byte, part.Length)
		if _, err := f.ReadAt(content, int64(part.Offset)); err != nil {
			return nil, err
		}
		all = append(all, content)
	}
	return all, ctx.Err()
}

func (openFile) FindHoles(context.Context, string, extent.Set) (holes extent.Set, read uint64, err error) {
	return nil, 0, nil
}
