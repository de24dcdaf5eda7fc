package livemigrate

import "ftagent/internal/ft"

// rekeysSafelySince is the first QEMU version with a workaround for a GnuTLS bug. GnuTLS changes its key after 16 million
// records, and is not thread-safe while it does. The bug affects migrations because libvirt always adds a return path, so that
// two threads share the main connection.
const rekeysSafelySince = 10001000

// CanEncryptPostCopy reports whether a QEMU version can safely encrypt a migration that may use post-copy.
func CanEncryptPostCopy(qemu uint64) bool { return qemu >= rekeysSafelySince }

// UnencryptedPostCopy returns the warning about a migration that is not encrypted because it may use post-copy.
func UnencryptedPostCopy() string {
	return "the memory is not encrypted, because QEMU before " + ft.VersionText(rekeysSafelySince) + " cannot encrypt post-copy; turn post-copy off, or set migration.tls"
}

// withEncryption decides how a migration to a host is encrypted, given the version of the guest's QEMU.
//
// An older QEMU avoids the GnuTLS rekeying bug with at least two parallel connections, which keep the memory off the main
// connection. Post-copy cannot use parallel connections, and its failure would stop the guest. Such a migration therefore gives
// up either TLS or post-copy; see Options.TLSIsDefault.
func (e *Executor) withEncryption(m ft.Migration, to ft.HostID, qemu uint64) ft.Migration {
	if !m.TLS {
		return m
	}
	if !CanEncryptPostCopy(qemu) {
		mayUsePostCopy := m.PostCopy && !m.CopyStorage
		if mayUsePostCopy && e.o.TLSIsDefault {
			m.TLS = false
			return m
		}
		m.Connections = max(m.Connections, 2)
		m.PostCopy = false
	}
	// Expect the host's name, as mirroring does. The certificate need not have the address of the migration network, or the name
	// that libvirt uses for the host.
	m.TLSName = string(to)
	return m
}

// encryption adds a warning if a migration cannot have both the TLS and the post-copy that its settings ask for.
func (c *checks) encryption(wanted, actual ft.Migration) {
	switch {
	case wanted.TLS && !actual.TLS:
		c.warn(ft.RefusedVersion, "%s", UnencryptedPostCopy())
	case wanted.PostCopy && !actual.PostCopy && !wanted.CopyStorage:
		c.warn(ft.RefusedVersion, "post-copy is not used, because with TLS it can stop the guest before QEMU %s", ft.VersionText(rekeysSafelySince))
	}
}
