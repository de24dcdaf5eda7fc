package main

import (
	"context"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"
)

type fakeAgent struct {
	ready chan struct{}
	alive atomic.Bool
}

func (f *fakeAgent) Ready() <-chan struct{} { return f.ready }
func (f *fakeAgent) Alive() bool            { return f.alive.Load() }
func (f *fakeAgent) Summary() string        { return "leader host-a (term 4)" }

// systemd returns the socket on which a service manager listens.
func systemd(t *testing.T) *net.UnixConn {
	t.Helper()
	at := filepath.Join(t.TempDir(), "notify")
	c, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: at, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	t.Setenv("NOTIFY_SOCKET", at)
	t.Setenv("WATCHDOG_USEC", "60000")
	t.Setenv("WATCHDOG_PID", "")
	if err := c.SetReadDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	return c
}

func heard(t *testing.T, c *net.UnixConn) string {
	t.Helper()
	b := make([]byte, 4096)
	n, err := c.Read(b)
	if err != nil {
		t.Fatal(err)
	}
	return string(b[:n])
}

func TestNotify(t *testing.T) {
	c := systemd(t)
	a := &fakeAgent{ready: make(chan struct{})}
	a.alive.Store(true)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); notify(ctx, a, "guests and running migrations continue", zerolog.Nop()) }()
	close(a.ready)
	if s := heard(t, c); s != "READY=1\nSTATUS=leader host-a (term 4)" {
		t.Errorf("first %q: want ready and the summary", s)
	}
	if s := heard(t, c); !strings.Contains(s, "WATCHDOG=1") {
		t.Errorf("then %q: want the watchdog fed", s)
	}
	a.alive.Store(false)
	for range 3 { // messages that were already sent
		if s := heard(t, c); !strings.Contains(s, "WATCHDOG=1") {
			break
		}
	}
	if s := heard(t, c); strings.Contains(s, "WATCHDOG") {
		t.Errorf("an agent that hangs feeds the watchdog: %q", s)
	}
	cancel()
	<-done
	for {
		if s := heard(t, c); strings.HasPrefix(s, "STOPPING=1") {
			break
		}
	}
}

// Nothing is sent before the agent listens.
func TestNotifyNothingBeforeReady(t *testing.T) {
	c := systemd(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	notify(ctx, &fakeAgent{ready: make(chan struct{})}, "", zerolog.Nop())
	if err := c.SetReadDeadline(time.Now()); err != nil {
		t.Fatal(err)
	}
	if n, err := c.Read(make([]byte, 10)); err == nil {
		t.Errorf("%d bytes were said", n)
	}
}
