package setup

import (
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

func TestTheKindOfDaemonIsDetected(t *testing.T) {
	const (
		both     = "usr/sbin/libvirtd usr/sbin/virtqemud "
		sockets  = "etc/systemd/system/sockets.target.wants/"
		services = "etc/systemd/system/multi-user.target.wants/"
	)
	for _, tt := range []struct {
		name, files string
		want        daemonKind
	}{
		{name: "Debian", files: "usr/sbin/libvirtd", want: monolithic},
		{name: "a new RHEL, before its first reboot", files: both + sockets + "virtqemud.socket", want: modular},
		{name: "RHEL with libvirtd enabled", files: both + services + "libvirtd.service", want: monolithic},
		{name: "libvirtd is still running", files: both + sockets + "virtqemud.socket run/libvirtd.pid", want: monolithic},
		{name: "virtqemud is still running", files: both + sockets + "libvirtd.socket run/virtqemud.pid", want: modular},
		{name: "nothing is enabled", files: both, want: modular},
		{name: "no libvirt", want: noDaemon},
	} {
		root := fstest.MapFS{}
		for _, file := range strings.Fields(tt.files) { // Like the links of enabled units below another root, these lead nowhere.
			root[file] = &fstest.MapFile{Mode: fs.ModeSymlink, Data: []byte("nowhere")}
		}
		if got := detectDaemon(root); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

// virtproxyd has libvirtd's admin socket. virt-admin would look for another socket if the URI named virtproxyd.
func TestEachTLSDaemonIsReloadedThroughItsAdminSocket(t *testing.T) {
	for _, daemon := range []string{"libvirtd", "virtproxyd"} {
		var got [][]string
		err := reloadDaemons(fstest.MapFS{"run/" + daemon + ".pid": {}}, nil, func(args ...string) (string, error) {
			got = append(got, args)
			return "", nil
		})
		if err != nil {
			t.Fatal(err)
		}
		want := [][]string{{"-c", "libvirtd:///system", "server-update-tls", daemon}}
		if diff := cmp.Diff(got, want); diff != "" {
			t.Errorf("%s (-got +want):\n%s", daemon, diff)
		}
	}
}
