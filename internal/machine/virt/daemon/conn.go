package daemon

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

// Conn is one connection to the libvirt daemon. It never reconnects: a timeout or a transport error closes it for good.
type Conn struct {
	// lv makes the calls, through the driver in use.
	lv           driver.Link
	socket       string
	callTimeout  time.Duration // callTimeout is the default timeout of a call.
	isTask       bool          // isTask means that the calls may wait for a guest's QEMU or for storage, so a timeout does not imply a hanging daemon.
	pendingCalls atomic.Int32  // pendingCalls counts the unanswered calls.
	// mayHaveLostDaemon is set after an error that may mean that libvirt has lost its own connection to one of its modular daemons.
	mayHaveLostDaemon atomic.Bool
	reader            *Conn // reader is set only on the main connection. It fetches guest XML, without a timeout.

	once  sync.Once
	dead  chan struct{} // dead is closed by CloseWith.
	cause error         // cause is set before dead is closed.
}

// Open connects to libvirt, with the URI qemu:///system.
func (d *Daemon) Open(ctx context.Context, purpose driver.Purpose) (*Conn, error) {
	if ctx.Err() != nil {
		return nil, fmt.Errorf("libvirt connect: %w", context.Cause(ctx))
	}
	dialCtx, cancel := context.WithTimeout(ctx, d.o.CallTimeout)
	defer cancel()
	k := &Conn{callTimeout: d.o.CallTimeout, dead: make(chan struct{})}
	var err error
	if k.lv, k.socket, err = d.driver.Dial(dialCtx, purpose, k.CloseWith); err != nil {
		return nil, err
	}
	_, err = Call(ctx, k, "connect", func(lv driver.Link) (struct{}, error) {
		return struct{}{}, lv.Connect(d.o.URI)
	})
	if err != nil {
		k.CloseWith(err)
		return nil, err
	}
	k.isTask = purpose != driver.ForMain
	return k, nil
}

// CloseWith closes the connection. If it is called several times, the first cause is kept.
func (k *Conn) CloseWith(cause error) {
	k.once.Do(func() {
		k.cause = cause
		close(k.dead)
		k.lv.Close()
	})
}

// Close closes the connection, and aborts its calls.
func (k *Conn) Close() { k.CloseWith(driver.ErrClosed) }

// Done returns a channel that is closed with the connection.
func (k *Conn) Done() <-chan struct{} { return k.dead }

// Err returns why the connection was closed. It may be called only after Done.
func (k *Conn) Err() error { return k.cause }

// Reader returns the companion of the main connection, which fetches guests' XML. It is nil for any other connection.
func (k *Conn) Reader() *Conn { return k.reader }

// NoAnswerTo returns the error for a call that its caller has stopped waiting for.
func (k *Conn) NoAnswerTo(what string, after time.Duration) error {
	return noAnswerTo(what, k.socket, after)
}

// IsClosed reports whether the connection is closed.
func (k *Conn) IsClosed() bool {
	select {
	case <-k.dead:
		return true
	default:
		return false
	}
}

// Call makes one RPC with the connection's timeout. what describes the call in error messages.
func Call[T any](ctx context.Context, k *Conn, what string, do func(driver.Link) (T, error)) (T, error) {
	return CallWithTimeout(ctx, k, k.callTimeout, what, do)
}

// CallWithTimeout makes one RPC with a timeout, or without one if limit is 0. When the timeout expires, it closes the connection,
// even if ctx was cancelled earlier. A call to a hanging daemon therefore blocks a goroutine for at most that long.
//
// A refusal by libvirt is returned as an *Error, or as ErrNoGuest, so that callers can tell it from a broken connection.
func CallWithTimeout[T any](ctx context.Context, k *Conn, limit time.Duration, what string, do func(driver.Link) (T, error)) (T, error) {
	type answer struct {
		v   T
		err error
	}
	var zero T
	done := make(chan answer, 1)
	stopTimer := func() bool { return false }
	if limit > 0 {
		timeoutErr := noAnswer(k.socket, limit)
		if k.isTask {
			timeoutErr = noAnswerTo(what, k.socket, limit)
		}
		stopTimer = time.AfterFunc(limit, func() { k.CloseWith(timeoutErr) }).Stop
	}
	k.pendingCalls.Add(1)
	go func() {
		v, err := do(k.lv)
		stopTimer()
		k.pendingCalls.Add(-1)
		done <- answer{v, err}
	}()
	var a answer
	select {
	case a = <-done:
	case <-ctx.Done():
		return zero, fmt.Errorf("libvirt %s: %w", what, context.Cause(ctx))
	case <-k.dead:
		select {
		case a = <-done: // Prefer an answer that arrived before the connection closed.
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
			k.mayHaveLostDaemon.Store(true)
		}
		return zero, fmt.Errorf("libvirt %s: %w", what, &Error{Code: int(e.Code), Message: e.Message})
	}
	if errors.Is(a.err, libvirt.ErrUnsupported) {
		return zero, fmt.Errorf("libvirt %s: %w", what, &Error{Code: int(libvirt.ErrNoSupport), Message: a.err.Error()})
	}
	// Any other error means that the connection broke, or that the answer makes no sense.
	k.CloseWith(driver.Errorf(driver.ErrNotConnected, "connection to libvirt on %s: %s: %v", k.socket, what, a.err))
	return zero, k.cause
}
