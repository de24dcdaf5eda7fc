package setup

import (
	"io/fs"
	"os"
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

// tlsCommands returns the commands that make the daemons accept TLS connections. The sockets are stopped first, because a client
// would otherwise start the service again, and systemd refuses to add a socket to a running service.
func (k daemonKind) tlsCommands() []string {
	listenWith := func(daemon string) []string {
		return []string{
			"systemctl stop '" + daemon + "*.socket'",
			"systemctl stop " + daemon + ".service",
			"systemctl enable --now " + daemon + "-tls.socket",
		}
	}
	if k == monolithic {
		return listenWith("libvirtd")
	}
	// A new installation enables these sockets, but does not start them.
	return append([]string{"systemctl enable --now virt{qemu,storage,network,secret,nodedev,nwfilter}d.socket"}, listenWith("virtproxyd")...)
}

// sayTLSCommands prints the commands that make this host's libvirt accept connections from the other hosts.
func (m *Machine) sayTLSCommands() {
	kind := detectDaemon(os.DirFS(m.root()))
	switch kind {
	case noDaemon:
		m.say("libvirt is not installed. Install it, and then enable libvirtd-tls.socket or, with modular daemons, virtproxyd-tls.socket.")
		return
	case monolithic:
		m.say("This host uses libvirtd. To let it accept the other hosts, run these commands, which do not stop any guest:")
	case modular:
		m.say("This host uses libvirt's modular daemons. To let them accept the other hosts, run these commands, which do not stop any guest:")
	}
	for _, command := range kind.tlsCommands() {
		m.say("  %s", command)
	}
}
