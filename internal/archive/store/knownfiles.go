package store

import (
	"bytes"
	"cmp"
	"compress/flate"
	"compress/gzip"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"ftagent/internal/base/extent"
)

// This file tells compressed files from encrypted ones by their headers, without reading the guest's file systems. It relies on two
// habits of file systems: a file begins at the start of a page, and the rest of its last page is filled with zeroes.

const (
	pageBytes = 4096
	// paddingBytes is the number of zeroes at the end of a page from which it is taken for the last page of a file.
	paddingBytes = 32
	// searchBytes is the amount that the search for a header reads at once.
	searchBytes = 256 << 10
)

// signatures lists the beginnings of the formats that are recognised without decoding. 7z and RAR are left out, because
// ransomware uses them with a password, and their headers do not always show that.
var signatures = []struct {
	offset int
	text   string
}{
	{0, "\x28\xb5\x2f\xfd"},  // zstd
	{0, "\xfd7zXZ\x00"},      // xz
	{4, "1AY&SY"},            // bzip2
	{0, "\x89PNG\r\n\x1a\n"}, // PNG
	{6, "JFIF\x00"},          // JPEG
	{6, "Exif\x00"},          // JPEG from a camera
	{4, "ftyp"},              // MP4, QuickTime and HEIC
}

// These describe the header in front of each member of a zip file.
const (
	zipSignature     = "PK\x03\x04"
	zipHeaderBytes   = 30
	zipFlagsOffset   = 6
	zipEncryptedFlag = 1
	zipMethodOffset  = 8
	zipDeflateMethod = 8
	zipNameOffset    = 26 // holds the lengths of the name and of the extra field, which follow the header
)

// beginsKnownFile reports whether a page is the first one of a file that is compressed and not encrypted.
func beginsKnownFile(page []byte) bool {
	if bytes.HasPrefix(page, []byte(zipSignature)) {
		return beginsPlainZip(page)
	}
	if bytes.HasPrefix(page, []byte("\x1f\x8b\x08")) {
		content, err := gzip.NewReader(bytes.NewReader(page))
		return err == nil && decodes(content)
	}
	for _, signature := range signatures {
		if bytes.HasPrefix(page[signature.offset:], []byte(signature.text)) {
			return true
		}
	}
	return false
}

// beginsPlainZip reports whether the first page of a zip file shows valid members without a password. It looks at all of them,
// because a directory is not marked as encrypted.
func beginsPlainZip(page []byte) bool {
	for _, member := range bytes.Split(page, []byte(zipSignature))[1:] {
		flagsAt := zipFlagsOffset - len(zipSignature)
		if len(member) > flagsAt && member[flagsAt]&zipEncryptedFlag != 0 {
			return false
		}
	}
	field := func(offset int) int { return int(binary.LittleEndian.Uint16(page[offset:])) }
	if field(zipMethodOffset) != zipDeflateMethod {
		return true
	}
	dataAt := zipHeaderBytes + field(zipNameOffset) + field(zipNameOffset+2)
	return dataAt < len(page) && decodes(flate.NewReader(bytes.NewReader(page[dataAt:])))
}

// decodes reports whether the beginning of a compressed stream is valid. It is not if ransomware has spared only the header.
func decodes(content io.Reader) bool {
	_, err := io.Copy(io.Discard, content) // A page inflates to a few MiB at most.
	return err == nil || errors.Is(err, io.ErrUnexpectedEOF)
}

// fileSearch finds out to which kind of file the changed pages of a disk belong.
type fileSearch struct {
	current      io.ReaderAt
	earlier      io.ReaderAt // the disk before the backup
	earlierBytes uint64      // the size of earlier, beyond which a disk that has grown counts as zeroes
	written      extent.Set
}

// removeKnownFiles removes the blocks that belong to a new file of a known format. After an error, the sample is unchanged.
func (s *noiseSample) removeKnownFiles(ctx context.Context, search fileSearch) error {
	var unknown []sampledBlock
	isKnown := false
	var from uint64
	for _, block := range s.blocks {
		var err error
		if isKnown, err = search.isInKnownFile(ctx, from, uint64(block.offset), isKnown); err != nil {
			return err
		}
		if !isKnown {
			unknown = append(unknown, block)
		}
		from = uint64(block.offset)
	}
	s.blocks = unknown
	return nil
}

// isInKnownFile reports whether the data at the offset to belong to a file of a known format. It searches the changed pages
// backwards for the header of that file, or for the end of another file. If there is neither after the offset from, it returns
// atFrom, which is the result for that offset.
func (f fileSearch) isInKnownFile(ctx context.Context, from, to uint64, atFrom bool) (bool, error) {
	buffer := make([]byte, searchBytes)
	parts := slices.Collect(f.written.Intersect(extent.Between(from, to+pageBytes)).Blocks(searchBytes))
	for _, part := range slices.Backward(parts) {
		_, err := f.current.ReadAt(buffer[:part.Length], int64(part.Offset))
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return false, err
		}
		for at := int(part.Length) - pageBytes; at >= 0; at -= pageBytes {
			page, offset := buffer[at:at+pageBytes], part.Offset+uint64(at)
			endsEarlierFile := offset < to && isPadded(page)
			isHeader := !endsEarlierFile && beginsKnownFile(page)
			if !endsEarlierFile && !isHeader {
				continue
			}
			isNew, err := f.hasChanged(page, offset)
			switch {
			case err != nil:
				return false, err
			case isHeader: // An old header in front of new data is what encryption in place leaves behind.
				return isNew, nil
			case isNew: // An unchanged page only shares a block with the changes, as metadata between two parts of a file do.
				return false, nil
			}
		}
	}
	return atFrom, nil
}

func isPadded(page []byte) bool {
	return len(bytes.TrimRight(page, "\x00")) <= len(page)-paddingBytes
}

func (f fileSearch) hasChanged(page []byte, offset uint64) (bool, error) {
	before := make([]byte, len(page))
	if offset+pageBytes <= f.earlierBytes {
		if _, err := f.earlier.ReadAt(before, int64(offset)); err != nil {
			return false, err
		}
	}
	return !bytes.Equal(before, page), nil
}
