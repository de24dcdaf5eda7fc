package memnet

import (
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// windowMax is how much unread data one direction of a stream holds before Write blocks.
const windowMax = 1 << 20

// pipe is one direction of a stream. The writer appends chunks with their time of arrival. The reader takes them in order, once
// that time has come and the link is not cut.
type pipe struct {
	n    *Network
	path route
	flow float64
	// resets is linkState.resets when the stream was opened.
	resets uint64

	mu         sync.Mutex
	chunks     []chunk
	held       int       // bytes in chunks
	shut       bool      // the writer has closed: EOF after the chunks
	gone       bool      // the reader has closed
	readUntil  time.Time // deadlines; zero means none
	writeUntil time.Time
	sleepers   sleepers  // the calls that wait for a change of the fields above
	known      linkState // the last result of linkLocked
}

func newPipe(n *Network, from, to Addr, flow float64) *pipe {
	path := route{ip(string(from)), ip(string(to))}
	link := n.link(path)
	return &pipe{n: n, path: path, flow: flow, resets: link.resets, known: link}
}

type chunk struct {
	data []byte
	due  time.Time
}

// linkLocked returns the current state of the pipe's link. It asks the network only after a change.
func (h *pipe) linkLocked() *linkState {
	select {
	case <-h.known.changed:
		h.known = h.n.link(h.path)
	default:
	}
	return &h.known
}

// set changes the pipe, and has the waiting calls look at it by a time. A zero time means that they need not.
func (h *pipe) set(by time.Time, change func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change()
	h.sleepers.wakeBy(by)
}

// shutdown ends the writing. The EOF is delivered like a chunk without data.
func (h *pipe) shutdown() {
	_, _, delay := h.n.outcome(h.path)
	h.set(time.Now(), func() {
		if !h.shut {
			h.shut = true
			h.appendLocked(nil, delay)
		}
	})
}

func (h *pipe) appendLocked(data []byte, delay time.Duration) {
	due := time.Now().Add(delay)
	h.chunks = append(h.chunks, chunk{data, due})
	h.held += len(data)
	h.sleepers.wakeBy(due)
}

func (h *pipe) read(p []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for {
		link, now := h.linkLocked(), time.Now()
		var until time.Time
		switch {
		case h.gone:
			return 0, net.ErrClosed
		case expired(h.readUntil, now):
			return 0, os.ErrDeadlineExceeded
		case !link.Cut && link.resets != h.resets:
			return 0, syscall.ECONNRESET
		case len(h.chunks) == 0 || link.NoData || !link.carries(h.flow, len(h.chunks[0].data)):
		case h.chunks[0].due.After(now):
			until = h.chunks[0].due
		default:
			return h.takeLocked(p, now)
		}
		h.sleepers.sleep(&h.mu, earlier(until, h.readUntil), link.changed)
	}
}

func (h *pipe) takeLocked(p []byte, now time.Time) (int, error) {
	first := &h.chunks[0]
	if first.data == nil {
		return 0, io.EOF // the chunk stays, so that every later read returns EOF too
	}
	n := copy(p, first.data)
	first.data = first.data[n:]
	h.held -= n
	if len(first.data) == 0 {
		h.chunks = slices.Delete(h.chunks, 0, 1)
	}
	h.sleepers.wakeBy(now)
	return n, nil
}

func (h *pipe) write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	delay := h.delayLocked()
	for {
		link := h.linkLocked()
		switch {
		case h.shut:
			return 0, net.ErrClosed
		case expired(h.writeUntil, time.Now()):
			return 0, os.ErrDeadlineExceeded
		case h.gone && link.carries(h.flow, len(p)):
			return 0, syscall.EPIPE
		case h.held+len(p) <= windowMax || h.held == 0:
			h.n.sent.Add(int64(len(p)))
			h.appendLocked(slices.Clone(p), delay)
			return len(p), nil
		}
		h.sleepers.sleep(&h.mu, h.writeUntil, link.changed)
	}
}

// delayLocked decides how long the next chunk takes to arrive.
func (h *pipe) delayLocked() time.Duration {
	if link := h.linkLocked(); link.Drop == 0 && link.Jitter == 0 {
		return link.Delay
	}
	_, lost, delay := h.n.outcome(h.path)
	if lost {
		delay += Retransmit
	}
	return delay
}

func expired(deadline, now time.Time) bool { return !deadline.IsZero() && !deadline.After(now) }

func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// conn is one end of a stream.
type conn struct {
	in, out     *pipe
	local, peer Addr
}

// connect makes a stream and returns its two ends.
func connect(n *Network, a, b Addr, flow float64) (near, far net.Conn) {
	ab, ba := newPipe(n, a, b, flow), newPipe(n, b, a, flow)
	return &conn{in: ba, out: ab, local: a, peer: b}, &conn{in: ab, out: ba, local: b, peer: a}
}

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.in.read(p)
	return n, opError("read", c.peer, err)
}

func (c *conn) Write(p []byte) (int, error) {
	n, err := c.out.write(p)
	return n, opError("write", c.peer, err)
}

func opError(op string, addr Addr, err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return err
	}
	return &net.OpError{Op: op, Net: "tcp", Addr: addr, Err: err}
}

func (c *conn) Close() error {
	c.out.shutdown()
	c.in.set(time.Now(), func() { c.in.gone = true })
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.peer }

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t) // neither can fail
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.set(t, func() { c.in.readUntil = t })
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.set(t, func() { c.out.writeUntil = t })
	return nil
}
