// Package virt is the client for this host's libvirt daemon, and the only package that talks to libvirt. It lists, defines, starts and
// migrates guests, reads and writes their XML and ftagent's metadata in it, and accesses image files through storage pools.
//
// The client uses three kinds of connections, so that a hanging daemon can be told apart from one slow guest:
//
//   - The main connection lives as long as the daemon. It carries the calls that no
//     guest can delay: ping, list, state and metadata. If they get no answer, the
//     daemon hangs. A companion connection, the reader, fetches the XML of the
//     listed guests (see document.go).
//   - A task connection serves one task that may have to wait for a guest's QEMU, a
//     job or a storage pool, such as reading statistics or writing metadata. If there
//     is no answer, only that task fails. Later tasks reuse the connection.
//   - Each migration has its own connection, without a timeout. It survives a daemon
//     that is frozen for a while, but not one that exits.
//
// Events arrive on further connections that carry no other calls. If a client with subscriptions disconnects while one of its calls
// is being answered, two threads of libvirtd may both free the subscriptions, and libvirtd crashes.
package virt

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path"
	"sync"
	"syscall"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/rs/zerolog"

	"ftagent/internal/machine/lvm"
)

// Options configure a Client.
type Options struct {
	// Host is this host's name, for error messages.
	Host string
	// Driver is DriverRPC or DriverNative. The default is DriverRPC.
	Driver string
	// Socket is the path of the daemon's socket. If it is empty, each connection attempt tries the default sockets of virtqemud
	// and libvirtd.
	Socket string
	// CallTimeout is how long a call may take before libvirt is considered to hang. The default is 5 seconds.
	CallTimeout time.Duration
	// SharedPaths are directories that several hosts share, such as an NFS mount. Disks and pools below them count as
	// shared.
	SharedPaths []string
	// VolumesSocket is the socket of the LVM helper service (lvm.Socket). If it is empty, thin volumes are not supported.
	VolumesSocket string
	Log           zerolog.Logger
	// Dial lets tests supply the connections. If it is nil, the unix socket is used.
	Dial func(context.Context) (net.Conn, error)
	uri  string // Tests set uri to replace qemu:///system.
}

const (
	defaultCallTimeout = 5 * time.Second
	pingInterval       = 5 * time.Second
	backoffMin         = 200 * time.Millisecond
	backoffMax         = 5 * time.Second // A restarted daemon is noticed within this time.
)

// errClosed is the error of a connection that the client has closed itself.
var errClosed = notConnected("the libvirt client has closed the connection")

// Client is a client of this host's libvirt. Its methods are safe for use by several goroutines while Run runs.
type Client struct {
	tryDefinitionMu sync.Mutex // tryDefinitionMu is held while TryDefinition has a temporary guest defined.

	o       Options
	driver  driver
	changes chan struct{}

	mu          sync.Mutex
	listener    func(edited string) // listener is set by OnEvent.
	changeCount uint64              // changeCount counts the recorded changes.
	// lastChangeOf holds the value of changeCount at each guest's last change, by UUID. The empty key stands for all guests.
	lastChangeOf map[string]uint64
	main         *conn         // main is nil while the client is not connected.
	connErr      error         // connErr says why main is nil. Both are nil during the first attempt.
	idle         []*conn       // idle holds task connections for reuse. They are closed when main changes.
	firstAttempt chan struct{} // firstAttempt is closed when the first connection attempt has a result.
	// outgoing counts the running migrations that this client has started, by UUID.
	outgoing      map[string]int
	cache         map[string]*cachedGuest // cache holds the parsed guests by UUID.
	xmlFetchers   map[string]*xmlFetcher  // xmlFetchers fetch each guest's XML, by UUID.
	monitorIdleAt map[string]time.Time    // monitorIdleAt is when each guest's QEMU monitor was last seen idle, by UUID.
	deletedAt     map[string]time.Time    // deletedAt is when another libvirt client undefined a guest, by UUID.
	exits         map[string]observedExit // exits holds the exits that libvirt's events have announced, by UUID.
	autostart     map[libvirt.UUID]bool   // autostart holds the guests with autostart, as of the last Inventory.
	transient     map[libvirt.UUID]bool   // transient holds the guests without a persistent definition.
	pools         storageInfo             // pools is the last known state of the storage pools.
	poolsReadAt   time.Time
	thin          lvm.Volumes // thin is the last known list of thin LVM volumes.
	thinReadAt    time.Time

	wipes         wipeState
	groupListings sync.Map // groupListings holds a semaphore for each directory below /dev. See withStableListing.

	fileSystems           map[string]string // fileSystems holds the last known file system ID of each pool directory.
	statLocal, statShared chan struct{}     // Each of these semaphores admits one stat call at a time. See syscallWithTimeout.
	statfs                func(string, *syscall.Statfs_t) error
	mountTable            string   // mountTable is the path of the kernel's list of mounts.
	clusterDirs           sync.Map // clusterDirs says for each directory whether it was last seen on a cluster file system.

	bridges sync.Map // bridges holds a knownBridge for each libvirt network, by name.

	backingFiles sync.Map      // backingFiles holds a knownBacking for each image whose header was read, by path.
	mediumSums   sync.Map      // mediumSums holds a knownSum for each CD-ROM image or other medium, by path.
	capacities   sync.Map      // capacities holds the last result of capacityOf for each image, by path.
	dirAccess    chan struct{} // dirAccess is a semaphore that admits one call of inDir at a time.

	lookUps sync.Map           // lookUps holds the unfinished lookUp of each medium, by path.
	refresh func(string) error // refresh is refreshAttributes, except in tests.

	// undefining holds the UUIDs whose next "undefined" event is caused by this client, and not by a user.
	undefining sync.Map

	// emulators caches what this host's QEMU binaries support.
	emulators emulators
	cpu       knownFeatures // cpu is guarded by mu.
	// trials caches whether the secrets of encrypted disks are correct. See secrettrial.go.
	trials trials
}

