package setup

import (
	"bytes"
	"context"
	"os/exec"
	"path/filepath"
	"slices"

	"ftagent/internal/config"
	"ftagent/internal/pki"
	"ftagent/internal/text"
)

// Install writes this host's newest certificate and keys to the files of the agent, libvirt and QEMU.
func (m *Machine) Install(ctx context.Context) error {
	d := m.dir()
	c, err := d.read()
	if err != nil || !c.TLS.On() {
		return err
	}
	var id credentials
	defer m.endDryRun()
	if !m.DryRun {
		if err := d.store(c).Installing(); err != nil {
			return err
		}
	}
	s := d.store(c) // includes the certificates that it has received since
	if id.ca, err = s.Authorities(); err == nil {
		id.cert, id.key, err = s.Identity()
	}
	if err != nil {
		return err
	}
	files := []file{{c.TLS.CA, id.ca, false}, {c.TLS.Key, id.key, true}, {c.TLS.Cert, id.cert, false}}
	if c.Gossip.KeyFile != "" {
		old, err := text.ReadFile(c.Gossip.KeyFile)
		if err != nil {
			return err
		}
		keys, err := gossipKeys(c, s)
		if err != nil {
			return err
		}
		if was, err := config.Keyring(old); err == nil && !slices.EqualFunc(was, keys, bytes.Equal) { // if the keys are the same, the file and its comments stay
			files = append(files, file{c.Gossip.KeyFile, keyFile(keys), true})
		}
	}
	if _, err := m.refresh(d, files); err != nil {
		return err
	}
	d.gid = qemuGroup()
	var theirs []file
	ours := false
	for _, f := range libvirtFiles(id) {
		f.path = filepath.Join("/", m.Root, f.path)
		if b, err := text.ReadFile(f.path); err == nil {
			theirs = append(theirs, f)
			ours = ours || pki.IsFor(b, c.Host.Name, id.ca)
		}
	}
	if !ours {
		return nil // there are none, or they are from another authority
	}
	changed, err := m.refresh(d, theirs)
	if changed && err == nil && m.ReloadLibvirt != nil {
		m.ReloadLibvirt(ctx)
	}
	return err
}

// refresh writes the files whose content has changed.
func (m *Machine) refresh(d clusterDir, files []file) (changed bool, err error) {
	for _, f := range files {
		if b, err := text.ReadFile(f.path); err == nil && bytes.Equal(b, f.b) {
			continue
		}
		if m.DryRun {
			m.say("%s would be written", f.path)
			continue
		}
		if err := d.write(f.path, f.b, f.secret); err != nil {
			return changed, err
		}
		changed = true
		m.say("%s", f.path)
	}
	return changed, nil
}

// ReloadLibvirt makes libvirt's running daemons read their certificates again, if they support that. QEMU reads its own
// for each connection.
func ReloadLibvirt(ctx context.Context) {
	for _, daemon := range []string{"libvirtd", "virtproxyd"} {
		// A daemon that is not running reads them when it starts.
		if exec.CommandContext(ctx, "systemctl", "is-active", "--quiet", daemon).Run() == nil {
			_ = exec.CommandContext(ctx, "virt-admin", "-c", daemon+":///system", "server-update-tls", daemon).Run()
		}
	}
}
