package livemigrate

import "ftagent/internal/ft"

// NoEncryptedPostCopy is the warning about a migration that cannot use post-copy because it is encrypted.
const NoEncryptedPostCopy = "post-copy is not used, because with TLS it can crash QEMU; it needs migration.tls = false"

// withEncryption returns the settings with which a migration to a host can be encrypted safely.
//
// GnuTLS changes its key after 16 million records, and before version 3.8.11 it is not thread-safe while it does. libvirt always adds
// a return path, so that two threads share the main connection. No QEMU works around that, and libvirt does not tell the version of
// GnuTLS. At least two parallel connections keep the memory off the main connection. Post-copy cannot use them, and is given up.
func withEncryption(m ft.Migration, to ft.HostID) ft.Migration {
	if !m.TLS {
		return m
	}
	m.Connections = max(m.Connections, 2)
	m.PostCopy = false
	// Expect the host's name, as mirroring does. The certificate need not have the address of the migration network, or the name
	// that libvirt uses for the host.
	m.TLSName = string(to)
	return m
}

// encryption adds a warning if a migration cannot have both the TLS and the post-copy that its settings ask for.
func (c *checks) encryption(wanted ft.Migration) {
	if wanted.TLS && wanted.PostCopy && !wanted.CopyStorage {
		c.warn(ft.RefusedVersion, "%s", NoEncryptedPostCopy)
	}
}
