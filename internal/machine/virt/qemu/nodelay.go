package qemu

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"os"

	"ftagent/internal/machine/qmp"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"

	"golang.org/x/sys/unix"
)

// The NBD server of an older QEMU uses Nagle's algorithm, so each reply waits one round trip for the acknowledgement of the
// previous one. QEMU has no option to turn this off. However, a connection inherits TCP_NODELAY from its listening socket, and
// the agent can pass such a socket to QEMU.

const (
	// firstQEMUWithNoDelay is a QEMU version that is known to set TCP_NODELAY itself, as do all later ones.
	firstQEMUWithNoDelay = 8_001_000
	// listenerName is the name of the passed socket in QEMU, until the NBD server takes it over.
	listenerName = "ftagent-nbd"
)

// startNBDServer starts QEMU's NBD server. For an older QEMU it first tries a socket with TCP_NODELAY, and falls back to the
// original command.
func (m *Monitor) startNBDServer(ctx context.Context, start qmp.ServerStart) error {
	q := qmp.On(m)
	version, err := q.QueryVersion(ctx)
	if !qmp.Answered(err) {
		return err
	}
	if version < firstQEMUWithNoDelay && withoutSELinux() && m.passListener(ctx, start.At) == nil {
		if err := m.send(ctx, start.Command, start.OnFile(listenerName), nil); !qmp.Refused(err) {
			return err
		}
		if err := qmp.IgnoreRefusal(q.CloseFD(ctx, listenerName)); err != nil {
			return err
		}
	}
	return m.send(ctx, start.Command, start.Args, nil)
}

// withoutSELinux reports whether SELinux is absent. Under SELinux, a passed socket would have the agent's label, and a policy
// could let QEMU listen on it but deny the connections.
func withoutSELinux() bool {
	_, err := os.Stat("/sys/fs/selinux/enforce")
	return errors.Is(err, fs.ErrNotExist)
}

// passListener passes a bound socket to QEMU. It uses a separate connection, because libvirt disconnects if it is not allowed
// to receive a file descriptor.
func (m *Monitor) passListener(ctx context.Context, at netip.AddrPort) error {
	command, err := encodeQMP(qmp.GetFD(listenerName))
	if err != nil {
		return err
	}
	socket, err := boundSocket(at)
	if err != nil {
		return err
	}
	defer socket.Close() //nolint:errcheck // nothing was written
	k, err := m.processes.daemon.Open(ctx, driver.ForTask)
	if err != nil {
		return err
	}
	defer k.Close()
	const what = "QMP with a socket"
	answer, err := daemon.Call(ctx, k, what, func(lv driver.Link) (string, error) { return lv.CommandWithFile(m.dom, command, socket) })
	if err != nil {
		return err
	}
	return decodeQMP(what, answer, nil)
}

// boundSocket returns a bound socket with TCP_NODELAY that does not listen yet. If the agent exits before QEMU has used the
// socket, it accepts no connections and does not block the port for the next server.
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
