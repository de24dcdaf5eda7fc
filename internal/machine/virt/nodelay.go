package virt

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"

	"ftagent/internal/machine/qmp"
)

// An older QEMU's NBD server uses Nagle's algorithm, so a reply waits a round trip for the acknowledgement of the one before. QEMU has no
// option against that. But a connection inherits TCP_NODELAY from its listener, and QEMU can be given a socket to listen on.

const (
	// noDelaySince is a version from which on QEMU sets TCP_NODELAY itself.
	noDelaySince = 8_001_000
	// listenerName is what QEMU calls the socket until its server takes it.
	listenerName = "ftagent-nbd"
)

// startNBDServer starts the server on a socket with TCP_NODELAY, or else as the command says.
func (m *Monitor) startNBDServer(ctx context.Context, start qmp.ServerStart) error {
	q := qmp.On(m)
	version, err := q.QueryVersion(ctx)
	if !qmp.Answered(err) {
		return err
	}
	if version < noDelaySince && withoutSELinux() && m.passListener(ctx, start.At) == nil {
		if err := m.send(ctx, start.Command, start.OnFile(listenerName), nil); !qmp.Refused(err) {
			return err
		}
		if err := qmp.IgnoreRefusal(q.CloseFD(ctx, listenerName)); err != nil {
			return err
		}
	}
	return m.send(ctx, start.Command, start.Args, nil)
}

// withoutSELinux is false where the socket would have the agent's label. A policy could let QEMU listen on it, and deny the connections.
func withoutSELinux() bool {
	_, err := os.Stat("/sys/fs/selinux/enforce")
	return errors.Is(err, fs.ErrNotExist)
}

// passListener gives QEMU the socket. It uses a connection of its own, because libvirt hangs up if it may not receive a file.
func (m *Monitor) passListener(ctx context.Context, at netip.AddrPort) error {
	command, err := writeQMP(qmp.GetFD(listenerName))
	if err != nil {
		return err
	}
	socket, err := boundSocket(at)
	if err != nil {
		return err
	}
	defer socket.Close() //nolint:errcheck // nothing was written
	k, err := m.c.open(ctx, forVisit)
	if err != nil {
		return err
	}
	defer k.fail(errEnded)
	const what = "QMP with a socket"
	answer, err := call(ctx, k, what, func(lv link) (string, error) { return lv.commandWithFile(m.dom, command, socket) })
	if err != nil {
		return err
	}
	return readQMP(what, answer, nil)
}

// boundSocket returns a socket with TCP_NODELAY that does not listen yet. If the agent ends before QEMU has used the socket, it takes no
// connections, and does not keep the next server from its port.
func boundSocket(at netip.AddrPort) (*os.File, error) {
	family, address := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: at.Addr().As16(), Port: int(at.Port())})
	if at.Addr().Is4() {
		family, address = unix.AF_INET, &unix.SockaddrInet4{Addr: at.Addr().As4(), Port: int(at.Port())}
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	err = errors.Join(
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
		unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1),
		unix.Bind(fd, address),
	)
	if err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), at.String()), nil
}
