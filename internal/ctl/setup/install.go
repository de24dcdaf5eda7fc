package setup

import (
	"bytes"
	"context"
	"crypto/x509"
	"io/fs"
	"os"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/pki"
	"ftagent/internal/config"
	"ftagent/internal/ft"
)

// Install writes this host's newest certificate and keys to the files of the agent, libvirt and QEMU. The agent receives new
// certificates at run time, but can only keep them in its data directory. Install runs as root, and copies them from there.
func (m *Machine) Install(ctx context.Context) error {
	d := m.dir()
	c, err := d.readConfig()
	if err != nil || !c.TLS.On() {
		return err
	}
	defer m.endDryRun()
	if !m.DryRun {
		if err := d.store(c).ClearInstallMarker(); err != nil {
			return err
		}
	}
	s := d.store(c) // Open the store again, to include any certificates that the agent has received meanwhile.
	creds, err := s.Credentials()
	if err != nil {
		return err
	}
	files := []pki.File{publicFile(c.TLS.CA, creds.CA), agentFile(c.TLS.Key, creds.Key), publicFile(c.TLS.Cert, creds.Cert)}
	if c.Gossip.KeyFile != "" {
		old, err := text.ReadFile(c.Gossip.KeyFile)
		if err != nil {
			return err
		}
		keys, err := gossipKeys(c, s)
		if err != nil {
			return err
		}
		// Rewrite the file only if the keys differ, so that its comments are preserved.
		if oldKeys, err := config.Keyring(old); err == nil && !slices.EqualFunc(oldKeys, keys, bytes.Equal) {
			files = append(files, agentFile(c.Gossip.KeyFile, keyFile(keys)))
		}
	}
	if err := m.writeChanged(files); err != nil {
		return err
	}
	return s.Exclusively(func() error { return m.installLibvirt(ctx, c, s, creds, s.WithdrawnNames()) })
}

// installLibvirt updates the certificate files of libvirt and QEMU, and makes libvirt reload them if it does not use them yet.
// When libvirt stops trusting a CA, it also disconnects the withdrawn hosts. The agent reports it until that has succeeded.
func (m *Machine) installLibvirt(ctx context.Context, c *config.Config, s *pki.Store, creds pki.Credentials, withdrawn []ft.HostID) error {
	root := os.DirFS(m.root())
	libvirt, qemu, err := creds.Updates(root, c.Host.Name)
	if err != nil {
		return err
	}
	filesChanged := slices.ContainsFunc(libvirt, func(f pki.File) bool { return !f.IsIn(root) })
	reloads := len(libvirt) > 0 && m.ReloadLibvirt != nil && !m.DryRun
	if reloads && len(withdrawn) > 0 && removesCA(root, creds) {
		if err := s.BeginDisconnects(); err != nil {
			return err
		}
	}
	if filesChanged && !s.AwaitsDisconnects() {
		withdrawn = nil // A host with such a name may have a new certificate, and may be migrating a guest here.
	}
	if err := m.writeChanged(underDir(m.root(), slices.Concat(libvirt, qemu))); err != nil {
		return err
	}
	if !reloads {
		return nil
	}
	// Even if no file has changed, the previous reload may have failed.
	if !filesChanged && !s.AwaitsDisconnects() && pki.CheckLibvirtLoaded(ctx, c.MigrationURI(), c.Host.Name, creds) == nil {
		return nil
	}
	if err := m.ReloadLibvirt(ctx, withdrawn); err != nil {
		return err
	}
	return s.EndDisconnects()
}

// removesCA reports whether libvirt's installed CA file has a CA that creds no longer trusts.
func removesCA(root fs.FS, creds pki.Credentials) bool {
	installed, _ := fs.ReadFile(root, pki.LibvirtCA) // A missing file has no CAs.
	trusted := pki.ParseCertificates(creds.CA)
	return slices.ContainsFunc(pki.ParseCertificates(installed), func(ca *x509.Certificate) bool { return !slices.ContainsFunc(trusted, ca.Equal) })
}

// writeChanged writes the files whose content has changed.
func (m *Machine) writeChanged(files []pki.File) error {
	for _, f := range files {
		if b, err := text.ReadBinaryFile(f.Path); err == nil && bytes.Equal(b, f.Content) {
			continue
		}
		if m.DryRun {
			m.say("%s would be written", f.Path)
			continue
		}
		if err := writeFile(f); err != nil {
			return err
		}
		m.say("%s", f.Path)
	}
	return nil
}
