// Package stream implements the protocol between an archive (the backup server) and a host. Neither end trusts the other. See
// ../DESIGN.md.
package stream

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"ftagent/internal/base/text"
)

// kind is the type of a frame. A frame consists of one byte for its kind, four bytes for its length, and its content.
type kind byte

const (
	kindMessage      kind = 'M' // JSON
	kindError        kind = 'E' // an error message, which ends the exchange
	kindBlockRequest kind = 'A' // a request for blocks, with digests; an empty frame ends the transfer
	kindBlocks       kind = 'B' // the answer to one request for blocks
	kindAlive        kind = 'L' // a keepalive
)

const (
	// FrameTimeout is the timeout for sending or receiving a frame.
	FrameTimeout = 30 * time.Second
	// requestMax limits the size of a frame from an archive, and answerMax the size of a frame from a host.
	requestMax = 4 << 20
	answerMax  = 64 << 20
	errorMax   = 400
	// slowestBytesPerS is the lowest expected throughput, which extends the timeout for large frames.
	slowestBytesPerS = 16 << 10
)

// ErrProtocol means that the other end has sent what the protocol does not allow. Close the connection.
var ErrProtocol = errors.New("the peer violated the protocol")

// RemoteError is an error message that was received from the other end.
type RemoteError string

func (c RemoteError) Error() string { return string(c) }

// Conn is one end of a connection between an archive and a host. One goroutine may read while several others write, because
// each frame is sent with a single write.
type Conn struct {
	net.Conn
	in          *bufio.Reader
	frameMax    uint32
	readTimeout time.Duration // how long a read waits for a frame
}

// ToHost returns the archive's end of a connection to a host.
func ToHost(c net.Conn) *Conn { return newConn(c, answerMax) }

// ToArchive returns the host's end of a connection to an archive.
func ToArchive(c net.Conn) *Conn { return newConn(c, requestMax) }

func newConn(c net.Conn, frameMax uint32) *Conn {
	return &Conn{Conn: c, in: bufio.NewReader(c), frameMax: frameMax, readTimeout: FrameTimeout}
}

// Send sends a message as JSON.
func (c *Conn) Send(message any) error {
	content, err := json.Marshal(message)
	if err != nil {
		return err
	}
	return c.write(kindMessage, content)
}

// Receive decodes the next message.
func (c *Conn) Receive(message any) error {
	content, err := c.read(kindMessage)
	if err != nil {
		return err
	}
	return json.Unmarshal(content, message)
}

// Fail sends an error to the other end, which ends the exchange.
func (c *Conn) Fail(why error) {
	_ = c.write(kindError, []byte(why.Error())) // the other end may be gone
}

// Linger waits until the other end closes the connection. Closing it with unread input would reset it, and the last frames that
// were sent could be lost.
func (c *Conn) Linger() {
	for c.SetReadDeadline(time.Now().Add(FrameTimeout)) == nil {
		if _, err := c.in.Discard(max(c.in.Buffered(), 1)); err != nil {
			return
		}
	}
}

// WithKeepalives runs work, and sends keepalives in the meantime so that the other end does not time out.
func (c *Conn) WithKeepalives(work func() error) error {
	return c.withKeepalivesFor(FrameTimeout, work)
}

func (c *Conn) withKeepalivesFor(peerTimeout time.Duration, work func() error) error {
	ended := make(chan error, 1)
	go func() { ended <- work() }()
	for {
		select {
		case err := <-ended:
			return err
		case <-time.After(peerTimeout / 3):
			_ = c.write(kindAlive, nil) // after an error, the next frame fails too
		}
	}
}

func deadlineFor(timeout time.Duration, bytes int) time.Time {
	return time.Now().Add(timeout + time.Duration(bytes/slowestBytesPerS)*time.Second)
}

func (c *Conn) write(k kind, content []byte) error {
	if err := c.SetWriteDeadline(deadlineFor(FrameTimeout, len(content))); err != nil {
		return err
	}
	head := binary.BigEndian.AppendUint32([]byte{byte(k)}, uint32(len(content)))
	_, err := c.Write(append(head, content...))
	return err
}

// read returns the content of the next frame, which must be of the kind want. It skips keepalives, and returns an error frame
// as a RemoteError.
func (c *Conn) read(want kind) ([]byte, error) {
	for {
		head, err := c.readFull(5)
		if err != nil {
			return nil, err
		}
		length := binary.BigEndian.Uint32(head[1:])
		if length > c.frameMax {
			return nil, fmt.Errorf("%w with a frame of %d bytes", ErrProtocol, length)
		}
		content, err := c.readFull(int(length))
		if err != nil {
			return nil, err
		}
		switch kind(head[0]) {
		case want:
			return content, nil
		case kindAlive:
		case kindError:
			return nil, RemoteError(text.Line(string(content[:min(len(content), errorMax)])))
		default:
			return nil, fmt.Errorf("%w with a frame of kind %q", ErrProtocol, head[0])
		}
	}
}

func (c *Conn) readFull(bytes int) ([]byte, error) {
	// This fails if the connection is closed, but the frame may still be in the buffer.
	_ = c.SetReadDeadline(deadlineFor(c.readTimeout, bytes))
	content := make([]byte, bytes)
	if _, err := io.ReadFull(c.in, content); err != nil {
		return nil, fmt.Errorf("the connection was closed: %w", err)
	}
	return content, nil
}