// New validates the options and returns a client. The client does not connect until Run is called.
func New(o Options) (*Client, error) {
	var errs []error
	if o.CallTimeout == 0 {
		o.CallTimeout = defaultCallTimeout
	}
	if o.Driver == "" {
		o.Driver = DriverRPC
	}
	if o.uri == "" {
		o.uri = string(libvirt.QEMUSystem)
	}
	if err := CheckDriver(o.Driver); err != nil {
		errs = append(errs, fmt.Errorf("driver: %w", err))
	}
	if o.CallTimeout < 0 {
		errs = append(errs, fmt.Errorf("call timeout: %v is negative", o.CallTimeout))
	}
	for _, p := range o.SharedPaths {
		if !path.IsAbs(p) {
			errs = append(errs, fmt.Errorf("shared path %q: not absolute", p))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("virt options: %w", err)
	}
	c := &Client{
		o:             o,
		changes:       make(chan struct{}, 1),
		firstAttempt:  make(chan struct{}),
		lastChangeOf:  map[string]uint64{},
		outgoing:      map[string]int{},
		cache:         map[string]*cachedGuest{},
		xmlFetchers:   map[string]*xmlFetcher{},
		deletedAt:     map[string]time.Time{},
		exits:         map[string]observedExit{},
		monitorIdleAt: map[string]time.Time{},
		pools:         storageInfo{paths: o.SharedPaths},

		fileSystems: map[string]string{},
		statfs:      syscall.Statfs,
		refresh:     refreshAttributes,
		mountTable:  "/proc/self/mounts",
		statLocal:   make(chan struct{}, 1),
		trials:      trials{byDisk: map[string]trial{}},
		dirAccess:   make(chan struct{}, 1),
		statShared:  make(chan struct{}, 1),
	}
	var err error
	c.driver, err = makers[o.Driver](c)
	return c, err
}

// Changes returns a channel that signals when a guest's state, metadata or devices, or the connection itself, may have changed.
// Several changes are merged into one signal. The channel is meant for one reader, and is never closed.
func (c *Client) Changes() <-chan struct{} { return c.changes }

// OnEvent registers a listener that is called for each change. edited is the UUID of a guest that was defined, or that gained
// or lost a device, and is empty for other changes. The listener must not block. The caller must also poll, because libvirt 9.0
// has no event for virsh attach-disk --config.
func (c *Client) OnEvent(listener func(edited string)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listener = listener
}

// handleEvent records a change, and notifies the listener and the Changes channel. An empty UUID stands for all guests.
func (c *Client) handleEvent(uuid string, what change) {
	c.recordExit(uuid, what)
	c.recordChange(uuid)
	c.recordDeletion(uuid, what)
	c.mu.Lock()
	listener := c.listener
	c.mu.Unlock()
	if !what.edits() {
		uuid = ""
	}
	if listener != nil {
		listener(uuid)
	}
	select {
	case c.changes <- struct{}{}:
	default: // A signal is already pending.
	}
}

// Run keeps the connection open until ctx is cancelled, and then returns nil. If the daemon is absent, restarting or frozen,
// Run logs the problem once and retries.
func (c *Client) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	serving, stop := context.WithCancel(context.WithoutCancel(ctx)) // The driver must outlive the last session.
	defer stop()
	wg.Go(func() { c.driver.run(serving) })
	retryDelay := backoffMin
	for {
		startedAt := time.Now()
		err := c.session(ctx)
		if ctx.Err() != nil {
			c.setMain(nil, errClosed)
			return nil // The session ended because ctx was cancelled.
		}
		if c.setMain(nil, err) {
			c.o.Log.Warn().Err(err).Msg("libvirt is not reachable")
		}
		if time.Since(startedAt) > backoffMax {
			retryDelay = backoffMin // The connection had worked for a while.
		}
		select {
		case <-ctx.Done():
		case <-time.After(retryDelay):
		}
		retryDelay = min(2*retryDelay, backoffMax)
	}
}

