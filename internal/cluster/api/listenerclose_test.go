package api_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/cluster/api"
)

// slowlyClosingPort closes like a socket, but slowly. The first Close ends Accept before the port is closed, and a second Close
// returns at once.
type slowlyClosingPort struct {
	closing   chan struct{}
	isClosing atomic.Bool
	isClosed  atomic.Bool
}

func (p *slowlyClosingPort) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }

func (p *slowlyClosingPort) Accept() (net.Conn, error) {
	<-p.closing
	return nil, net.ErrClosed
}

func (p *slowlyClosingPort) Close() error {
	if p.isClosing.Swap(true) {
		return net.ErrClosed
	}
	close(p.closing)
	time.Sleep(20 * time.Millisecond)
	p.isClosed.Store(true)
	return nil
}

func TestThePortIsClosedWhenRunReturns(t *testing.T) {
	port := &slowlyClosingPort{closing: make(chan struct{})}
	listener, err := api.NewListener(port, api.ListenOptions{Log: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := listener.Run(ctx); err != nil {
		t.Fatal(err)
	}
	if !port.isClosed.Load() {
		t.Error("Run has returned while the port still accepts connections")
	}
}
