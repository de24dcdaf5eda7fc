package checkup

import (
	"context"
	"crypto/x509"
	"io/fs"
	"slices"
	"strings"
	"syscall"

	"ftagent/internal/cluster/pki"
	"ftagent/internal/ft/wire"
)

// keyFacts reports which keys are exposed to QEMU's user, and the state of any replacement of the CA. It returns nil if the
// host has no certificates.
func (b *Collector) keyFacts(ctx context.Context) *wire.KeyFacts {
	own, err := b.Certificates()
	if err != nil || own == nil {
		return nil
	}
	return &wire.KeyFacts{Exposed: exposedKeys(b.Root, own["ca"], b.config().TLS.Key, b.config().Gossip.KeyFile), Replacing: b.Replacing(ctx)}
}

// exposedKeys returns the paths of the keys that QEMU's user can read and that agents or libvirt would accept, so that a
// compromised QEMU could use them. That includes QEMU's own keys if their certificates were signed by the agent's or libvirt's
// CA. ca holds the agent's CA certificates, and secrets are the paths of the agent's keys.
func exposedKeys(root fs.FS, ca []byte, secrets ...string) (all []string) {
	libvirtCA, _ := fs.ReadFile(root, pki.LibvirtCA) // Without this file, libvirt accepts no certificate.
	authorities := slices.Concat(pki.ParseCertificates(ca), pki.ParseCertificates(libvirtCA))
	qemuGroup := -1 // the group that may read QEMU's keys, or -1
	for _, side := range pki.Ends() {
		cert, key := pki.QEMUFiles(side)
		if gid := readingGroup(root, key); gid > 0 {
			qemuGroup = gid
		}
		b, _ := fs.ReadFile(root, cert) // Without its certificate, the key gives no access.
		if slices.ContainsFunc(pki.ParseCertificates(b), func(c *x509.Certificate) bool {
			return slices.ContainsFunc(authorities, func(ca *x509.Certificate) bool { return c.CheckSignatureFrom(ca) == nil })
		}) {
			all = append(all, "/"+key)
		}
	}
	for _, end := range pki.Ends() {
		_, key := pki.LibvirtFiles(end)
		secrets = append(secrets, "/"+key)
	}
	for _, path := range secrets {
		if qemuGroup > 0 && readingGroup(root, strings.TrimPrefix(path, "/")) == qemuGroup {
			all = append(all, path)
		}
	}
	return all
}

// readingGroup returns the ID of a file's group if that group may read the file, and -1 otherwise.
func readingGroup(root fs.FS, name string) int {
	if st, err := fs.Stat(root, name); err == nil && st.Mode()&0o040 != 0 {
		if owner, ok := st.Sys().(*syscall.Stat_t); ok {
			return int(owner.Gid)
		}
	}
	return -1
}
