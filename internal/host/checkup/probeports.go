package checkup

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"strconv"
	"sync"
	"time"

	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

const (
	// probePortTimeout is how long a port waits for a connection.
	probePortTimeout = 5 * time.Second
	// probePortsMax limits how many ports are open at the same time, because QEMU needs them too.
	probePortsMax = 32
)

// Ports briefly opens ports in the ranges that QEMU uses, so that another host can check whether QEMU's connections would get
// through the firewall.
type Ports struct {
	memory, secondary PortRange
	opened            chan probePort // the ports that are waiting for Run to serve them
	free              chan struct{}  // a semaphore with one element for each port that may still be opened
}

// PortRange is a range of ports at an address.
type PortRange struct {
	Host        string // the name or address that others connect to; an IP address is also the bind address
	First, Last int
}

// bind returns the address to listen on.
func (s PortRange) bind() string {
	if net.ParseIP(s.Host) != nil {
		return s.Host
	}
	return "" // Listen on all addresses.
}

// probePort is an open port, with the random token that it sends to identify this host.
type probePort struct {
	listener net.Listener
	token    string
}

// NewPorts returns a Ports for two ranges: the ports to which QEMU migrates memory, and the ports of secondaries.
func NewPorts(memory, secondary PortRange) *Ports {
	d := &Ports{memory: memory, secondary: secondary, opened: make(chan probePort, probePortsMax), free: make(chan struct{}, probePortsMax)}
	for range probePortsMax {
		d.free <- struct{}{}
	}
	return d
}

// MemoryHost returns the name to which libvirt sends a guest's memory in a migration to this host. That is the host in
// libvirt.migrate_uri if it is set, and otherwise the machine's host name.
func MemoryHost(c *config.Config) string {
	if u, err := url.Parse(c.MigrateURI()); err == nil && u.Hostname() != "" {
		return u.Hostname()
	}
	if name, err := os.Hostname(); err == nil {
		return name
	}
	return string(c.Host.Name)
}

// open opens a port in a range, and returns its address and the token that it will send. A failure is returned in the Error
// field.
func (d *Ports) open(ports PortRange) *wire.ProbePort {
	if ports.Host == "" {
		return &wire.ProbePort{Error: "no replica can be created there. Set replication.address, because the API address is a host name and not an IP address"}
	}
	select {
	case <-d.free:
	default:
		return &wire.ProbePort{Error: "too many hosts are probing at once; try again"}
	}
	for port := ports.Last; port >= ports.First; port-- { // Search from the top of the range, because QEMU starts at the bottom.
		ln, err := net.Listen("tcp", net.JoinHostPort(ports.bind(), strconv.Itoa(port)))
		if err != nil {
			continue
		}
		o := probePort{ln, rand.Text()}
		d.opened <- o // This never blocks, because the channel's capacity is probePortsMax.
		return &wire.ProbePort{Address: net.JoinHostPort(ports.Host, strconv.Itoa(port)), Token: o.token}
	}
	d.free <- struct{}{}
	return &wire.ProbePort{Address: ports.Host, Error: fmt.Sprintf("none of the ports %d to %d can be opened there", ports.First, ports.Last)}
}

// openSecondary opens one port among the first ft.PreferredPorts of the secondaries' range, and one in the rest of the range.
// further is nil if the second port cannot be opened.
func (d *Ports) openSecondary() (preferred, further *wire.ProbePort) {
	first, rest := d.secondary, d.secondary
	rest.First += ft.PreferredPorts
	first.Last = min(first.Last, rest.First-1)
	preferred = d.open(first)
	further = d.open(rest)
	if further.Error != "" {
		return preferred, nil
	}
	return preferred, further
}

// Run serves the opened ports until ctx is cancelled, and then closes them.
func (d *Ports) Run(ctx context.Context) error {
	var all sync.WaitGroup
	defer all.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case o := <-d.opened:
			all.Go(func() {
				o.serve(ctx)
				d.free <- struct{}{}
			})
		}
	}
}

// serve accepts one connection, closes the port, and sends the token. It closes the connection once the data of the MTU test
// have arrived (see dropsLarge).
func (o probePort) serve(ctx context.Context) {
	acceptCtx, cancel := context.WithTimeout(ctx, probePortTimeout)
	defer cancel()
	stop := context.AfterFunc(acceptCtx, func() { _ = o.listener.Close() }) // Stop waiting if no one connects.
	defer stop()
	conn, err := o.listener.Accept()
	_ = o.listener.Close() // One connection is enough.
	if err != nil {
		return
	}
	// Errors need no handling here, because the probing host notices and reports them.
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // Close early if the agent exits.
	_ = conn.SetDeadline(time.Now().Add(2 * probeTimeout))      // The probing host must time out first.
	_, _ = conn.Write([]byte(o.token))
	_, _ = io.CopyN(io.Discard, conn, largeBytes) // The other side may send less.
	_ = conn.Close()
}
