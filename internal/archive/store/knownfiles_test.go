package store

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"encoding/hex"
	"math/rand/v2"
	"slices"
	"testing"

	"ftagent/internal/archive/stream"
	"ftagent/internal/base/extent"
	"ftagent/internal/base/tier"
)

// fileMaker makes files that do not compress, each padded to whole pages. It makes the same files in each run.
type fileMaker struct{ random *rand.ChaCha8 }

func newFileMaker() fileMaker { return fileMaker{rand.NewChaCha8([32]byte{})} }

func (m fileMaker) noise(size int) []byte {
	content := make([]byte, size)
	m.random.Read(content)
	return content
}

func padded(file []byte) []byte { return append(file, make([]byte, -len(file)&(pageBytes-1))...) }

func (m fileMaker) encrypted(size int) []byte { return padded(m.noise(size - 1000)) }

func (m fileMaker) gzip(size int) []byte {
	var file bytes.Buffer
	w, _ := gzip.NewWriterLevel(&file, gzip.HuffmanOnly)
	w.Write(hex.AppendEncode(nil, m.noise(size)))
	w.Close()
	return padded(file.Bytes())
}

func (m fileMaker) zip(size int, flags uint16) []byte {
	var file bytes.Buffer
	w := zip.NewWriter(&file)
	w.Create("scans/")
	member, _ := w.CreateHeader(&zip.FileHeader{Name: "scans/1", Method: zip.Deflate, Flags: flags})
	member.Write(m.noise(size))
	w.Close()
	return padded(file.Bytes())
}

func TestWhichBlocksBelongToKnownFiles(t *testing.T) {
	const size = 4 * stream.BlockBytes
	m := newFileMaker()
	photo := slices.Concat([]byte("\xff\xd8\xff\xe0\x00\x10JFIF\x00"), m.noise(size))[:size]
	compressed := m.gzip(size)
	metadata := make([]byte, pageBytes)
	fragmented := slices.Concat(compressed[:size/4+pageBytes], metadata, compressed[size/4+pageBytes:])
	for name, tt := range map[string]struct {
		earlier, current []byte
		wantUnknown      int // of the blocks after the first one
	}{
		"gzip":                         {current: compressed},
		"zip":                          {current: m.zip(size, 0)},
		"a photo":                      {current: photo},
		"a fragmented file":            {current: fragmented},
		"no header":                    {current: m.encrypted(size), wantUnknown: 3},
		"zip with a password":          {current: m.zip(size, zipEncryptedFlag), wantUnknown: 3},
		"only the header is spared":    {current: slices.Concat(compressed[:10], m.noise(size)), wantUnknown: 3},
		"a photo encrypted in place":   {earlier: photo, current: slices.Concat(photo[:pageBytes], m.noise(size)), wantUnknown: 3},
		"encrypted after a gzip file":  {current: slices.Concat(m.gzip(size/3), m.encrypted(size)), wantUnknown: 2},
		"encrypted after a small gzip": {current: slices.Concat(m.gzip(100), m.encrypted(size)), wantUnknown: 3},
	} {
		var sample noiseSample
		for offset := int64(stream.BlockBytes); offset < size; offset += stream.BlockBytes {
			sample.blocks = append(sample.blocks, sampledBlock{offset: offset})
		}
		search := fileSearch{current: bytes.NewReader(tt.current), earlier: bytes.NewReader(tt.earlier), earlierBytes: uint64(len(tt.earlier)), written: extent.Between(0, size)}
		if err := sample.removeKnownFiles(t.Context(), search); err != nil || len(sample.blocks) != tt.wantUnknown {
			t.Errorf("%s: got %d unknown blocks and %v, want %d", name, len(sample.blocks), err, tt.wantUnknown)
		}
	}
}

func TestCompressedFilesAreNotTakenForRansomware(t *testing.T) {
	tier.Check(t)
	m := newFileMaker()
	var uploads, encrypted []byte
	for range 10 {
		uploads = slices.Concat(uploads, m.gzip(mib), m.zip(mib, 0))
		encrypted = slices.Concat(encrypted, m.encrypted(mib), m.encrypted(mib-pageBytes))
	}
	documents := bytes.Repeat([]byte("text"), 20*mib/4)
	diskOf := func(parts ...[]byte) []byte { return append(slices.Concat(parts...), make([]byte, 64*mib)...)[:64*mib] }
	for name, tt := range map[string]struct {
		disk     []byte
		wantHeld bool
	}{
		"uploads":                          {disk: diskOf(documents, uploads)},
		"new files, and trimmed originals": {disk: diskOf(make([]byte, len(documents)), encrypted), wantHeld: true},
		"new files among uploads":          {disk: diskOf(documents, uploads, encrypted), wantHeld: true},
		"overwritten, with forged headers": {disk: diskOf(uploads), wantHeld: true},
	} {
		s := Store{Dir: t.TempDir()}
		must(t, s.Create())
		g, _ := s.Guest("0a0a0a0a-1b1b-2c2c-3d3d-4e4e4e4e4e4e")
		backUpImage(t, g, diskOf(documents))
		backUpImage(t, g, tt.disk)
		points, err := g.Points()
		must(t, err)
		if got := points[0].SuspiciousBytes; (got > 0) != tt.wantHeld {
			t.Errorf("%s: got %d suspicious bytes, want a hold: %v", name, got, tt.wantHeld)
		}
	}
}
