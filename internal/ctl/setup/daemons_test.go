package setup

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

func TestInitPrintsTheCommandsForTheDaemonsOfTheHost(t *testing.T) {
	const (
		forLibvirtd = `systemctl stop 'libvirtd*.socket'
systemctl stop libvirtd.service
systemctl enable --now libvirtd-tls.socket`
		forModular = `systemctl enable --now virt{qemu,storage,network,secret,nodedev,nwfilter}d.socket
systemctl stop 'virtproxyd*.socket'
systemctl stop virtproxyd.service
systemctl enable --now virtproxyd-tls.socket`
		both     = "usr/sbin/libvirtd usr/sbin/virtqemud "
		sockets  = "etc/systemd/system/sockets.target.wants/"
		services = "etc/systemd/system/multi-user.target.wants/"
	)
	for _, tt := range []struct{ name, files, want string }{
		{name: "Debian", files: "usr/sbin/libvirtd", want: forLibvirtd},
		{name: "a new RHEL, before its first reboot", files: both + sockets + "virtqemud.socket", want: forModular},
		{name: "RHEL with libvirtd enabled", files: both + services + "libvirtd.service", want: forLibvirtd},
		{name: "libvirtd is still running", files: both + sockets + "virtqemud.socket run/libvirtd.pid", want: forLibvirtd},
		{name: "virtqemud is still running", files: both + sockets + "libvirtd.socket run/virtqemud.pid", want: forModular},
		{name: "nothing is enabled", files: both, want: forModular},
		{name: "no libvirt"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			out := initWithLibvirt(t, strings.Fields(tt.files))
			if got := commandsIn(out); got != tt.want {
				t.Errorf("got the commands\n%s\nwant\n%s", got, tt.want)
			}
			if isMissing := strings.Contains(out, "libvirt is not installed"); isMissing != (tt.files == "") {
				t.Errorf("with the files %q, the output is\n%s", tt.files, out)
			}
		})
	}
	for _, page := range []string{"install.md", "small-site.md"} {
		manual, err := os.ReadFile("../../../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{forLibvirtd, forModular} {
			if !strings.Contains(commandsIn(string(manual)), want) {
				t.Errorf("%s does not have the commands\n%s", page, want)
			}
		}
	}
}

// initWithLibvirt returns the output of ftctl cluster init --libvirt on a host that has some files. Like the links of enabled units
// below another root directory, these files are links that lead nowhere.
func initWithLibvirt(t *testing.T, files []string) string {
	t.Helper()
	var out strings.Builder
	root := t.TempDir()
	m := Machine{ConfigFile: filepath.Join(root, "ftagent.toml"), Root: root, Stdout: &out, Stderr: io.Discard}
	if err := os.WriteFile(m.ConfigFile, []byte("[cluster]\ndata_dir = '"+root+"/data'\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(root, file)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink("nowhere", filepath.Join(root, file)); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.Init(t.Context(), Host{Name: "host-a", Address: "127.0.0.1", Libvirt: true}, nil); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// commandsIn returns the lines of a text that are systemctl commands for libvirt.
func commandsIn(text string) string {
	return strings.Join(regexp.MustCompile(`(?m)systemctl .*virt.*$`).FindAllString(text, -1), "\n")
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
