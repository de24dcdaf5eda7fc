package daemon

import (
	"context"
	"errors"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/machine/virt/driver"
	. "ftagent/internal/machine/virt/virttest"

	"github.com/rs/zerolog"
)

// Every test here runs in fake time in a synctest bubble, which ends only when all its goroutines have. So no goroutine
// of ours or of go-libvirt's may be left behind.

func TestHungDaemon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewFake()
		c := start(t, d)
		if err := c.Ping(t.Context()); err != nil {
			t.Fatalf("before: %v", err)
		}
		d.Freeze()
		began := time.Now()
		var wg sync.WaitGroup
		for range 20 { // all waiting callers get the answer
			wg.Go(func() {
				err := c.Ping(t.Context())
				if !errors.Is(err, driver.ErrNoAnswer) || err.Error() != "libvirt does not answer on /run/x (5s)" {
					t.Errorf("frozen: %v", err)
				}
			})
		}
		wg.Wait()
		if took := time.Since(began); took != 5*time.Second {
			t.Errorf("frozen: answered after %v, want 5s", took)
		}
		began = time.Now()
		if err := c.Ping(t.Context()); !errors.Is(err, driver.ErrNoAnswer) || time.Since(began) != 0 {
			t.Errorf("known to be frozen: %v after %v, want the same at once", err, time.Since(began))
		}
		if err := c.WithTaskConn(t.Context(), func(*Conn) error { return nil }); !errors.Is(err, driver.ErrNoAnswer) || time.Since(began) != 0 {
			t.Errorf("visit, known to be frozen: %v after %v, want the same at once", err, time.Since(began))
		}
		time.Sleep(time.Minute)
		d.Unfreeze()
		began = time.Now()
		AwaitPing(t, c)
		if took := time.Since(began); took > backoffMax+5*time.Second {
			t.Errorf("seen again after %v", took)
		}
	})
}

func TestHungDaemonIsSeenWithoutACall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewFake()
		c := start(t, d)
		AwaitPing(t, c)
		Drain(c)
		d.Freeze()
		began := time.Now()
		<-c.Changes()
		if took := time.Since(began); took > pingInterval+5*time.Second {
			t.Errorf("seen after %v", took)
		}
		if err := c.Ping(t.Context()); !errors.Is(err, driver.ErrNoAnswer) {
			t.Errorf("Ping: %v", err)
		}
		d.Unfreeze()
	})
}

// If a caller's timeout is shorter than CallTimeout, it gets its own error, and the connection is still closed if the
// daemon hangs.
func TestImpatientCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewFake()
		c := start(t, d)
		AwaitPing(t, c)
		d.Freeze()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		began := time.Now()
		if err := c.Ping(ctx); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != 2*time.Second {
			t.Errorf("Ping: %v after %v", err, time.Since(began))
		}
		time.Sleep(3 * time.Second)
		synctest.Wait()
		if err := c.Ping(t.Context()); !errors.Is(err, driver.ErrNoAnswer) || time.Since(began) != 5*time.Second {
			t.Errorf("Ping: %v after %v", err, time.Since(began))
		}
		d.Unfreeze()
	})
}

func TestAbsentThenRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewFake()
		d.Down = true
		c := start(t, d)
		err := c.Ping(t.Context())
		if !errors.Is(err, driver.ErrNotConnected) || !strings.Contains(err.Error(), "nothing is listening on /run/x") {
			t.Fatalf("absent: %v", err)
		}
		d.Kill(false)
		AwaitPing(t, c)
		time.Sleep(time.Minute)
		Drain(c)
		d.Kill(false)
		<-c.Changes()
		if err := c.Ping(t.Context()); err != nil && (!errors.Is(err, driver.ErrNotConnected) || !strings.Contains(err.Error(), "closed the connection on /run/x")) {
			t.Errorf("restarted: %v", err)
		}
		began := time.Now()
		AwaitPing(t, c)
		if took := time.Since(began); took > time.Second {
			t.Errorf("connected again after %v", took)
		}
	})
}

