package agent

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"path"
	"slices"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/pki"
)

// The agent uses new certificates immediately, but the certificate files, the libvirt daemon and the replicas pick them up
// later. This file detects which of them still use old certificates, because a CA rotation must wait for all of them.

// oldCertificateUser describes the first component on this host that still uses old certificates, and how to fix that. It
// returns an empty string if there is none.
func (b *keysAPI) oldCertificateUser(ctx context.Context) string {
	c, err := b.store.Credentials()
	if err != nil {
		return ""
	}
	libvirt, qemu, err := c.Updates(b.root, b.Host)
	if err != nil {
		return err.Error()
	}
	var outdatedDirs []string
	for _, files := range [][]pki.File{qemu, libvirt} {
		if !b.installed(files) {
			outdatedDirs = append(outdatedDirs, "/"+path.Dir(files[len(files)-1].Path))
		}
	}
	if len(outdatedDirs) > 0 {
		return "old certificates are still in " + strings.Join(outdatedDirs, " and ") + "; run ftctl ca install"
	}
	if len(libvirt) > 0 {
		if err := b.store.CheckLibvirtLoaded(ctx, b.libvirtURI, c); err != nil {
			return fmt.Sprintf("libvirt %v; run ftctl ca install, or restart the libvirt daemon", err)
		}
	}
	if b.store.AwaitsDisconnects() {
		return "a withdrawn host may still be connected to libvirt; run ftctl ca install"
	}
	names, err := b.replicas.WithEarlierCertificates(ctx)
	switch {
	case err != nil:
		return "the certificates of its replicas cannot be queried: " + err.Error()
	case len(names) > 0:
		return fmt.Sprintf("the replicas of %s still use old certificates; they will load the new ones when no resync, verification or test boot is running", text.List(names))
	}
	return ""
}

// installed reports whether the world-readable files among the given ones exist with the expected content. The agent may not
// read the private keys, but each key is written before one of the readable files, so checking those is enough.
func (b *keysAPI) installed(files []pki.File) bool {
	return !slices.ContainsFunc(files, func(f pki.File) bool { return f.Readers == pki.Everybody && !f.IsIn(b.root) })
}

// qemuCertificates implements mirror.ReplicaOptions.Certificates. It returns a digest of QEMU's installed certificate files,
// and replicas reload their certificates when the digest changes. It returns an empty string unless the files are known to be
// correct and the cluster has a CA for QEMU, so that an upgrade alone never closes a connection.
func (b *keysAPI) qemuCertificates() string {
	c, err := b.store.Credentials()
	if err != nil || pki.QEMUAuthorities(c.CA) == nil {
		return ""
	}
	_, files, err := c.Updates(b.root, b.Host)
	if err != nil || len(files) == 0 || !b.installed(files) {
		return ""
	}
	sum := sha256.New()
	for _, f := range files {
		if f.Readers == pki.Everybody {
			sum.Write(f.Content)
		}
	}
	return hex.EncodeToString(sum.Sum(nil)[:8])
}

// rotationPendingReason describes what on this host still accepts old keys during or after a CA rotation. It returns an empty
// string if nothing does.
func (b *keysAPI) rotationPendingReason(ctx context.Context) string {
	// The number of CAs that the cluster's signed trust settings list. It is 0 before the first rotation, and more than 1
	// during one.
	switch b.store.AuthoritiesOfTrust() {
	case 0:
		return ""
	case 1:
		return b.oldCertificateUser(ctx)
	}
	return "it still trusts the old CA"
}
