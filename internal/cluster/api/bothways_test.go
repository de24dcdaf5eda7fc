package api

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"ftagent/internal/ft/wire"
)

// deafConn receives nothing once deaf is set.
type deafConn struct {
	net.Conn
	deaf *atomic.Bool
}

func (c deafConn) Read(p []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(p); err != nil || !c.deaf.Load() {
			return n, err
		}
	}
}

func TestNoReplicaIsGivenUpOverAPathThatCarriesNoAnswer(t *testing.T) {
	for name, giveUp := range map[string]func(context.Context, *Client) error{
		"to the leader": func(ctx context.Context, c *Client) error {
			_, err := c.MayServe(ctx, wire.LeaseRequest{Standalone: true})
			return err
		},
		"through another host": func(ctx context.Context, c *Client) error {
			_, err := c.PassOnLease(ctx, wire.PassedLease{})
			return err
		},
		"to its host": func(ctx context.Context, c *Client) error { return c.OutdateSecondary(ctx, wire.SecondaryRef{}) },
	} {
		var deaf atomic.Bool
		var received atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, err := io.ReadAll(r.Body); err == nil {
				received.Add(1)
				_, _ = io.WriteString(w, "{}")
			}
		}))
		c := newClient(Options{}, func() (string, error) { return server.URL, nil })
		c.http.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", server.Listener.Addr().String())
			return deafConn{conn, &deaf}, err
		}
		answered := giveUp(t.Context(), c)
		deaf.Store(true)
		soon, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		unanswered := giveUp(soon, c)
		cancel()
		if server.Close(); answered != nil || unanswered == nil || received.Load() != 1 {
			t.Errorf("%s: got %v, then %v, and %d requests have arrived: want only the first", name, answered, unanswered, received.Load())
		}
	}
}
