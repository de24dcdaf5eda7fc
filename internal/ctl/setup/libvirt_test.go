package setup

import (
	"context"
	"io"
	"path/filepath"
	"testing"
	"testing/fstest"

	"ftagent/internal/cluster/pki"
	"ftagent/internal/config"
	"ftagent/internal/ft"
)

func TestADaemonWithFilesOfItsOwnIsNotReloaded(t *testing.T) {
	for conf, want := range map[string]bool{
		"#crl_file = \"/etc/pki/CA/crl.pem\"\n":         true,
		"ca_file = \"/etc/pki/CA/cacert.pem\"\n":        true,
		"listen_tls = 1\n crl_file=\"/etc/theirs.pem\"": false,
	} {
		if got := mayReload(fstest.MapFS{"run/libvirtd.pid": {}, "etc/libvirt/libvirtd.conf": {Data: []byte(conf)}}, "libvirtd"); got != want {
			t.Errorf("%q: got %v, want %v", conf, got, want)
		}
	}
}

func TestLibvirtIsReloadedOnlyForNewFiles(t *testing.T) {
	reloads, c := 0, config.Default()
	c.Host.Name, c.Libvirt.MigrationURI = "host-a", "qemu+ssh://127.0.0.1/system"
	m := Machine{Root: t.TempDir(), Stdout: io.Discard, ReloadLibvirt: func(context.Context, []ft.HostID) error { reloads++; return nil }}
	ca, err := pki.CreateCA(filepath.Join(m.Root, "ca"), "lab")
	if err != nil {
		t.Fatal(err)
	}
	first, err := issueCredentials(ca, c.Host.Name, nil)
	second, err2 := issueCredentials(ca, c.Host.Name, nil)
	if err != nil || err2 != nil || m.writeLibvirt(first) != nil {
		t.Fatal(err, err2)
	}
	for range 2 {
		if err := m.installLibvirt(t.Context(), c, emptyStore(t), second.Credentials, nil); err != nil || reloads != 1 {
			t.Errorf("%d reloads, %v: want 1", reloads, err)
		}
	}
}