// A server that is not libvirt must only lose its connection, not crash the agent.
func TestForeignDaemon(t *testing.T) {
	for name, noise := range map[string]string{"text": "HTTP/1.1 400 Bad Request\r\n\r\n", "short": "\x00\x00\x00\x05abc", "empty packet": "\x00\x00\x00\x00"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, err := New(Options{Socket: "/run/x", Log: zerolog.Nop(), Dial: func(context.Context) (net.Conn, error) {
					ours, theirs := net.Pipe()
					go func() { _, _ = io.WriteString(theirs, noise) }()
					go func() { _, _ = io.Copy(io.Discard, theirs) }()
					return ours, nil
				}})
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithCancel(t.Context())
				ended := make(chan error)
				go func() { ended <- c.Run(ctx, ignoreEvents) }()
				if err := c.Ping(ctx); err == nil || !strings.Contains(err.Error(), "not libvirt's protocol") {
					t.Errorf("Ping: %v", err)
				}
				cancel()
				<-ended
			})
		})
	}
}

func TestEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := New(Options{Dial: NewFake().Dial, Log: zerolog.Nop()})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := c.Run(ctx, ignoreEvents); err != nil {
			t.Errorf("Run: %v", err)
		}
		if err := c.Ping(t.Context()); !errors.Is(err, driver.ErrNotConnected) {
			t.Errorf("Ping: %v", err)
		}
	})
}

// libvirtd may crash if a client with subscriptions gives up a call.
func TestTheConnectionForEventsHasNoOtherCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewFake()
		if err := start(t, d).Ping(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * pingInterval)
		d.Mu.Lock()
		defer d.Mu.Unlock()
		if len(d.BesideEvents) > 0 {
			t.Errorf("it has had the procedures %v", d.BesideEvents)
		}
	})
}

// start connects to the fake until the test ends.
func start(t *testing.T, d *FakeDaemon) watched {
	t.Helper()
	connection, err := New(Options{Socket: "/run/x", Dial: d.Dial})
	if err != nil {
		t.Fatal(err)
	}
	w := watched{connection, make(chan struct{}, 1)}
	signal := func(string, driver.Change) {
		select {
		case w.changes <- struct{}{}:
		default:
		}
	}
	d.Serve(t, func(ctx context.Context) error { return w.Run(ctx, signal) })
	return w
}

// watched is a running Daemon whose events are merged into one signal.
type watched struct {
	*Daemon
	changes chan struct{}
}

func (w watched) Changes() <-chan struct{} { return w.changes }

func ignoreEvents(string, driver.Change) {}

// A socket that does not exist, and one on which nobody listens.
func TestAbsentDaemon(t *testing.T) {
	gone := filepath.Join(t.TempDir(), "gone")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: gone})
	if err != nil {
		t.Fatal(err)
	}
	l.SetUnlinkOnClose(false)
	l.Close()
	for _, name := range Drivers() {
		for socket, want := range map[string]string{
			"/nowhere/sock": "libvirt is not running: no socket /nowhere/sock (start libvirtd or virtqemud)",
			gone:            "libvirt is not running: nothing is listening on " + gone + " (start libvirtd or virtqemud)",
		} {
			c, err := New(Options{Driver: name, Socket: socket, Log: zerolog.Nop()})
			if err != nil {
				t.Fatal(err)
			}
			ended := make(chan error)
			go func() { ended <- c.Run(t.Context(), ignoreEvents) }()
			if err := c.Ping(t.Context()); !errors.Is(err, driver.ErrNotConnected) || errors.Is(err, driver.ErrNoSocket) != (socket != gone) || err.Error() != want {
				t.Errorf("driver %s: got %v, want %s", name, err, want)
			}
			t.Cleanup(func() { <-ended })
		}
	}
}
