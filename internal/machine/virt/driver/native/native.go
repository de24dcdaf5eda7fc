//go:build libvirt_native

// Package native is the driver that uses libvirt's own client library, through cgo.
package native

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"time"

	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
	lib "libvirt.org/go/libvirt"
)

// These are the maximum numbers of open connections. They include abandoned connections on which a call into libvirt still
// hangs (see native).
const (
	mainLinks  = 12  // Each main connection also has a reader and an event connection.
	otherLinks = 128 // A Monitor with events uses two.
)

// keepAliveCount is how many of libvirt's keepalive messages may remain unanswered.
const keepAliveCount = 3

// native is the driver that uses libvirt's own client library, through cgo.
//
// A call in C cannot be cancelled. Each call runs in its own goroutine (see daemon.CallWithTimeout) and blocks a thread. After its
// deadline the call is abandoned, its connection counts as lost, and nothing more is sent on it. The call itself returns only
// when one of the following happens:
//
//   - A frozen daemon fails to answer the keepalives, after four times the deadline.
//     Connections for migrations have no keepalive, because they must survive a daemon
//     that is frozen for a while. Connections that are still being opened have none either.
//   - A healthy daemon that was waiting for a guest answers late.
//   - The daemon exits.
//
// Only then is the connection closed, because closing frees its memory in libvirt. Until then it occupies a slot. If
// all slots are occupied, calls return ErrNoAnswer immediately. So the number of threads is limited whatever hangs, and
// hanging task connections cannot take the slots of the main connection.
type native struct {
	o      driver.Options
	main   chan struct{}
	others chan struct{}
}

// New returns the driver. It registers libvirt's default event loop for this process. libvirt allows that once, and only before the
// first connection, so all clients share it.
func New(o driver.Options) (driver.Driver, error) {
	if err := registerLoop(); err != nil {
		return nil, fmt.Errorf("libvirt driver native: event loop: %w", err)
	}
	return &native{o: o, main: make(chan struct{}, mainLinks), others: make(chan struct{}, otherLinks)}, nil
}

// registerLoop calls virEventRegisterDefaultImpl once. The state is in libvirt, not in this program.
var registerLoop = sync.OnceValue(lib.EventRegisterDefaultImpl)

// Run runs libvirt's event loop, which handles events and keepalives.
func (n *native) Run(ctx context.Context) {
	// virEventRunDefaultImpl returns only after an event. When ctx is cancelled, this timer provides one. It keeps firing until
	// this loop has noticed, because other loops in the process may consume the event.
	const off, again = -1, 10 // milliseconds
	timer, err := lib.EventAddTimeout(off, func(int) {})
	defer context.AfterFunc(ctx, func() { lib.EventUpdateTimeout(timer, again) })()
	for err == nil && ctx.Err() == nil {
		err = lib.EventRunDefaultImpl()
	}
	if err != nil {
		n.o.Log.Error().Err(err).Msg("libvirt's event loop has stopped: events and keepalives are no longer processed")
		<-ctx.Done()
		return
	}
	_ = lib.EventRemoveTimeout(timer) // cannot fail: the timer exists
}

// nativeLink is one virConnectPtr.
type nativeLink struct {
	uri       string
	keepAlive time.Duration // keepAlive is 0 for a connection without keepalives.
	free      func()        // frees the slot

	mu           sync.Mutex
	lv           *lib.Connect // lv is nil until the link is connected.
	pendingCalls int          // pendingCalls counts the calls that are using lv.
	closed       bool
	watches      []int
	// qemuWatches are the subscriptions to QEMU's own events, which libvirt numbers separately.
	qemuWatches []int
	ended       chan struct{} // ended is closed with the link. It is created on first use.
}

// Dial reserves a slot for a new link. For the main connection it first checks whether a daemon listens, which finds the socket
// and gives a better error than virConnectOpen.
func (n *native) Dial(ctx context.Context, u driver.Purpose, _ func(error)) (driver.Link, string, error) {
	socket, err := n.socket(ctx, u)
	if err != nil {
		return nil, "", err
	}
	slots := n.others
	if u == driver.ForMain {
		slots = n.main
	}
	select {
	case slots <- struct{}{}:
	default:
		return nil, "", driver.Errorf(driver.ErrNoAnswer, "libvirt does not answer on %s: %d connections are waiting for it", socket, cap(slots))
	}
	l := &nativeLink{uri: socketURI(n.o.URI, socket), free: func() { <-slots }}
	if u != driver.ForMigration {
		l.keepAlive = max(n.o.CallTimeout, time.Second)
	}
	return l, socket, nil
}

func (n *native) socket(ctx context.Context, u driver.Purpose) (string, error) {
	if strings.HasPrefix(n.o.URI, "test:///") {
		return n.o.URI, nil // the test driver is in this process
	}
	if socket, isConnected := n.o.MainSocket(); u != driver.ForMain && isConnected {
		return socket, nil
	}
	nc, socket, err := n.o.Dial(ctx)
	if err != nil {
		return "", err
	}
	return socket, nc.Close()
}

