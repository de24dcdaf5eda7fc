package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
)

// ErrPassphrase means that the passphrase file is missing, or does not contain the passphrase with which a restore point was
// encrypted.
var ErrPassphrase = errors.New("encrypted restore points need their saved passphrase")

// wrongPassphrase is QEMU's error message for a wrong passphrase.
const wrongPassphrase = "Invalid password"

// encryptedDisk returns the restore point's first encrypted disk, or nil if it has none.
func (p Point) encryptedDisk() *Disk {
	if i := slices.IndexFunc(p.Disks, func(d Disk) bool { return d.Encrypted }); i >= 0 {
		return &p.Disks[i]
	}
	return nil
}

// CheckPassphrase returns ErrPassphrase if a restore point is encrypted and the archive's passphrase does not open it.
func (g Guest) CheckPassphrase(ctx context.Context, p Point) error {
	disk := p.encryptedDisk()
	if disk == nil {
		return nil
	}
	passphrase, err := g.store.readPassphrase()
	if err != nil {
		return err
	}
	image := g.ownImage(p.Number, *disk)
	err = image.qemuImg(ctx, "map", "--force-share", "--output=json", "--max-length=512", image.jsonName()) // qemu-img info would not try the key
	if err == nil || !strings.Contains(err.Error(), wrongPassphrase) {
		return err
	}
	if bytes.HasSuffix(passphrase, []byte("\n")) {
		return fmt.Errorf("%w in %s, without a line break at its end", ErrPassphrase, g.store.Passphrase)
	}
	return fmt.Errorf("%w in %s, which contains a different one", ErrPassphrase, g.store.Passphrase)
}

func (s Store) readPassphrase() ([]byte, error) {
	passphrase, err := os.ReadFile(s.Passphrase)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w in %s, which is missing", ErrPassphrase, s.Passphrase)
	}
	return passphrase, err
}

// Locked returns the guests whose newest encrypted disks cannot be opened with the archive's passphrase. For a guest without
// encrypted disks, it tries the newest TPM state.
func (s Store) Locked(ctx context.Context) ([]Guest, error) {
	guests, err := s.Guests()
	locked := slices.DeleteFunc(guests, func(g Guest) bool {
		err := g.openLastEncrypted(ctx)
		return !errors.Is(err, ErrPassphrase) && !errors.Is(err, ErrTPMPassphrase)
	})
	return locked, errors.Join(err, ctx.Err())
}

// Unlocks reports whether the archive's passphrase opens what Locked tries for a guest.
func (s Store) Unlocks(ctx context.Context, uuid string) bool {
	g, err := s.Guest(uuid)
	return err == nil && g.openLastEncrypted(ctx) == nil
}

// HasEncryptedDisks reports whether any restore point of the guest has an encrypted disk.
func (g Guest) HasEncryptedDisks() bool {
	points, _ := g.Points() // A guest whose directory cannot be read is not locked.
	return slices.ContainsFunc(points, func(p Point) bool { return p.encryptedDisk() != nil })
}

func (g Guest) openLastEncrypted(ctx context.Context) error {
	points, err := g.Points()
	for _, p := range slices.Backward(points) {
		if p.encryptedDisk() != nil {
			return g.CheckPassphrase(ctx, p)
		}
	}
	for _, p := range slices.Backward(points) {
		if p.has(EncryptedTPM) && p.Damaged == "" {
			_, err := g.TPMState(p)
			return err
		}
	}
	return err
}
