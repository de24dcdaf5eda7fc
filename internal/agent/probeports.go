package agent

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/url"
	"os"
	"strconv"
	"sync"
	"time"

	"ftagent/internal/config"
	"ftagent/internal/wire"
)

const (
	// probePortOpen is how long a port waits for a connection.
	probePortOpen = 5 * time.Second
	// probePortsMax limits how many ports are open at the same time: QEMU needs them too.
	probePortsMax = 16
)

// probePorts opens ports from QEMU's ranges for a moment, so that another host can check whether QEMU's connections
// would get through.
type probePorts struct {
	memory, colo portRange
	opened       chan probePort
	free         chan struct{} // has an element for each port that may be opened
}

// portRange is a range of ports at an address.
type portRange struct {
	host        string // where others reach it; if it is an IP address, only that one is listened on
	first, last int
}

func (s portRange) bind() string {
	if net.ParseIP(s.host) != nil {
		return s.host
	}
	return "" // every address
}

type probePort struct {
	ln    net.Listener
	token string
}

// newProbePorts takes the ports to which QEMU migrates, and those of COLO pairs.
func newProbePorts(memory, colo portRange) *probePorts {
	d := &probePorts{memory: memory, colo: colo, opened: make(chan probePort, probePortsMax), free: make(chan struct{}, probePortsMax)}
	for range probePortsMax {
		d.free <- struct{}{}
	}
	return d
}

// memoryHost returns the host to which libvirt sends the memory of a guest: that of libvirt.migrate_uri, else the
// machine's host name, as the destination reports it.
func memoryHost(c *config.Config) string {
	if u, err := url.Parse(c.MigrateURI()); err == nil && u.Hostname() != "" {
		return u.Hostname()
	}
	if name, err := os.Hostname(); err == nil {
		return name
	}
	return string(c.Host.Name)
}

// open opens a port, and returns its address and the token that it will send.
func (d *probePorts) open(at portRange) *wire.ProbePort {
	if at.host == "" {
		return &wire.ProbePort{Error: "no secondary can be made there: set colo.address, because the API's address is a name"}
	}
	select {
	case <-d.free:
	default:
		return &wire.ProbePort{Error: "too many hosts ask at once: try again"}
	}
	for port := at.last; port >= at.first; port-- { // from the top, because QEMU starts at the bottom
		ln, err := net.Listen("tcp", net.JoinHostPort(at.bind(), strconv.Itoa(port)))
		if err != nil {
			continue
		}
		o := probePort{ln, rand.Text()}
		d.opened <- o // has room for every port
		return &wire.ProbePort{Address: net.JoinHostPort(at.host, strconv.Itoa(port)), Token: o.token}
	}
	d.free <- struct{}{}
	return &wire.ProbePort{Address: at.host, Error: fmt.Sprintf("none of the ports %d to %d can be opened there", at.first, at.last)}
}

// Run serves the ports until ctx ends, and then closes them.
func (d *probePorts) Run(ctx context.Context) error {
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

// serve sends the token to the first connection, and closes the port.
func (o probePort) serve(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, probePortOpen)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = o.ln.Close() }) // nobody connected
	defer stop()
	conn, err := o.ln.Accept()
	_ = o.ln.Close() // one connection is enough
	if err != nil {
		return
	}
	_ = conn.SetDeadline(time.Now().Add(visitTimeout))
	_, _ = conn.Write([]byte(o.token)) // if the other side has gone, it needs no answer
	_ = conn.Close()                   // nothing else to send
}
