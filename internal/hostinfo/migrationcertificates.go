package hostinfo

import (
	"crypto/x509"
	"encoding/pem"
	"io/fs"
	"path"
	"strings"
)

// preferredMigrationDir is a directory that libvirt uses for the certificates of migrations if it exists, even if qemu.conf names
// another default directory.
const preferredMigrationDir = "/etc/pki/libvirt-migrate"

// MigrationCertificatesDir returns the directory from which libvirt takes the certificates for a live migration. It returns an empty
// string if that is libvirt's default directory, or is unknown.
func MigrationCertificatesDir(root fs.FS) string {
	settings, known := libvirtSettings(root, "qemu.conf")
	if !known {
		return ""
	}
	if dir := settings["migrate_tls_x509_cert_dir"]; dir != "" {
		return path.Clean(dir)
	}
	if _, err := fs.Stat(root, preferredMigrationDir[1:]); err == nil {
		return preferredMigrationDir
	}
	if dir := settings["default_tls_x509_cert_dir"]; dir != "" {
		return path.Clean(dir)
	}
	return ""
}

// HasCertificatesFor reports whether a directory has a client certificate for QEMU, and a server certificate with the given name.
func HasCertificatesFor(root fs.FS, dir, name string) bool {
	dir = strings.TrimPrefix(dir, "/")
	if _, err := fs.Stat(root, path.Join(dir, "client-cert.pem")); err != nil {
		return false
	}
	content, _ := fs.ReadFile(root, path.Join(dir, "server-cert.pem")) // An unreadable file has no block.
	block, _ := pem.Decode(content)
	if block == nil {
		return false
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return false
	}
	// GnuTLS falls back to the common name.
	return cert.VerifyHostname(name) == nil || len(cert.DNSNames) == 0 && cert.Subject.CommonName == name
}
