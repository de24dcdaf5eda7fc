package stream

import (
	"crypto/rand"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/extent"
	"ftagent/internal/base/pace"
)

// flushingImage is empty, and stands still for a flush after every 4 MiB.
type flushingImage struct{}

func (flushingImage) ReadAt(p []byte, _ int64) (int, error) { return len(p), nil }

func (flushingImage) WriteAt(p []byte, offset int64) (int, error) {
	if offset%(4<<20) == 0 {
		time.Sleep(250 * time.Millisecond)
	}
	return len(p), nil
}

func TestTheLinkStaysBusyWhileTheArchiveFlushes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, timePerByte = 12 << 20, 80 * time.Nanosecond // 100 Mbit/s
		disks := []Disk{{Bytes: size, Parts: extent.Between(0, size)}}
		near, far := net.Pipe()
		defer near.Close()
		go ToArchive(far).Supply(disks, func(_ int, p []byte, _ uint64) error {
			time.Sleep(time.Duration(len(p)) * timePerByte)
			_, err := io.ReadFull(rand.Reader, p)
			return err
		})
		began := time.Now()
		_, err := ToHost(near).Fetch(t.Context(), []Wanted{{Image: flushingImage{}, Blocks: disks[0].Parts}}, &pace.Limit{}, func(uint64) error { return nil })
		if share := float64(size*timePerByte) / float64(time.Since(began)); err != nil || share < 0.95 {
			t.Errorf("the pull has filled %.2f of the link, want 0.95; error: %v", share, err)
		}
	})
}

type memoryImage []byte

func (m memoryImage) ReadAt(p []byte, offset int64) (int, error) { return copy(p, m[offset:]), nil }

func (m memoryImage) WriteAt(p []byte, offset int64) (int, error) { return copy(m[offset:], p), nil }

func TestTheBlocksOfOneDiskMayGoToSeveralImages(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	go ToArchive(far).Supply([]Disk{{Bytes: 2 * BlockBytes}}, func(_ int, p []byte, _ uint64) error { p[0] = 1; return nil })
	first, second := make(memoryImage, 2*BlockBytes), make(memoryImage, 2*BlockBytes)
	wanted := []Wanted{{Image: first, Blocks: extent.Between(BlockBytes, 2*BlockBytes)}, {Image: second, Blocks: extent.Between(0, BlockBytes)}}
	_, err := ToHost(near).Fetch(t.Context(), wanted, &pace.Limit{}, func(uint64) error { return nil })
	if got, want := [4]byte{first[0], first[BlockBytes], second[0], second[BlockBytes]}, [4]byte{0, 1, 1, 0}; err != nil || got != want {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
