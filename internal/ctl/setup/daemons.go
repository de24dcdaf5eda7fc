package setup

import (
	"io/fs"
	"slices"
)

// daemonKind says which of libvirt's two kinds of daemon a host uses. Their sockets conflict, so the commands for one kind must
// never be run on a host with the other.
type daemonKind int

const (
	noDaemon   daemonKind = iota // libvirt is not installed.
	monolithic                   // libvirtd does everything, as on Debian and Ubuntu.
	modular                      // virtqemud runs the guests and virtproxyd accepts TLS connections, as on RHEL, Fedora and SUSE.
)

// daemonSigns lists the files that reveal the kind of daemon. The first entry with an existing file decides, so a daemon that is running
// outranks one that is enabled, which outranks one that is only installed. libvirt-sock is no sign, because both libvirtd and
// virtproxyd listen there.
var daemonSigns = []struct {
	kind  daemonKind
	files []string
}{
	{monolithic, []string{"run/libvirtd.pid"}},
	{modular, []string{"run/virtqemud.pid"}},
	{modular, enabledUnits("virtqemud")},
	{monolithic, enabledUnits("libvirtd")},
	{modular, []string{"usr/sbin/virtqemud"}},
	{monolithic, []string{"usr/sbin/libvirtd"}},
}

// enabledUnits returns the links that systemctl enable creates for a daemon's socket and service.
func enabledUnits(daemon string) []string {
	return []string{
		"etc/systemd/system/sockets.target.wants/" + daemon + ".socket",
		"etc/systemd/system/multi-user.target.wants/" + daemon + ".service",
	}
}

// detectDaemon returns the kind of daemon that the host with this root directory uses.
func detectDaemon(root fs.FS) daemonKind {
	exists := func(file string) bool {
		_, err := fs.Lstat(root, file)
		return err == nil
	}
	for _, sign := range daemonSigns {
		if slices.ContainsFunc(sign.files, exists) {
			return sign.kind
		}
	}
	return noDaemon
}

// guestDaemon returns the name of the daemon that runs the guests.
func (k daemonKind) guestDaemon() string {
	if k == modular {
		return "virtqemud"
	}
	return "libvirtd"
}

// tlsDaemon returns the name of the daemon that accepts TLS connections.
func (k daemonKind) tlsDaemon() string {
	if k == modular {
		return "virtproxyd"
	}
	return "libvirtd"
}

func (k daemonKind) tlsSocket() string { return k.tlsDaemon() + "-tls.socket" }
