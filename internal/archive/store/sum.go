package store

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"ftagent/internal/archive/stream"
	"ftagent/internal/base/extent"
)

// sumOf returns the SHA-256 of a file.
func sumOf(ctx context.Context, file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }() // read-only
	return readSum(ctx, f, func(uint64, []byte) {})
}

// finalizeImage syncs a finished file that is not part of a restore point yet, and returns its SHA-256. It also punches holes
// where the file contains zeroes. That saves space, because an isolated data block needs a qcow2 table of the same size, which
// is almost empty.
func finalizeImage(ctx context.Context, file string) (string, error) {
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return "", err
	}
	sum, err := readSum(ctx, f, func(offset uint64, content []byte) {
		var zeroes extent.Set
		for page := range slices.Chunk(content, pageBytes) {
			offset += pageBytes
			if stream.IsZero(page) {
				zeroes = zeroes.Append(offset-pageBytes, offset)
			}
		}
		for _, hole := range zeroes { // Errors are ignored, because some file systems do not support holes.
			_ = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(hole.Offset), int64(hole.Length))
		}
	})
	return sum, errors.Join(err, f.Sync(), f.Close())
}

// readSum returns the SHA-256 of a file, and calls visit for each chunk that it reads.
func readSum(ctx context.Context, f *os.File, visit func(offset uint64, content []byte)) (string, error) {
	sum, buffer := sha256.New(), make([]byte, 256<<10)
	for offset := 0; ctx.Err() == nil; offset += len(buffer) {
		n, err := f.ReadAt(buffer, int64(offset))
		sum.Write(buffer[:n])
		visit(uint64(offset), buffer[:n])
		if errors.Is(err, io.EOF) {
			return hex.EncodeToString(sum.Sum(nil)), nil
		} else if err != nil {
			return "", err
		}
	}
	return "", ctx.Err()
}
