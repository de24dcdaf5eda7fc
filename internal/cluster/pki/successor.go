package pki

import (
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"ftagent/internal/base/atomicfile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/migrations"
)

// This file handles the files of a CA while it is being replaced ("ftctl ca rotate"). The new CA, called the successor, is
// first created in a subdirectory. Once the hosts have certificates from it, ReplaceWithSuccessor moves it into the place of the old one.
// The functions at the end list who holds a certificate from a CA.

// nextDir returns the directory of the CA that will replace the one in dir. It is a subdirectory because dir may be a mount
// point, and so that a copy of dir includes both CAs.
func nextDir(dir string) string { return filepath.Join(dir, "next") }

// Successor returns the CA that will replace this one, or nil if there is none.
func (c *CA) Successor() (*CA, error) {
	if err := migrations.CA(c.dir, nextDir(c.dir)); err != nil {
		return nil, err
	}
	next, err := OpenCA(nextDir(c.dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return next, err
}

// copyCA copies the files of a CA. It copies ca.pem last, so that an interrupted copy is not recognised as a CA.
func copyCA(to, from string) error {
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	for _, name := range []string{issuedFile, "ca.key", "ca.pem"} {
		b, err := os.ReadFile(filepath.Join(from, name))
		if name == issuedFile && errors.Is(err, fs.ErrNotExist) {
			continue // A CA created by the first release has no list.
		}
		if err == nil {
			err = atomicfile.Write(filepath.Join(to, name), b, 0o600)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// CreateSuccessor creates the CA that will replace this one. The successor gets a different name, because some TLS libraries
// look up a CA only by its name.
func (c *CA) CreateSuccessor() (*CA, error) {
	name, _, _ := strings.Cut(c.cert.Subject.CommonName, ", ")
	return create(nextDir(c.dir), name+", "+time.Now().UTC().Format("2006-01-02 15:04:05"))
}

// ReplaceWithSuccessor replaces this CA with its successor, and returns the directory in which the old CA is kept.
func (c *CA) ReplaceWithSuccessor() (old string, err error) {
	if current, err := OpenCA(c.dir); err != nil || current.Fingerprint() != c.Fingerprint() {
		return "", errors.Join(fmt.Errorf("%s already contains a different CA", c.dir), err)
	}
	old = filepath.Join(c.dir, "until-"+time.Now().UTC().Format("20060102T150405Z"))
	if err := copyCA(old, c.dir); err != nil {
		return "", err
	}
	next := nextDir(c.dir)
	for _, name := range []string{issuedFile, "ca.key", "ca.pem"} { // After a crash, either ReplaceWithSuccessor is repeated or OpenCA completes the renames.
		err := os.Rename(filepath.Join(next, name), filepath.Join(c.dir, name))
		if err != nil && (name != issuedFile || !errors.Is(err, fs.ErrNotExist)) {
			return old, err
		}
	}
	return old, os.RemoveAll(next)
}

// finishSucceed completes a ReplaceWithSuccessor that was interrupted between renaming the key and the certificate. It reports whether it
// did.
func finishSucceed(dir string, key *ecdsa.PrivateKey) bool {
	b, err := os.ReadFile(filepath.Join(nextDir(dir), "ca.pem"))
	if err != nil {
		return false
	}
	cert, err := parseCert(b)
	return err == nil && key.PublicKey.Equal(cert.PublicKey) && os.Rename(filepath.Join(nextDir(dir), "ca.pem"), filepath.Join(dir, "ca.pem")) == nil
}

// Lock prevents other processes from replacing the CA until unlock is called. It fails immediately if another process holds the
// lock.
func (c *CA) Lock() (unlock func(), err error) {
	f, err := os.Open(c.dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("%s is in use by another ftctl ca command: %w", c.dir, err), f.Close())
	}
	return func() { _ = f.Close() }, nil // nothing was written to it
}

// Signed reports whether the certificate that a host presents is from this authority.
func (c *CA) Signed(k wire.HostKeys) bool { return IsFor(k.Certificate, k.Host, c.PEM()) }

// Names returns the sorted names of all holders of a certificate from this CA that has not expired at the given time. It
// returns nil for a CA created by the first release, which keeps no list.
func (c *CA) Names(now time.Time) ([]string, error) { return c.Holders(Trust{}, now) }

// Holders works like Names, but omits holders whose certificates t has revoked.
func (c *CA) Holders(t Trust, now time.Time) ([]string, error) {
	b, err := os.ReadFile(c.issuedPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var all []string
	for line := range strings.Lines(string(b)) {
		fields := strings.Fields(line)
		if len(fields) < 3 {
			continue
		}
		end, err := time.Parse(time.RFC3339, fields[2])
		if err != nil || now.Before(end) && !c.beganBefore(end, t.Since[ft.HostID(fields[0])]) {
			all = append(all, fields[0])
		}
	}
	slices.Sort(all)
	return slices.Compact(all), err
}

// beganBefore reports whether a certificate that expires at end certainly became valid before the time at. issuedFile records
// only the expiry, so the start is calculated from the fixed lifetime. That is impossible if the expiry was capped at the CA's
// own.
func (c *CA) beganBefore(end, at time.Time) bool {
	return end.Before(c.cert.NotAfter) && notBeforeFor(end.Add(-certLifetime)).Before(at)
}
