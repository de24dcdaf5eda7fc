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

// This file tests whether another host is unreachable ("silent"), by trying to connect to it. It also gives the protection
// drivers access to the TCP connections in this machine's kernel.

// connectProbeTimeout is how long to wait for another host's kernel to accept or refuse a connection.
const connectProbeTimeout = 700 * time.Millisecond

// kernelSilent reports whether a connection attempt to a host's API port gets no response at all. This distinguishes an
// unreachable host from one whose agent has crashed or hangs. In the latter case the guests still run, and the kernel refuses
// or accepts the connection. An error means that the test was inconclusive.
func (a *Agent) kernelSilent(ctx context.Context, at ft.HostID) (bool, error) {
	addr, known := a.resolve(at)
	if !known {
		return false, fmt.Errorf("the address of %s is not known", at)
	}
	return getsNoAnswer(ctx, a.dialer(), addr)
}

// kernel implements protect.Kernel with this machine's Linux kernel.
type kernel struct {
	address string // the address on which secondaries listen
}

func (k kernel) KillConnections(address string, ports ...int) error {
	if address == "" {
		return sockdiag.KillLocal(sockdiag.ServerAddress(k.address, ports...), ports...)
	}
	return sockdiag.Kill(address, ports...)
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

// getsNoAnswer reports whether repeated attempts to connect to addr are neither accepted nor refused within connectProbeTimeout.
func getsNoAnswer(ctx context.Context, dial api.Dialer, addr string) (bool, error) {
	probeCtx, cancel := context.WithTimeout(ctx, connectProbeTimeout)
	defer cancel()
	conn, err := tcp.Dial(probeCtx, dial, addr)
	switch {
	case err == nil:
		_ = conn.Close() // only establishing the connection mattered
		return false, nil
	case errors.Is(err, syscall.ECONNREFUSED):
		return false, nil
	case ctx.Err() == nil && isNetworkFailure(err):
		return true, nil
	}
	return false, err
}

// isNetworkFailure reports whether a connection failed in the network, as opposed to locally, for example because this process
// ran out of file descriptors.
func isNetworkFailure(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	timedOut := ok && netErr.Timeout()
	return timedOut || errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}

// isUnreachable reports whether a host is unreachable, which means that gossip has lost it and its kernel does not respond
// either. It returns false for a host that is unknown or has left gossip in an orderly way.
func (a *Agent) isUnreachable(ctx context.Context, at ft.HostID) bool {
	m, known := a.Gossip.Member(at)
	if !known || m.State == ft.StateAlive || m.Left {
		return false
	}
	silent, _ := a.kernelSilent(ctx, at) // false after an error
	return silent
}
