package stream

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"

	"ftagent/internal/base/extent"
	"ftagent/internal/base/pace"
)

func fetchAll(t *testing.T, c *Conn, image memoryImage) error {
	wanted := []Wanted{{Image: image, Blocks: extent.Between(0, uint64(len(image)))}}
	_, err := c.Fetch(t.Context(), wanted, &pace.Limit{}, func(uint64) error { return nil })
	return err
}

func supply(c net.Conn, disk memoryImage) error {
	return ToArchive(c).Supply([]Disk{{Bytes: uint64(len(disk))}}, func(_ int, p []byte, offset uint64) error {
		_, err := disk.ReadAt(p, int64(offset))
		return err
	})
}

// answerOnce fetches a disk of one request from a peer that sends the given answer.
func answerOnce(t *testing.T, image memoryImage, answer []byte) error {
	near, far := net.Pipe()
	defer near.Close()
	go func() {
		peer := ToArchive(far)
		peer.read(kindBlockRequest)
		peer.read(kindBlockRequest)
		peer.write(kindBlocks, answer)
	}()
	return fetchAll(t, ToHost(near), image)
}

// recordedConn keeps what it reads.
type recordedConn struct {
	net.Conn
	received bytes.Buffer
}

func (c *recordedConn) Read(p []byte) (int, error) { return io.TeeReader(c.Conn, &c.received).Read(p) }

func TestOnlyTheDifferingBlocksAreSentWithZstd(t *testing.T) {
	disk := make(memoryImage, 9*BlockBytes+512)
	rand.Read(disk)
	image := slices.Clone(disk)
	for _, block := range []int{1, 3, 4, 5, 6, 7, 9} {
		image[block*BlockBytes]++
	}
	near, far := net.Pipe()
	defer near.Close()
	go supply(far, disk)
	link := &recordedConn{Conn: near}
	if err := fetchAll(t, ToHost(link), image); err != nil || !bytes.Equal(image, disk) {
		t.Fatalf("the image differs from the disk; error: %v", err)
	}
	if got, want := link.received.Bytes()[5], byte(withZstd|0b1010); got != want {
		t.Errorf("the first answer begins with %b, want %b", got, want)
	}
	if got, most := link.received.Len(), 6*BlockBytes+1024; got > most {
		t.Errorf("got %d bytes, want at most %d", got, most)
	}
}

// Without this keepalive, version 0.8 answers with deflate.
func TestAFetchBeginsByAskingForZstd(t *testing.T) {
	near, far := net.Pipe()
	defer far.Close()
	go fetchAll(t, ToHost(near), make(memoryImage, BlockBytes))
	if got, err := ToArchive(far).read(kindAlive); err != nil || string(got) != "zstd" {
		t.Errorf("got %q, %v; want the keepalive", got, err)
	}
}

func TestAWrongAnswerWritesNothing(t *testing.T) {
	encoder, _ := zstd.NewWriter(nil)
	frame := func(length int) []byte { return encoder.EncodeAll(bytes.Repeat([]byte{1}, length), nil) }
	const firstBlock = withZstd | 1
	for name, answer := range map[string][]byte{
		"empty":                 {},
		"no data":               {firstBlock},
		"not zstd":              append([]byte{firstBlock}, "some text"...),
		"not marked as zstd":    append([]byte{1}, frame(BlockBytes)...),
		"a byte too few":        append([]byte{firstBlock}, frame(BlockBytes-1)...),
		"a byte too many":       append([]byte{firstBlock}, frame(BlockBytes+1)...),
		"a block past the part": append([]byte{firstBlock | 0b10}, frame(2*BlockBytes)...),
		"a huge frame":          append([]byte{firstBlock}, frame(16*requestBytes)...),
		"many frames":           append([]byte{firstBlock}, bytes.Repeat(frame(BlockBytes), 5000)...),
	} {
		image := make(memoryImage, BlockBytes)
		if err := answerOnce(t, image, answer); !errors.Is(err, ErrProtocol) || !IsZero(image) {
			t.Errorf("%s: got %v, want %v and an unchanged image", name, err, ErrProtocol)
		}
	}
}
