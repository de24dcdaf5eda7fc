// Package virt is the client for this host's libvirt. It assembles the packages below it, which DESIGN.md lists, and adds the calls
// that change a guest: define, start, migrate, stop and write its metadata.
package virt

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path"
	"sync"
	"time"

	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/virt/capability"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/inventory"
	"ftagent/internal/machine/virt/jobs"
	"ftagent/internal/machine/virt/qemu"
	"ftagent/internal/machine/virt/storage"
	"ftagent/internal/machine/virtxml/editor"

	"github.com/rs/zerolog"
)

// Options configure a Client.
type Options struct {
	// Host is this host's name, for error messages.
	Host string
	// Driver is daemon.DriverRPC, which is the default, or daemon.DriverNative.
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

// Client is a client of this host's libvirt. Its methods are safe for use by several goroutines while Run runs.
//
// The embedded parts know nothing of Client, and each has its own state. A new method belongs to the lowest part that can implement it.
type Client struct {
	editor.Editor
	*hostfs.Files
	*storage.Store
	*jobs.Jobs
	*inventory.Cache
	*qemu.Processes
	*capability.Prober

	daemon *daemon.Daemon
	log    zerolog.Logger

	tryDefinitionMu sync.Mutex // tryDefinitionMu is held while TryDefinition has a temporary guest defined.
	backingFiles    sync.Map   // backingFiles holds a knownBacking for each image whose header was read, by path.
	trials          trials     // trials caches whether the secrets of encrypted disks are correct.
}

// New validates the options and returns a client. The client does not connect until Run is called.
func New(o Options) (*Client, error) {
	connection := daemon.Options{Driver: o.Driver, Socket: o.Socket, CallTimeout: o.CallTimeout, Log: o.Log, Dial: o.Dial, URI: o.uri}
	errs := []error{connection.Check()}
	for _, p := range o.SharedPaths {
		if !path.IsAbs(p) {
			errs = append(errs, fmt.Errorf("shared path %q: not absolute", p))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("virt options: %w", err)
	}
	d, err := daemon.New(connection)
	if err != nil {
		return nil, err
	}
	c := &Client{daemon: d, log: o.Log, trials: trials{byDisk: map[string]trial{}}}
	c.Files = hostfs.New(o.Host, d.CallTimeout())
	c.Store = storage.New(storage.Options{Daemon: d, Files: c.Files, SharedPaths: o.SharedPaths, VolumesSocket: o.VolumesSocket, Log: o.Log})
	c.Editor = c.Store.Editor()
	c.Jobs = jobs.New(d)
	c.Cache = inventory.New(inventory.Options{Daemon: d, Files: c.Files, Store: c.Store, Log: o.Log})
	c.Processes = qemu.New(qemu.Options{Daemon: d, Files: c.Files, Guests: c.Cache, Log: o.Log})
	c.Prober = capability.New(capability.Options{Daemon: d, Files: c.Files, Store: c.Store, Guests: c.Cache, QEMU: c.Processes})
	return c, nil
}

// Run keeps the connection open until ctx is cancelled, and then returns nil.
func (c *Client) Run(ctx context.Context) error { return c.daemon.Run(ctx, c.HandleEvent) }

// Ping checks that libvirt answers.
func (c *Client) Ping(ctx context.Context) error { return c.daemon.Ping(ctx) }

// Driver returns the name of the driver in use.
func (c *Client) Driver() string { return c.daemon.Driver() }

// IsNoGuest reports whether err is ErrNoGuest.
func (*Client) IsNoGuest(err error) bool { return errors.Is(err, daemon.ErrNoGuest) }
