package tcp_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/tcp"
)

// segment returns the largest segment that a connection sends.
func segment(t *testing.T, c net.Conn) (bytes int) {
	t.Helper()
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	if e := raw.Control(func(fd uintptr) { bytes, err = syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG) }); e != nil || err != nil {
		t.Fatal(e, err)
	}
	return bytes
}

// One end is enough.
func TestBothEndsSendSmallPackets(t *testing.T) {
	tests := []struct {
		name   string
		listen func(addr string) (net.Listener, error)
		dial   tcp.Dialer
	}{
		{name: "the caller asks for it", listen: func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }},
		{name: "the listener asks for it", listen: tcp.Listen, dial: new(net.Dialer).DialContext},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			ln, err := tt.listen("127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = ln.Close() }() // the test is over
			near, err := tcp.Dial(t.Context(), tt.dial, ln.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = near.Close() }() // the same
			far, err := ln.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = far.Close() }() // the same
			if there, back := segment(t, near), segment(t, far); there > 536 || back > 536 {
				t.Errorf("segments of %d and %d bytes, want at most 536", there, back)
			}
		})
	}
}

type closer struct {
	net.Conn
	open *atomic.Int32
}

func (c closer) Close() error { c.open.Add(-1); return nil }

func TestAttempts(t *testing.T) {
	tests := []struct {
		name     string
		lost     int32         // so many attempts get no answer
		delay    time.Duration // of the other answers
		answer   error
		attempts int32
		want     error
	}{
		{name: "a sound network", delay: time.Millisecond, attempts: 1},
		{name: "some are lost", lost: 5, attempts: 6},
		{name: "a long way", delay: 120 * time.Millisecond, attempts: 3},
		{name: "refused", lost: 1, answer: syscall.ECONNREFUSED, attempts: 2, want: syscall.ECONNREFUSED},
		{name: "all are lost", lost: 1000, attempts: 12, want: context.DeadlineExceeded},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var attempts, open atomic.Int32
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				conn, err := tcp.Dial(ctx, func(ctx context.Context, _, _ string) (net.Conn, error) {
					if attempts.Add(1) <= tt.lost {
						<-ctx.Done()
						return nil, ctx.Err()
					}
					if time.Sleep(tt.delay); tt.answer != nil {
						return nil, tt.answer
					}
					open.Add(1)
					return closer{open: &open}, nil
				}, "host-b:7947")
				if err == nil {
					_ = conn.Close() // it cannot fail
				}
				time.Sleep(time.Second)
				if !errors.Is(err, tt.want) || attempts.Load() != tt.attempts || open.Load() != 0 {
					t.Errorf("%v after %d attempts, %d left open: want %v after %d, and none", err, attempts.Load(), open.Load(), tt.want, tt.attempts)
				}
			})
		})
	}
}
