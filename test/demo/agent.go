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
	"ftagent/internal/base/statefile"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/sim/virtsim"
)

// poweredAgent is the agent of a simulated host. It runs only while the host has power.
type poweredAgent struct {
	cluster  *simCluster
	host     *virtsim.Host
	address  string // the host's address in the simulated network
	config   *config.Config
	root     fs.FS
	off      bool // guarded by cluster.powerMu
	switched chan powerChange
	// listenLocal replaces the agent's Unix socket. It is nil except in tests that run in virtual time.
	listenLocal func() (net.Listener, error)
}

// powerChange tells Run that the host's power was switched off or on. Run closes done once it has stopped or created the agent.
type powerChange struct{ done chan struct{} }

// Run runs a new agent for each boot of the host, until ctx is cancelled or an agent fails.
func (p *poweredAgent) Run(ctx context.Context) error {
	on := powerChange{done: make(chan struct{})}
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

// notifyPowerChange tells Run that the host's power has changed, and waits until Run has reacted.
func (p *poweredAgent) notifyPowerChange(ctx context.Context) error {
	s := powerChange{done: make(chan struct{})}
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

// runOnce runs one agent until the power is switched off. The host is cut off from the network by then, so other hosts do not
// see the agent's orderly shutdown.
func (p *poweredAgent) runOnce(ctx context.Context, boot uint64, on powerChange) (off powerChange, err error) {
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
	r, c := p.cluster, p.config
	gossip, err := r.net.Listen(c.Gossip.Bind)
	if err != nil {
		return nil, err
	}
	return agent.New(agent.Options{
		Config: c, Hypervisor: hostWithFiles{p.host}, Keys: [][]byte{r.key}, Version: "demo", Epoch: boot, BootID: fmt.Sprint("boot-", boot), Root: p.root,
		Log: zerolog.New(r.log).With().Timestamp().Str("host", string(c.Host.Name)).Logger(),
		Net: &agent.Network{
			Gossip:        gossip,
			Listen:        func() (net.Listener, error) { return r.net.Listen(c.API.Bind) },
			ListenLocal:   p.listenLocal,
			Dial:          func(ctx context.Context, _, to string) (net.Conn, error) { return gossip.Dial(ctx, to) },
			ListenMetrics: func() (net.Listener, error) { return net.Listen("tcp", c.Metrics.Bind) },
			ListenPage:    func() (net.Listener, error) { return duplicate(r.page) },
		},
	})
}

// hostWithFiles is a simulated host that has a runtime directory and timestamps of images. Its agent needs both to keep shutdown
// records, without which every start of a guest would create its replica anew.
type hostWithFiles struct{ *virtsim.Host }

// RunFiles returns an empty runtime directory, because each agent belongs to a new boot.
func (hostWithFiles) RunFiles() statefile.Store { return new(statefile.Memory) }

// Stat returns the timestamps of an image.
func (h hostWithFiles) Stat(ctx context.Context, file string) (ft.FileStat, error) {
	return h.KVM().Stat(ctx, file)
}

// duplicate returns a second listener on the same socket. It avoids ln.File, which would briefly put the socket into blocking
// mode. An Accept that started at that moment could not be interrupted.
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
