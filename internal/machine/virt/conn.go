package virt

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/digitalocean/go-libvirt"
)

// conn is one connection to the daemon. It never recovers: the first error closes it.
type conn struct {
	lv     link
	socket string
	limit  time.Duration // timeout for an answer
	visit  bool          // if one call gets no answer, the daemon need not hang
	calls  atomic.Int32  // without an answer yet
	// suspect is set after an error that may mean that libvirt has lost its own connection to one of its modular daemons.
	suspect atomic.Bool
	reader  *conn // of the main connection: it asks for XML, without a timeout

	once  sync.Once
	dead  chan struct{} // closed by fail
	cause error         // set before dead is closed
}

// open connects to libvirt, with the URI qemu:///system.
func (c *Client) open(ctx context.Context, u use) (*conn, error) {
	if ctx.Err() != nil {
		return nil, fmt.Errorf("libvirt connect: %w", context.Cause(ctx))
	}
	dialCtx, cancel := context.WithTimeout(ctx, c.o.CallTimeout)
	defer cancel()
	k := &conn{limit: c.o.CallTimeout, dead: make(chan struct{})}
	if err := c.driver.dial(dialCtx, k, u); err != nil {
		return nil, err
	}
	_, err := call(ctx, k, "connect", func(lv link) (struct{}, error) {
		return struct{}{}, lv.connect(c.o.uri)
	})
	if err != nil {
		k.fail(err)
		return nil, err
	}
	k.visit = u != forMain
	return k, nil
}

// fail closes the connection. The first cause is kept.
func (k *conn) fail(cause error) {
	k.once.Do(func() {
		k.cause = cause
		close(k.dead)
		k.lv.close()
	})
}

// over reports whether the connection is closed.
func (k *conn) over() bool {
	select {
	case <-k.dead:
		return true
	default:
		return false
	}
}

// call makes one RPC, with the connection's timeout.
func call[T any](ctx context.Context, k *conn, what string, do func(link) (T, error)) (T, error) {
	return callWithin(ctx, k, k.limit, what, do)
}

// callWithin makes one RPC. If there is no answer within limit (0: no limit), it closes the connection, even if the
// caller has gone. So a call to a hanging daemon blocks a goroutine for at most that long. A refusal by libvirt is
// returned as an *Error, and can be told apart from a broken connection.
func callWithin[T any](ctx context.Context, k *conn, limit time.Duration, what string, do func(link) (T, error)) (T, error) {
	type answer struct {
		v   T
		err error
	}
	var zero T
	done := make(chan answer, 1)
	stop := func() bool { return false }
	if limit > 0 {
		late := noAnswer(k.socket, limit)
		if k.visit {
			late = noAnswerTo(what, k.socket, limit)
		}
		stop = time.AfterFunc(limit, func() { k.fail(late) }).Stop
	}
	k.calls.Add(1)
	go func() {
		v, err := do(k.lv)
		stop()
		k.calls.Add(-1)
		done <- answer{v, err}
	}()
	var a answer
	select {
	case a = <-done:
	case <-ctx.Done():
		return zero, fmt.Errorf("libvirt %s: %w", what, context.Cause(ctx))
	case <-k.dead:
		select {
		case a = <-done: // an answer that came first counts
		default:
			return zero, k.cause
		}
	}
	if a.err == nil {
		return a.v, nil
	}
	if e := (libvirt.Error{}); errors.As(a.err, &e) {
		if libvirt.ErrorNumber(e.Code) == libvirt.ErrNoDomain {
			return zero, fmt.Errorf("libvirt %s: %w", what, ErrNoGuest)
		}
		if mayBeLostDaemon(libvirt.ErrorNumber(e.Code)) {
			k.suspect.Store(true)
		}
		return zero, fmt.Errorf("libvirt %s: %w", what, &Error{Code: int(e.Code), Message: e.Message})
	}
	if errors.Is(a.err, libvirt.ErrUnsupported) {
		return zero, fmt.Errorf("libvirt %s: %w", what, &Error{Code: int(libvirt.ErrNoSupport), Message: a.err.Error()})
	}
	// Any other error means that the connection broke, or that the answer makes no sense.
	k.fail(notConnected("connection to libvirt on %s: %s: %v", k.socket, what, a.err))
	return zero, k.cause
}
