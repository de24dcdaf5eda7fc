package stream

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	// reverseConnLifetime is how long a host keeps an unused reverse connection. A host may take this long to notice that its
	// archive is gone.
	reverseConnLifetime = 5 * time.Minute
	// reverseConnIdleTimeout is how soon an archive notices that an idle reverse connection is dead. It must be shorter than a
	// reboot of the host.
	reverseConnIdleTimeout = 6 * time.Second
	// reverseConnWaitTimeout is how long a host's request waits for a reverse connection.
	reverseConnWaitTimeout = 5 * time.Second
)

// ErrNoReverseConn means that an archive has no connection to this host. The caller may try again later.
var ErrNoReverseConn = errors.New("is not connected; check its network link and its service")

// OfferReverseConn offers the connection to the host, and waits until the host sends a request on it. It is the archive's
// counterpart of ReverseConns.
func (c *Conn) OfferReverseConn() (request HostRequest, err error) {
	c.readTimeout = reverseConnIdleTimeout
	defer func() { c.readTimeout = FrameTimeout }()
	if err = c.Send(Request{Reverse: true}); err == nil {
		err = c.Receive(&request)
	}
	return request, err
}

// ReverseConns holds the idle connections that archives (backup servers) keep open to a host. An archive has no listening port,
// so these reverse connections are the only means for a host to send it a request. Keep registers a connection that has
// arrived, and Begin or Ask uses it for one request. The zero value is ready for use.
type ReverseConns struct {
	mu   sync.Mutex
	idle map[string]*idleConn // by the archive's name
}

// idleConn hands an archive's single idle connection to the next request.
type idleConn struct {
	handover  chan takenConn
	closeIdle context.CancelFunc // closes the current idle connection when a new one arrives
}

type takenConn struct {
	conn   *Conn
	hangUp context.CancelFunc
}

// idleConnOf returns the idleConn of an archive, and creates it if necessary. The caller holds r.mu.
func (r *ReverseConns) idleConnOf(archive string) *idleConn {
	if r.idle == nil {
		r.idle = map[string]*idleConn{}
	}
	if r.idle[archive] == nil {
		r.idle[archive] = &idleConn{handover: make(chan takenConn), closeIdle: func() {}}
	}
	return r.idle[archive]
}

// Keep keeps a reverse connection alive, and makes it available to Begin. It closes the connection and returns when the request
// that used it has ended. An unused connection is closed when the archive offers a new one, or after reverseConnLifetime.
func (r *ReverseConns) Keep(ctx context.Context, archive string, conn *Conn) {
	conn.frameMax = answerMax
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	idleCtx, closeIdle := context.WithTimeout(ctx, reverseConnLifetime)
	defer closeIdle()
	r.mu.Lock()
	idle := r.idleConnOf(archive)
	idle.closeIdle()
	idle.closeIdle = closeIdle
	r.mu.Unlock()
	_ = conn.withKeepalivesFor(reverseConnIdleTimeout, func() error { // The request that uses the connection reports its own errors.
		select {
		case idle.handover <- takenConn{conn, hangUp}:
			<-ctx.Done()
		case <-idleCtx.Done():
		}
		return conn.Close()
	})
}

// Begin sends a request to an archive, decodes the answer, and returns the connection for any further exchange. The connection
// is closed when ctx is done, so the caller must cancel ctx.
func (r *ReverseConns) Begin(ctx context.Context, archive string, request HostRequest, answer any) (*Conn, error) {
	r.mu.Lock()
	handover := r.idleConnOf(archive).handover
	r.mu.Unlock()
	for timeout := time.After(reverseConnWaitTimeout); ctx.Err() == nil; {
		select {
		case <-ctx.Done():
		case <-timeout:
			return nil, fmt.Errorf("the archive %s %w", archive, ErrNoReverseConn)
		case taken := <-handover:
			context.AfterFunc(ctx, taken.hangUp)
			err := taken.conn.Send(request)
			if err == nil {
				err = taken.conn.Receive(answer)
			}
			if err == nil {
				return taken.conn, nil
			}
			taken.hangUp()
			// After any other error, retry with the next connection, because this one may have been dead for a long time.
			if errors.As(err, new(RemoteError)) || errors.Is(err, ErrProtocol) {
				return nil, fmt.Errorf("on the archive %s, %w", archive, err)
			}
		}
	}
	return nil, fmt.Errorf("the archive %s does not answer: %w", archive, ctx.Err())
}

// Ask sends a request to an archive, decodes the answer, and closes the connection.
func (r *ReverseConns) Ask(ctx context.Context, archive string, request HostRequest, answer any) error {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	_, err := r.Begin(ctx, archive, request, answer)
	return err
}
