// Package tcp opens connections between agents that still work on a degraded network, such as one with packet loss, a failed
// link in a bond or a wrong MTU.
//
// A guest's writes are blocked while the network path to its replica is failing. The request that unblocks them often has to
// use the same path, so it must tolerate more faults than the writes do. The relay does not use this package, because its
// connections should fail wherever the writes would.
package tcp

import (
	"context"
	"net"
	"syscall"
	"time"
)

const (
	// segmentMax is the TCP maximum segment size that fits into the 576 bytes that every IPv4 path must carry. It applies to
	// both directions, whichever end sets it.
	segmentMax = 536
	// attemptInterval is the delay between parallel connection attempts, and attemptsMax is their maximum number. With 30 % packet
	// loss in both directions, all attempts fail in one of 3,000 calls.
	attemptInterval = 50 * time.Millisecond
	attemptsMax     = 12
)

// Dialer makes one attempt to connect.
type Dialer = func(ctx context.Context, network, addr string) (net.Conn, error)

// Dial starts staggered, parallel connection attempts, and returns the result of the first one that completes. Each attempt has
// its own source port, so a bond may send it over another link, and Dial need not wait a second for the kernel to retransmit a
// lost packet. A host that responds promptly sees only one attempt.
//
// Tests pass a dialer to replace the real network. If dialer is nil, the connection uses small segments, which get through a
// switch port with a wrong MTU.
func Dial(ctx context.Context, dialer Dialer, addr string) (net.Conn, error) {
	if dialer == nil {
		dialer = (&net.Dialer{Control: smallSegments}).DialContext
	}
	type result struct {
		conn net.Conn
		err  error
	}
	racing, cancel := context.WithCancel(ctx)
	defer cancel()
	first := make(chan result)
	decided := make(chan struct{})
	defer close(decided)
	ticker := time.NewTicker(attemptInterval)
	defer ticker.Stop()
	for n := 1; ; n++ {
		go func() {
			conn, err := dialer(racing, "tcp", addr)
			select {
			case first <- result{conn, err}:
			case <-decided:
				if err == nil {
					_ = conn.Close() // Another attempt was faster.
				}
			}
		}()
		if n == attemptsMax {
			r := <-first
			return r.conn, r.err
		}
		select {
		case r := <-first:
			return r.conn, r.err
		case <-ticker.C:
		}
	}
}

// Listen opens a TCP port whose connections use small segments, which get through a switch port with a wrong MTU. This also
// applies to connections from clients that do not set the option themselves.
func Listen(addr string) (net.Listener, error) {
	c := net.ListenConfig{Control: smallSegments}
	c.SetMultipathTCP(false) // Multipath TCP does not support TCP_MAXSEG.
	return c.Listen(context.Background(), "tcp", addr)
}

func smallSegments(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		// If this fails, the connection still works on a healthy network.
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, segmentMax)
	})
}
