package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"

	"github.com/rs/zerolog"
	"golang.org/x/sys/unix"

	"ftagent/internal/agent"
	"ftagent/internal/config"
	"ftagent/internal/sim/virtsim"
)

// poweredAgent is the agent of a simulated host, which runs while that host has power.
type poweredAgent struct {
	room     *room
	host     *virtsim.Host
	address  string // in the room's network
	config   *config.Config
	root     fs.FS
	off      bool // guarded by room.switching
	switched chan switching
}

// switching tells Run that the power has gone or come. Run closes done when it has followed.
type switching struct{ done chan struct{} }

// Run runs one agent for each boot of the host, until ctx ends or an agent fails.
func (p *poweredAgent) Run(ctx context.Context) error {
	on := switching{done: make(chan struct{})}
	for boot := uint64(1); ; boot++ {
		off, err := p.runOnce(ctx, boot, on)
		if err != nil || ctx.Err() != nil {
			return err
		}
		close(off.done)
		select {
		case <-ctx.Done():
			return nil
		case on = <-p.switched:
		}
	}
}

// follow tells Run of a change of the power, and waits for it.
func (p *poweredAgent) follow(ctx context.Context) error {
	s := switching{done: make(chan struct{})}
	select {
	case p.switched <- s:
	case <-ctx.Done():
	}
	select {
	case <-s.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// runOnce runs an agent until the power goes. Its host is cut off by then, so nobody hears how it ends.
func (p *poweredAgent) runOnce(ctx context.Context, boot uint64, on switching) (off switching, err error) {
	a, err := p.build(boot)
	if err != nil {
		return off, err
	}
	close(on.done)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	select {
	case err = <-ended:
		return off, err
	case off = <-p.switched:
		cancel()
		return off, <-ended
	}
}

func (p *poweredAgent) build(boot uint64) (*agent.Agent, error) {
	r, c := p.room, p.config
	gossip, err := r.net.Listen(c.Gossip.Bind)
	if err != nil {
		return nil, err
	}
	return agent.New(agent.Options{
		Config: c, Hypervisor: p.host, Keys: [][]byte{r.key}, Version: "demo", Epoch: boot, BootID: fmt.Sprint("boot-", boot), Root: p.root,
		Log: zerolog.New(r.log).With().Timestamp().Str("host", string(c.Host.Name)).Logger(),
		Net: &agent.Network{
			Gossip:        gossip,
			Listen:        func() (net.Listener, error) { return r.net.Listen(c.API.Bind) },
			Dial:          func(ctx context.Context, _, to string) (net.Conn, error) { return gossip.Dial(ctx, to) },
			ListenMetrics: func() (net.Listener, error) { return net.Listen("tcp", c.Metrics.Bind) },
			ListenPage:    func() (net.Listener, error) { return duplicate(r.page) },
		},
	})
}

// duplicate returns another listener on the same socket. ln.File would make that block for a moment, and an accept of that moment could
// not be ended.
func duplicate(ln *net.TCPListener) (net.Listener, error) {
	raw, err := ln.SyscallConn()
	if err != nil {
		return nil, err
	}
	var second int
	if failed := raw.Control(func(fd uintptr) { second, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) }); failed != nil || err != nil {
		return nil, errors.Join(failed, err)
	}
	f := os.NewFile(uintptr(second), ln.Addr().String())
	same, err := net.FileListener(f)
	return same, errors.Join(err, f.Close())
}
