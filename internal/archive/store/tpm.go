package store

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"ftagent/internal/base/atomicfile"
	"ftagent/internal/base/opensslenc"
)

// A guest's TPM state holds the keys of the disks that the guest encrypts itself, so the archive stores it only encrypted with its
// passphrase. Nothing else in a restore point may depend on whether that works.

// ErrTPMPassphrase means that a TPM state cannot be encrypted or decrypted, because the archive's passphrase is missing or is a
// different one. The caller should continue without the TPM state, and report that.
var ErrTPMPassphrase = errors.New("a TPM state needs the archive's passphrase")

// HasTPM reports whether the restore point has a TPM state.
func (p Point) HasTPM() bool { return p.has(EncryptedTPM) || p.has(PlainTPM) }

func (p Point) has(suffix string) bool {
	_, has := p.Sums[suffix]
	return has
}

// tpmPassphrase returns the passphrase, or ErrTPMPassphrase.
func (s Store) tpmPassphrase() ([]byte, error) {
	passphrase, err := os.ReadFile(s.Passphrase)
	if line, _, _ := bytes.Cut(passphrase, []byte("\n")); err != nil || len(line) == 0 {
		return nil, fmt.Errorf("%w, and %s is missing, empty or unreadable", ErrTPMPassphrase, s.Passphrase)
	}
	return passphrase, nil
}

// PassphraseID identifies the archive's passphrase without revealing it. It is empty if there is no passphrase.
func (s Store) PassphraseID() string {
	passphrase, err := s.tpmPassphrase()
	if err != nil {
		return ""
	}
	return hex.EncodeToString(opensslenc.Fingerprint(passphrase))
}

// EncryptTPM returns the content of the file EncryptedTPM for a TPM state, or ErrTPMPassphrase.
func (g Guest) EncryptTPM(state []byte) ([]byte, error) {
	passphrase, err := g.store.tpmPassphrase()
	if err != nil {
		return nil, err
	}
	return opensslenc.Encrypt(state, passphrase)
}

// TPMState returns a restore point's TPM state, or nil if the guest had none. It returns ErrTPMPassphrase if the state cannot be
// decrypted or was left out. The caller must have called Hold.
func (g Guest) TPMState(p Point) ([]byte, error) {
	switch {
	case p.TPMLeftOut:
		return nil, fmt.Errorf("%w, which was missing when the restore point was taken", ErrTPMPassphrase)
	case p.has(PlainTPM):
		return os.ReadFile(g.File(p.Number, PlainTPM))
	case !p.has(EncryptedTPM):
		return nil, nil
	}
	encrypted, err := os.ReadFile(g.File(p.Number, EncryptedTPM))
	if err != nil {
		return nil, err
	}
	if damage := (manifest{Point: p}).describeDamage(EncryptedTPM, sumOfBytes(encrypted)); damage != "" {
		return nil, fmt.Errorf("%w: %s", ErrDamaged, damage)
	}
	passphrase, err := g.store.tpmPassphrase()
	if err != nil {
		return nil, err
	}
	state, err := opensslenc.Decrypt(encrypted, passphrase)
	if errors.Is(err, opensslenc.ErrMismatch) {
		return nil, fmt.Errorf("%w, and %s contains a different one", ErrTPMPassphrase, g.store.Passphrase)
	}
	return state, err
}

// EncryptOldTPMStates replaces the unencrypted TPM states that version 0.7 or earlier has stored. It does nothing while a reader
// holds the restore points; see Hold.
func (g Guest) EncryptOldTPMStates() error {
	if old, _ := fs.Glob(os.DirFS(g.Dir), "*"+PlainTPM); len(old) == 0 { // The pattern is valid.
		return nil
	}
	return g.unlessHeld(func() error {
		inventory, err := g.readInventory()
		for _, f := range inventory.files {
			if f.suffix != PlainTPM {
				continue
			}
			// A file that cannot be read must not leave the later ones unencrypted.
			if failure := g.withChangeLock(func() error { return g.encryptOldTPMState(f.number) }); err == nil {
				err = failure
			}
		}
		return err
	})
}

// encryptOldTPMState writes the encrypted file, then the manifest, and then removes the unencrypted file. The restore point is
// complete after each step, and the function can be repeated after a crash.
func (g Guest) encryptOldTPMState(point int) error {
	state, err := os.ReadFile(g.File(point, PlainTPM))
	if err != nil {
		return err
	}
	encrypted, err := g.EncryptTPM(state)
	if err != nil {
		return err
	}
	m, err := g.readManifest(point)
	if ignoreMissing(err) != nil {
		return err
	}
	recorded := m.Sums[PlainTPM]
	if m.has(EncryptedTPM) { // The unencrypted file is left from a crash, or was copied back from a second copy.
		recorded = m.Sums[EncryptedTPM]
	}
	isIntact := recorded == sumOfBytes(state) || recorded == sumOfBytes(encrypted)
	if isIntact || !m.has(EncryptedTPM) {
		if err := atomicfile.Write(g.File(point, EncryptedTPM), encrypted, 0o600); err != nil {
			return err
		}
	}
	if m.HasTPM() {
		if err := g.writeManifest(m.withEncryptedTPM(recorded, encrypted, isIntact)); err != nil {
			return err
		}
	}
	return g.remove([]string{fileName(point, PlainTPM)})
}

// withEncryptedTPM returns the manifest for a restore point whose TPM state has been encrypted. If the state did not match its
// recorded checksum, that checksum is kept, because a new one would hide the damage.
func (m manifest) withEncryptedTPM(recorded string, encrypted []byte, isIntact bool) manifest {
	delete(m.Sums, PlainTPM)
	m.Sums[EncryptedTPM] = recorded
	if isIntact {
		m.Sums[EncryptedTPM] = sumOfBytes(encrypted)
	}
	if i := slices.Index(m.Rotten, PlainTPM); i >= 0 {
		m.Rotten[i] = EncryptedTPM
	}
	if !isIntact || m.Damaged != "" {
		m.Checked = time.Time{} // The next check finds the damage, or that it was repaired.
	}
	return m
}

func sumOfBytes(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}