// socketURI adds the path of the socket to a libvirt URI.
func socketURI(uri, socket string) string {
	if strings.HasPrefix(uri, "test:///") {
		return uri
	}
	return uri + "?socket=" + url.QueryEscape(socket)
}

// Connect calls virConnectOpenAuth with the library's default authentication, which root does not need.
func (l *nativeLink) Connect(string) error {
	lv, err := lib.NewConnectWithAuthDefault(l.uri, 0)
	if err != nil {
		l.free()
		if e := (lib.Error{}); errors.As(err, &e) {
			// These are libvirt's errors for a daemon that does not run, or is just ending.
			if e.Code == lib.ERR_SYSTEM_ERROR || e.Code == lib.ERR_RPC || e.Code == lib.ERR_INTERNAL_ERROR {
				return errors.New(e.Message)
			}
			return refusal(e)
		}
		return err
	}
	if l.keepAlive > 0 {
		// A failure here only means that a hanging call is released later. The deadline still works.
		_ = lv.SetKeepAlive(int(l.keepAlive/time.Second), keepAliveCount)
	}
	l.mu.Lock()
	l.lv = lv
	closed := l.closed
	l.mu.Unlock()
	if closed { // The link was closed while it was connecting.
		l.end(lv)
		return driver.ErrClosed
	}
	return nil
}

// enter registers a call and returns the connection, unless the link is closed. The caller must call leave afterwards.
func (l *nativeLink) enter() (*lib.Connect, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.lv == nil {
		return nil, driver.ErrClosed
	}
	l.pendingCalls++
	return l.lv, nil
}

func (l *nativeLink) leave() {
	l.mu.Lock()
	l.pendingCalls--
	last := l.closed && l.pendingCalls == 0
	l.mu.Unlock()
	if last {
		l.end(l.lv)
	}
}

func (l *nativeLink) Close() {
	l.mu.Lock()
	l.closed = true
	if l.ended != nil {
		close(l.ended)
	}
	idle := l.lv != nil && l.pendingCalls == 0
	l.mu.Unlock()
	if idle {
		go l.end(l.lv) // Closing sends a message to the daemon, which may not answer.
	}
}

// end calls virConnectClose and frees the slot. It must run only after the last call has returned.
func (l *nativeLink) end(lv *lib.Connect) {
	for _, id := range l.watches { // each one holds a reference
		_ = lv.DomainEventDeregister(id) // the link may be broken
	}
	for _, id := range l.qemuWatches {
		_ = lv.DomainQemuEventDeregister(id)
	}
	_, _ = lv.Close()
	l.free()
}

// do makes a call, and distinguishes a refusal by libvirt from a broken link. On a broken link, virConnectIsAlive, which sends
// nothing, returns false.
func (l *nativeLink) do(call func(*lib.Connect) error) error {
	lv, err := l.enter()
	if err != nil {
		return err
	}
	defer l.leave()
	err = call(lv)
	e := lib.Error{}
	if err == nil || !errors.As(err, &e) {
		return err
	}
	if alive, err := lv.IsAlive(); err != nil || !alive {
		return errors.New(e.Message)
	}
	return refusal(e)
}

func refusal(e lib.Error) error {
	return libvirt.Error{Code: uint32(e.Code), Message: e.Message}
}

// Watch subscribes to one kind of event. The returned deliver function does nothing, because libvirt's event loop calls
// changed.
func (l *nativeLink) Watch(id libvirt.DomainEventID, changed driver.EventHandler) (func(), error) {
	notify := func(d *lib.Domain, what driver.Change) {
		uuid, _ := d.GetUUIDString() // This call does not contact the daemon.
		changed(uuid, what)
	}
	return func() {}, l.do(func(lv *lib.Connect) error {
		var watch int
		var err error
		switch id {
		case libvirt.DomainEventIDLifecycle:
			watch, err = lv.DomainEventLifecycleRegister(nil, func(_ *lib.Connect, d *lib.Domain, e *lib.DomainEventLifecycle) {
				notify(d, driver.LifecycleChange(int32(e.Event), int32(e.Detail)))
			})
		case libvirt.DomainEventIDMetadataChange:
			watch, err = lv.DomainEventMetadataChangeRegister(nil, func(_ *lib.Connect, d *lib.Domain, _ *lib.DomainEventMetadataChange) { notify(d, driver.ChangeOther) })
		case libvirt.DomainEventIDDeviceAdded:
			watch, err = lv.DomainEventDeviceAddedRegister(nil, func(_ *lib.Connect, d *lib.Domain, _ *lib.DomainEventDeviceAdded) { notify(d, driver.ChangeDevices) })
		case libvirt.DomainEventIDDeviceRemoved:
			watch, err = lv.DomainEventDeviceRemovedRegister(nil, func(_ *lib.Connect, d *lib.Domain, _ *lib.DomainEventDeviceRemoved) { notify(d, driver.ChangeDevices) })
		default:
			panic(fmt.Sprintf("virt: driver native has no event %d: add it here", id))
		}
		if err == nil {
			l.mu.Lock()
			l.watches = append(l.watches, watch)
			l.mu.Unlock()
		}
		return err
	})
}