// session opens the main connection with its reader and its event connection, and pings the daemon until one of them fails or
// ctx is cancelled.
func (c *Client) session(ctx context.Context) error {
	mainConn, err := c.open(ctx, forMain)
	if err != nil {
		return err
	}
	defer mainConn.closeWith(errClosed)
	events, err := c.open(ctx, forMain)
	if err != nil {
		return err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer events.closeWith(errClosed) // This must run before wg.Wait, because it ends the event streams.
	if err := c.subscribe(ctx, events, &wg); err != nil {
		return err
	}
	reader, err := c.open(ctx, forMain)
	if err != nil {
		return err
	}
	defer reader.closeWith(errClosed)
	mainConn.reader = reader
	c.setMain(mainConn, nil)
	c.o.Log.Info().Str("socket", mainConn.socket).Msg("connected to libvirt")
	tick := time.NewTicker(pingInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-mainConn.dead:
			return mainConn.cause
		case <-reader.dead:
			return reader.cause
		case <-events.dead:
			return events.cause
		case <-tick.C:
			if err := checkAlive(ctx, mainConn); err != nil {
				return err
			}
		}
	}
}

// checkAlive pings the daemon, and returns an error if the connection has become useless. A refusal normally proves that the daemon
// is alive. The exception is virtproxyd, which keeps a connection open after it has lost virtqemud, and then refuses every call.
func checkAlive(ctx context.Context, k *conn) error {
	err := ping(ctx, k)
	refusal, isRefused := errors.AsType[*Error](err)
	if !isRefused {
		return err
	}
	if mayBeLostDaemon(libvirt.ErrorNumber(refusal.Code)) {
		return notConnected("connection to libvirt on %s: %s", k.socket, refusal.Message)
	}
	return nil
}

// eventIDs are the events that may change what we report about a guest. The event for a completed job is missing,
// because the rpc driver cannot decode it.
var eventIDs = []libvirt.DomainEventID{
	libvirt.DomainEventIDLifecycle,
	libvirt.DomainEventIDMetadataChange,
	libvirt.DomainEventIDDeviceAdded,
	libvirt.DomainEventIDDeviceRemoved,
}

// subscribe subscribes to the events of all guests (virConnectDomainEventRegisterAny). Each event becomes a change.
func (c *Client) subscribe(ctx context.Context, k *conn, wg *sync.WaitGroup) error {
	for _, id := range eventIDs {
		deliver, err := call(ctx, k, "subscribe to events", func(lv link) (func(), error) {
			return lv.watch(id, c.handleEvent)
		})
		if err != nil {
			return err
		}
		wg.Go(deliver)
	}
	return nil
}

// setMain stores the main connection, or the reason why there is none, and closes the idle task connections. It reports whether
// the state differs from the previous one.
func (c *Client) setMain(k *conn, err error) bool {
	c.mu.Lock()
	changed := k != nil || c.connErr == nil || c.connErr.Error() != err.Error()
	idle := c.idle
	c.main = k
	c.connErr = err
	c.idle = nil
	select {
	case <-c.firstAttempt:
	default:
		close(c.firstAttempt)
	}
	c.mu.Unlock()
	for _, k := range idle {
		k.closeWith(errClosed)
	}
	if changed {
		c.handleEvent("", changeOther)
	}
	return changed
}

// mainConn returns the main connection, or the reason why there is none. It waits only while the first connection attempt is still
// running.
func (c *Client) mainConn(ctx context.Context) (*conn, error) {
	select {
	case <-c.firstAttempt:
	case <-ctx.Done():
		return nil, fmt.Errorf("libvirt connect: %w", context.Cause(ctx))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.main == nil {
		return nil, c.connErr
	}
	if c.main.isClosed() {
		return nil, c.main.cause
	}
	return c.main, nil
}

// Ping checks that libvirt answers (virConnectGetLibVersion).
func (c *Client) Ping(ctx context.Context) error {
	k, err := c.mainConn(ctx)
	if err != nil {
		return err
	}
	return ping(ctx, k)
}

func ping(ctx context.Context, k *conn) error {
	_, err := call(ctx, k, "ping", func(lv link) (uint64, error) { return lv.ConnectGetLibVersion() })
	return err
}
