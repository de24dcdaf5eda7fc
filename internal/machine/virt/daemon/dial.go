package daemon

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"path"
	"strings"
	"syscall"

	"ftagent/internal/machine/virt/driver"
)

// sockets are the default sockets of the daemons. The modular virtqemud comes first, because a host with both runs its
// guests there.
var sockets = []string{"/run/libvirt/virtqemud-sock", "/run/libvirt/libvirt-sock"}

// dial connects to the configured socket, or to the first default socket on which a daemon listens. It also returns the
// socket's path.
func (d *Daemon) dial(ctx context.Context) (net.Conn, string, error) {
	if d.o.Dial != nil {
		nc, err := d.o.Dial(ctx)
		if err != nil {
			return nil, d.o.Socket, d.dialError(d.o.Socket, err)
		}
		return nc, d.o.Socket, nil
	}
	if dir, name := path.Split(d.o.Socket); name == "libvirt-sock" {
		// With modular daemons, this socket belongs to virtproxyd, which hides the restarts of virtqemud from its clients.
		direct := dir + "virtqemud-sock"
		if nc, err := dialUnix(ctx, direct); err == nil {
			return nc, direct, nil
		}
	}
	if d.o.Socket != "" {
		nc, err := dialUnix(ctx, d.o.Socket)
		if err != nil {
			return nil, d.o.Socket, d.dialError(d.o.Socket, err)
		}
		return nc, d.o.Socket, nil
	}
	var refused string
	for _, s := range sockets {
		nc, err := dialUnix(ctx, s)
		switch {
		case err == nil:
			return nc, s, nil
		case errors.Is(err, syscall.ECONNREFUSED):
			refused = s
		case !errors.Is(err, fs.ErrNotExist):
			return nil, s, d.dialError(s, err)
		}
	}
	if refused != "" {
		return nil, refused, d.dialError(refused, syscall.ECONNREFUSED)
	}
	return nil, "", noSocket(strings.Join(sockets, " or "), "start libvirtd or virtqemud, or configure its socket")
}

func dialUnix(ctx context.Context, socket string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "unix", socket)
}

func (d *Daemon) dialError(socket string, err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return noSocket(socket, "start libvirtd or virtqemud")
	case errors.Is(err, syscall.ECONNREFUSED):
		return driver.Errorf(driver.ErrNotConnected, "libvirt is not running: nothing is listening on %s (start libvirtd or virtqemud)", socket)
	case errors.Is(err, fs.ErrPermission):
		return driver.Errorf(driver.ErrNotConnected, "libvirt on %s: permission denied (run as root, or in the group libvirt)", socket)
	case errors.Is(err, syscall.EAGAIN), errors.Is(err, context.DeadlineExceeded):
		// The daemon accepts no connections, and its backlog is full of our earlier attempts.
		return noAnswer(socket, d.o.CallTimeout)
	}
	return driver.Errorf(driver.ErrNotConnected, "libvirt on %s: %v", socket, err)
}

// mainSocket returns the socket of the main connection, and whether there is such a connection.
func (d *Daemon) mainSocket() (socket string, isConnected bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.main == nil {
		return "", false
	}
	return d.main.socket, true
}
