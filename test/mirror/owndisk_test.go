//go:build lab

package mirror

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A guest whose own disk accepts no more writes gets an error, as it would without a replica. It can still read every
// acknowledged write, and its replica has them too.
func TestItsOwnDiskFails(t *testing.T) {
	signal.Ignore(syscall.SIGXFSZ) // the QEMU processes started below inherit this
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	w, folder := &writer{rnd: rand.New(rand.NewPCG(3, 1)), mayFail: true, failed: map[int][][]byte{}}, t.TempDir()
	w.fill()
	images := []string{filepath.Join(folder, "a"), filepath.Join(folder, "b")}
	err := errors.Join(os.WriteFile(images[0], w.want[:], 0o600), os.WriteFile(images[1], nil, 0o600), os.Truncate(images[1], int64(len(w.want))))
	p := pair{writer: w}
	if err == nil {
		p.here, err = start(ctx, t, images[0])
	}
	if err == nil {
		p.away, err = start(ctx, t, images[1])
	}
	if err == nil {
		err = p.protect(ctx, 1)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer p.conn.Close()
	half := unix.Rlimit{Cur: blocks / 2 * blockBytes, Max: blocks / 2 * blockBytes}
	if err := unix.Prlimit(p.here.process.Process.Pid, unix.RLIMIT_FSIZE, &half, nil); err != nil {
		t.Fatal(err)
	}
	before, left := w.acknowledged, 1000
	if err := p.write(p.conn, func() (bool, error) { left--; return left > 0, nil }); err != nil {
		t.Fatal(err)
	}
	if len(w.failed) == 0 || w.acknowledged == before {
		t.Errorf("%d blocks could not be written, %d writes are acknowledged: want some of both", len(w.failed), w.acknowledged-before)
	}
	if err := errors.Join(w.reads(p.conn), w.has(images[1])); err != nil {
		t.Error(err)
	}
}

// reads checks that the disk returns what was written.
func (w *writer) reads(conn net.Conn) error {
	const request, read = 0x25609513, 0
	var got [blockBytes]byte
	for n := range blocks {
		b := binary.BigEndian.AppendUint32(nil, request)
		b = binary.BigEndian.AppendUint32(b, read)
		b = binary.BigEndian.AppendUint64(b, uint64(n))
		b = binary.BigEndian.AppendUint64(b, uint64(n)*blockBytes)
		if _, err := conn.Write(binary.BigEndian.AppendUint32(b, blockBytes)); err != nil {
			return err
		}
		reply := make([]byte, 16)
		if _, err := io.ReadFull(conn, reply); err != nil {
			return err
		}
		if code := binary.BigEndian.Uint32(reply[4:]); code != 0 {
			return fmt.Errorf("block %d cannot be read: error %d", n, code)
		}
		if _, err := io.ReadFull(conn, got[:]); err != nil {
			return err
		}
		if err := w.may(n, got[:]); err != nil {
			return fmt.Errorf("the guest reads: %w", err)
		}
	}
	return nil
}

// has checks that an image has what was written.
func (w *writer) has(image string) error {
	got, err := os.ReadFile(image)
	for n := 0; n < blocks && err == nil; n++ {
		if err = w.may(n, block(got, n)); err != nil {
			return fmt.Errorf("%s: %w", image, err)
		}
	}
	return err
}

// may checks that a block has the content that was acknowledged last, or the content of a later write that failed.
func (w *writer) may(n int, got []byte) error {
	is := func(b []byte) bool { return slices.Equal(b, got) }
	if is(block(w.want[:], n)) || slices.ContainsFunc(w.failed[n], is) {
		return nil
	}
	return fmt.Errorf("block %d has write %d, want %d", n, binary.BigEndian.Uint64(got), binary.BigEndian.Uint64(block(w.want[:], n)))
}
