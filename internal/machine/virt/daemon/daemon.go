// Package daemon keeps the connections to this host's libvirt, on which every call has a deadline.
//
// There are three kinds of connections, so that a hanging daemon can be told apart from one slow guest:
//
//   - The main connection lives as long as the daemon. It carries the calls that no
//     guest can delay: ping, list, state and metadata. If they get no answer, the
//     daemon hangs. A companion connection, the reader, fetches the XML of the
//     listed guests (see package inventory).
//   - A task connection serves one task that may have to wait for a guest's QEMU, a
//     job or a storage pool, such as reading statistics or writing metadata. If there
//     is no answer, only that task fails. Later tasks reuse the connection.
//   - Each migration has its own connection, without a timeout. It survives a daemon
//     that is frozen for a while, but not one that exits.
//
// Events arrive on further connections that carry no other calls. If a client with subscriptions disconnects while one of its calls
// is being answered, two threads of libvirtd may both free the subscriptions, and libvirtd crashes.
package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
	"github.com/rs/zerolog"
)

const (
	defaultCallTimeout = 5 * time.Second
	pingInterval       = 5 * time.Second
	backoffMin         = 200 * time.Millisecond
	backoffMax         = 5 * time.Second // A restarted daemon is noticed within this time.
)

// Options configure a Daemon.
type Options struct {
	// Driver is DriverRPC or DriverNative. The default is DriverRPC.
	Driver string
	// Socket is the path of the daemon's socket. If it is empty, each connection attempt tries the default sockets of virtqemud
	// and libvirtd.
	Socket string
	// CallTimeout is how long a call may take before libvirt is considered to hang. The default is 5 seconds.
	CallTimeout time.Duration
	Log         zerolog.Logger
	// Dial lets tests supply the connections. If it is nil, the unix socket is used.
	Dial func(context.Context) (net.Conn, error)
	// URI lets tests replace qemu:///system.
	URI string
}

// Check returns all mistakes in the options.
func (o Options) Check() error {
	var errs []error
	if err := CheckDriver(o.Driver); err != nil {
		errs = append(errs, fmt.Errorf("driver: %w", err))
	}
	if o.CallTimeout < 0 {
		errs = append(errs, fmt.Errorf("call timeout: %v is negative", o.CallTimeout))
	}
	return errors.Join(errs...)
}

// Daemon holds the connections to this host's libvirt daemon. Its methods are safe for use by several goroutines while Run runs.
type Daemon struct {
	o      Options
	driver driver.Driver

	mu           sync.Mutex
	main         *Conn         // main is nil while there is no connection.
	connErr      error         // connErr says why main is nil. Both are nil during the first attempt.
	idle         []*Conn       // idle holds task connections for reuse. They are closed when main changes.
	firstAttempt chan struct{} // firstAttempt is closed when the first connection attempt has a result.
}

// New validates the options and returns a Daemon, which does not connect until Run is called.
func New(o Options) (*Daemon, error) {
	if err := o.Check(); err != nil {
		return nil, err
	}
	o.CallTimeout = cmp.Or(o.CallTimeout, defaultCallTimeout)
	o.Driver = cmp.Or(o.Driver, DriverRPC)
	o.URI = cmp.Or(o.URI, string(libvirt.QEMUSystem))
	d := &Daemon{o: o, firstAttempt: make(chan struct{})}
	var err error
	d.driver, err = makers[o.Driver](driver.Options{URI: o.URI, CallTimeout: o.CallTimeout, Dial: d.dial, MainSocket: d.mainSocket, Log: o.Log})
	return d, err
}

// CallTimeout returns the default time limit of a call.
func (d *Daemon) CallTimeout() time.Duration { return d.o.CallTimeout }
