package store

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"ftagent/internal/base/opensslenc"
)

// With the archive's setting encrypt, every image of a restore point is stored like that of an encrypted disk, and its definitions like
// a TPM state. Only the manifest stays readable, so that expiry and checks need no passphrase.

// encryptedSuffix is appended to the suffixes Definition and Original if those files are encrypted.
const encryptedSuffix = ".enc"

// IsEncrypted reports whether the restore point was taken with the setting encrypt.
func (p Point) IsEncrypted() bool { return p.has(Original + encryptedSuffix) }

// AsInGuest returns the disks with Encrypted set only for those that are encrypted in the cluster too.
func AsInGuest(disks []Disk) []Disk {
	disks = slices.Clone(disks)
	for i := range disks {
		disks[i].Encrypted = disks[i].Encrypted && !disks[i].PlainInGuest
	}
	return disks
}

// EncryptDefinitions replaces the definitions among the files for Draft.Publish with encrypted ones.
func (g Guest) EncryptDefinitions(files map[string][]byte) error {
	passphrase, err := g.store.tpmPassphrase()
	if err != nil {
		return fmt.Errorf("%w in %s, which is missing or empty", ErrPassphrase, g.store.Passphrase)
	}
	for _, suffix := range []string{Definition, Original} {
		if files[suffix+encryptedSuffix], err = opensslenc.Encrypt(files[suffix], passphrase); err != nil {
			return err
		}
		delete(files, suffix)
	}
	return nil
}

// OriginalDefinition returns the guest's definition as the host sent it for a restore point. It returns ErrPassphrase if the
// definition cannot be decrypted.
func (g Guest) OriginalDefinition(p Point) ([]byte, error) {
	if !p.IsEncrypted() {
		return os.ReadFile(g.File(p.Number, Original))
	}
	encrypted, err := os.ReadFile(g.File(p.Number, Original+encryptedSuffix))
	if err != nil {
		return nil, err
	}
	if damage := (manifest{Point: p}).describeDamage(Original+encryptedSuffix, sumOfBytes(encrypted)); damage != "" {
		return nil, fmt.Errorf("%w: %s", ErrDamaged, damage)
	}
	passphrase, err := g.store.readPassphrase()
	if err != nil {
		return nil, err
	}
	definition, err := opensslenc.Decrypt(encrypted, passphrase)
	if errors.Is(err, opensslenc.ErrMismatch) {
		return nil, fmt.Errorf("%w in %s, which contains a different one", ErrPassphrase, g.store.Passphrase)
	}
	return definition, err
}
