package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"ftagent/internal/base/extent"
	"ftagent/internal/relay/nbd"
)

// image is an open qcow2 backing chain, which a qemu-nbd process serves. Writes go to the chain's top file.
type image struct {
	store  Store
	mode   access
	exited chan error // receives the result when qemu-nbd exits

	mu   sync.Mutex
	conn *nbd.Conn
	// pendingParts and pendingData are the places and the content of the blocks that WriteAt has accepted, but not written yet.
	pendingParts extent.Set
	pendingData  []byte
	unflushed    int   // bytes written since the last flush
	writeErr     error // the first error of a write, an erasure or a flush
}

// access is the mode in which an image is opened.
type access int

const (
	forReading access = iota
	forWriting
	// forCompressing compresses the written data. The image must have zstdOption, and its size must be a multiple of the
	// block size.
	forCompressing
)

// zstdOption is the option of qemu-img that creates an image for compressed data.
const zstdOption = "compression_type=zstd"

// arguments returns the qemu-nbd arguments that open a chain in this mode.
func (mode access) arguments(c Chain) []string {
	if mode == forReading {
		return []string{"--read-only", c.jsonName()}
	}
	options := c.options()
	if mode == forCompressing {
		options = map[string]any{"driver": "compress", "file": options}
	}
	return []string{"--discard=unmap", nameOf(options)}
}

// openImage starts a qemu-nbd for a chain and connects to it. The caller must close the image.
func (s Store) openImage(ctx context.Context, c Chain, mode access) (*image, error) {
	dir, err := os.MkdirTemp("", "ftagent-archive-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }() // the directory holds only the socket
	socket := filepath.Join(dir, "nbd")
	var stderr bytes.Buffer
	// qemu-nbd outlives ctx, so that close can still flush what an interrupted pass has written.
	server := c.command(context.WithoutCancel(ctx), "qemu-nbd", append([]string{"--cache=writeback", "--socket", socket}, mode.arguments(c)...)...)
	server.Stderr = &stderr
	if err := server.Start(); err != nil {
		return nil, err
	}
	opened := &image{store: s, mode: mode, exited: make(chan error, 1)}
	go func() {
		err := server.Wait()
		opened.exited <- serverError(err, stderr.String())
	}()
	// Until the image is open, cancelling ctx kills qemu-nbd, which may already have exited.
	defer context.AfterFunc(ctx, func() { _ = server.Process.Kill() })()
	for {
		if conn, err := net.Dial("unix", socket); err == nil {
			if opened.conn, err = nbd.Open(conn, "", nil); err == nil {
				return opened, nil
			}
			_ = conn.Close() // qemu-nbd reports the cause when it exits
		}
		select {
		case err := <-opened.exited:
			return nil, cmp.Or(err, errors.New("qemu-nbd has exited"))
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// errUnusable means that QEMU rejects the image itself, so retrying would not help.
var errUnusable = errors.New("the image cannot be opened")

// temporaryFailure matches the messages of QEMU that do not mean that the image is unusable.
var temporaryFailure = regexp.MustCompile(`Is another process using the image|Input/output error|allocate|No locks available|Too many open files|No space left`)

// ErrUnreadable means that an image of the next restore point, or one of its backing files, cannot be read. The caller should
// call Draft.CheckBacking.
var ErrUnreadable = errors.New("an image of the archive cannot be read")

func wrapUnreadable(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w (%w)", ErrUnreadable, err)
}

// serverError converts the exit of qemu-nbd to an error, which wraps errUnusable if QEMU has rejected the image permanently.
func serverError(err error, stderr string) error {
	isRefused := strings.Contains(stderr, "Failed to blk_new_open")
	err = toolError(err, stderr)
	if isRefused && !temporaryFailure.MatchString(stderr) {
		return fmt.Errorf("%w: %w", errUnusable, err)
	}
	return err
}

func (m *image) ReadAt(p []byte, offset int64) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.conn.ReadAt(p, offset)
	return n, wrapUnreadable(err)
}

// close flushes the image and waits for qemu-nbd to exit. It returns nil only if all writes are durable.
func (m *image) close() error {
	err := m.flush()
	m.conn.Disconnect()
	m.conn.Close()
	return errors.Join(err, <-m.exited)
}
