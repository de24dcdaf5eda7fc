package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"syscall"
	"time"

	"ftagent/internal/base/tcp"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/machine/sockdiag"
)

// silentWithin limits how long to wait for a host's kernel to answer.
const silentWithin = 700 * time.Millisecond

// kernelSilent reports whether a connection to a host's API gets no answer. If only the agent is gone or hangs, the guests
// still run, and the kernel refuses or accepts the connection. An error means that nothing was found out.
func (a *Agent) kernelSilent(ctx context.Context, at ft.HostID) (bool, error) {
	addr, known := a.resolve(at)
	if !known {
		return false, fmt.Errorf("the address of %s is not known", at)
	}
	return getsNoAnswer(ctx, a.dialer(), addr)
}

// kernel implements protect.Kernel and prerelay.Kernel with this machine's.
type kernel struct {
	address string // on which secondaries listen
}

func (k kernel) KillConnections(address string, ports ...int) error {
	if address == "" {
		return sockdiag.KillLocal(sockdiag.ServerAddress(k.address, ports...), ports...)
	}
	return sockdiag.Kill(address, ports...)
}

func (kernel) Connections(address string, port int) ([]uint64, error) {
	return sockdiag.Connections(address, port)
}

func (kernel) Unanswered(address string, port int) (bool, error) {
	return sockdiag.Unanswered(address, port)
}

func (kernel) TrafficAt(port int) ([]sockdiag.Traffic, error) { return sockdiag.TrafficAt(port) }

func (kernel) TrafficOf(connection string) (sockdiag.Traffic, bool) {
	return sockdiag.TrafficOf(connection)
}

func (kernel) CanListen(ctx context.Context, address string, port int) bool {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(address, strconv.Itoa(port)))
	return err == nil && l.Close() == nil
}

func (kernel) Unreachable(ctx context.Context, address string, port int) bool {
	silent, _ := getsNoAnswer(ctx, nil, net.JoinHostPort(address, strconv.Itoa(port))) // false after an error
	return silent
}

// getsNoAnswer reports whether none of several attempts to connect is accepted or refused.
func getsNoAnswer(ctx context.Context, dial api.Dialer, addr string) (bool, error) {
	limited, cancel := context.WithTimeout(ctx, silentWithin)
	defer cancel()
	conn, err := tcp.Dial(limited, dial, addr)
	switch {
	case err == nil:
		_ = conn.Close() // only the connection itself was of interest
		return false, nil
	case errors.Is(err, syscall.ECONNREFUSED):
		return false, nil
	case ctx.Err() == nil && noAnswer(err):
		return true, nil
	}
	return false, err
}

// noAnswer reports whether a connection has failed on its way, and not on this host, such as for lack of descriptors.
func noAnswer(err error) bool {
	timeout, is := errors.AsType[net.Error](err)
	return is && timeout.Timeout() || errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}

// silent reports whether a host is unreachable: membership does not see it, and its kernel does not answer either.
func (a *Agent) silent(ctx context.Context, at ft.HostID) bool {
	m, known := a.Gossip.Member(at)
	if !known || m.State == ft.StateAlive || m.Left {
		return false
	}
	silent, _ := a.kernelSilent(ctx, at) // false after an error
	return silent
}
