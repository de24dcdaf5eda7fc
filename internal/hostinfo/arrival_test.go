package hostinfo

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

func TestMigrationPorts(t *testing.T) {
	for conf, want := range map[string][2]int{
		"": {49152, 49215},
		"#migration_port_min = 1\nmigration_host = \"h\"\n":                              {49152, 49215},
		"migration_port_min = 50000\n  migration_port_max=50003 # four\nmax_files = 9\n": {50000, 50003},
		"migration_port_max = 49199":                                                     {49152, 49199},
	} {
		root := fstest.MapFS{"etc/libvirt/qemu.conf": {Data: []byte(conf)}}
		if first, last := MigrationPorts(root); first != want[0] || last != want[1] {
			t.Errorf("%q: got %d to %d, want %v", conf, first, last, want)
		}
	}
	if first, last := MigrationPorts(os.DirFS(extracted(t, "vnc_password = \"x\"\n#migration_port_min = 1\nmigration_port_min = 50000\n migration_port_max = 50003\n"))); first != 50000 || last != 50003 {
		t.Errorf("from the service's extract: got %d to %d", first, last)
	}
	if first, last := MigrationPorts(fstest.MapFS{}); first != 49152 || last != 49215 {
		t.Errorf("without qemu.conf: got %d to %d", first, last)
	}
}

func TestWorkers(t *testing.T) {
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	modular := fstest.MapFS{"etc/libvirt/virtqemud.conf": file("max_workers = 60\n"), "etc/libvirt/libvirtd.conf": file("max_workers = 40\n"), "run/libvirt/virtqemud-sock": file("")}
	hidden := map[string]bool{"etc/libvirt/libvirtd.conf": true}
	for _, tt := range []struct {
		name, socket string
		root         fs.FS
		want         int
	}{
		{"no file", "", fstest.MapFS{}, 20},
		{"not set", "", fstest.MapFS{"etc/libvirt/libvirtd.conf": file("#max_workers = 30\nadmin_max_workers = 5\n")}, 20},
		{"set", "", fstest.MapFS{"etc/libvirt/libvirtd.conf": file("max_workers = 40 # more\n")}, 40},
		{"virtqemud", "", modular, 60},
		{"the configured socket", "/run/other/libvirt-sock", modular, 40},
		{"the socket of virtproxyd", "/run/libvirt/libvirt-sock", modular, 60},
		{"not readable", "", denied{fstest.MapFS{}, hidden}, 0},
		{"from the service's extract", "", denied{os.DirFS(extracted(t, "max_workers = 50\n")), hidden}, 50},
	} {
		if got := Workers(tt.root, tt.socket); got != tt.want {
			t.Errorf("%s: got %d, want %d", tt.name, got, tt.want)
		}
	}
}

// extracted runs the command of the packaged service where each of libvirt's files has this content and the agent cannot read
// them. It returns a root directory with what the command has written.
func extracted(t *testing.T, conf string) string {
	t.Helper()
	unit, err := os.ReadFile("../../packaging/systemd/ftagent.service")
	if err != nil {
		t.Fatal(err)
	}
	_, command, _ := strings.Cut(string(unit), `ExecStartPre=-+/bin/sh -c "`)
	command, _, found := strings.Cut(command, "\"\n")
	root, hidden := t.TempDir(), t.TempDir()
	if err := os.Mkdir(filepath.Join(root, "run"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"qemu.conf", "libvirtd.conf"} { // virtqemud is not installed
		if err := os.WriteFile(filepath.Join(hidden, file), []byte(conf), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	command = strings.NewReplacer("/etc/libvirt", hidden, "/run/", root+"/run/", "$$", "$").Replace(command)
	if out, err := exec.CommandContext(t.Context(), "/bin/sh", "-c", command+"; true").CombinedOutput(); err != nil || !found {
		t.Fatalf("%q: %v: %s", command, err, out)
	}
	if b, err := os.ReadFile(filepath.Join(root, "run/ftagent-qemu.conf")); err != nil || strings.Contains(string(b), "password") {
		t.Errorf("the extract: %q, %v: want only the ports", b, err)
	}
	return root
}
