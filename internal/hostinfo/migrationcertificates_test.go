package hostinfo

import (
	"io/fs"
	"testing"
	"testing/fstest"
)

func TestMigrationCertificatesDir(t *testing.T) {
	const (
		consoles  = "default_tls_x509_cert_dir = \"/etc/pki/consoles/\" # for VNC\n"
		migration = "migrate_tls_x509_cert_dir='/etc/pki/qemu'\n"
	)
	for name, tt := range map[string]struct {
		root fstest.MapFS
		want string
	}{
		"no settings":        {fstest.MapFS{"etc/libvirt/qemu.conf": {Data: []byte("#" + consoles)}}, ""},
		"another default":    {fstest.MapFS{"etc/libvirt/qemu.conf": {Data: []byte(consoles)}}, "/etc/pki/consoles"},
		"the unit's extract": {fstest.MapFS{"run/ftagent-qemu.conf": {Data: []byte(consoles)}}, "/etc/pki/consoles"},
		"its own setting":    {fstest.MapFS{"etc/libvirt/qemu.conf": {Data: []byte(migration + consoles)}, "etc/pki/libvirt-migrate": {Mode: fs.ModeDir}}, "/etc/pki/qemu"},
		"its own directory":  {fstest.MapFS{"etc/libvirt/qemu.conf": {Data: []byte(consoles)}, "etc/pki/libvirt-migrate": {Mode: fs.ModeDir}}, "/etc/pki/libvirt-migrate"},
	} {
		if got := MigrationCertificatesDir(tt.root); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
