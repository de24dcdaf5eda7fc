package virt

import (
	"errors"
	"io"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	. "ftagent/internal/machine/virt/virttest"

	"github.com/rs/zerolog"
)

// gate is a proxy between a client and a daemon, with its own socket. It can stop forwarding, like a frozen daemon, and
// close the connections, like one that dies.
type gate struct {
	socket string
	dial   func() (net.Conn, error)

	mu     sync.Mutex
	frozen chan struct{} // not nil: frozen until it is closed
	conns  []net.Conn
}

func newGate(t *testing.T, dial func() (net.Conn, error)) *gate {
	t.Helper()
	g := &gate{socket: filepath.Join(t.TempDir(), "sock"), dial: dial}
	l, err := net.Listen("unix", g.socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close(); g.thaw(); g.cut() })
	go func() {
		for {
			ours, err := l.Accept()
			if err != nil {
				return
			}
			go g.serve(ours)
		}
	}()
	return g
}

func (g *gate) serve(ours net.Conn) {
	defer ours.Close()
	theirs, err := g.dial()
	if err != nil {
		return
	}
	defer theirs.Close()
	g.mu.Lock()
	g.conns = append(g.conns, ours)
	g.mu.Unlock()
	go func() {
		defer ours.Close()
		_, _ = io.Copy(ours, theirs)
	}()
	buf := make([]byte, 64<<10)
	for {
		n, err := ours.Read(buf)
		if err != nil {
			return
		}
		g.mu.Lock()
		frozen := g.frozen
		g.mu.Unlock()
		if frozen != nil {
			<-frozen
		}
		if _, err := theirs.Write(buf[:n]); err != nil {
			return
		}
	}
}

func (g *gate) freeze() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.frozen = make(chan struct{})
}

func (g *gate) thaw() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.frozen != nil {
		close(g.frozen)
		g.frozen = nil
	}
}

// cut closes all connections and returns how many there have been.
func (g *gate) cut() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, c := range g.conns {
		c.Close()
	}
	return len(g.conns)
}

// served returns how many connections there have been.
func (g *gate) served() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.conns)
}

// conformFaults tests what a client guarantees if the daemon hangs, dies and comes back, with any driver.
func conformFaults(t *testing.T, driverName string, dial func() (net.Conn, error)) {
	g := newGate(t, dial)
	c := place{o: Options{Driver: driverName, Socket: g.socket, CallTimeout: 300 * time.Millisecond}}.client(t)
	g.freeze()
	if err := c.Ping(t.Context()); !errors.Is(err, driver.ErrNoAnswer) {
		t.Errorf("frozen: %v", err)
	}
	if err := c.SetPair(t.Context(), UUIDN(1), nil); !errors.Is(err, driver.ErrNoAnswer) {
		t.Errorf("frozen, visit: %v", err)
	}
	g.thaw()
	await(t, c, "thawed", func() bool { return c.Ping(t.Context()) == nil })
	before := g.cut()
	await(t, c, "connected again", func() bool { return c.Ping(t.Context()) == nil && g.served() > before })
}

func TestFaultsOfADaemon(t *testing.T) {
	for _, driver := range daemon.Drivers() {
		t.Run(driver, func(t *testing.T) {
			d := NewFake()
			d.Set(ProcSupportsFeature, func(args []byte) Reply { // libvirt's own library asks for this
				const eventCallback = 14 // VIR_DRV_FEATURE_REMOTE_EVENT_CALLBACK
				return Reply{Payload: U32(nil, map[byte]uint32{eventCallback: 1}[args[3]])}
			})
			conformFaults(t, driver, func() (net.Conn, error) { return d.Dial(t.Context()) })
		})
	}
}

func TestUnknownDriver(t *testing.T) {
	if _, err := New(Options{Driver: "virsh"}); err == nil {
		t.Error("New takes any driver")
	}
	if _, err := New(Options{Driver: daemon.DriverNative, Log: zerolog.Nop()}); (err == nil) != slices.Contains(daemon.Drivers(), daemon.DriverNative) {
		t.Errorf("native in a build with %q: %v", daemon.Drivers(), err)
	}
}
