package pki

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Trust is the cluster's trust list, which says which CAs are trusted and which certificates are revoked. The cluster's CA
// signs it, so any host may pass it on. The list with the highest Number applies.
type Trust struct {
	Number uint64 `json:"number"`
	// Authorities are the CAs that all hosts trust, oldest first, in PEM format. If it is empty, hosts trust the CAs in their
	// file tls.ca.
	Authorities []byte `json:"authorities,omitempty"`
	// Since revokes, for each listed name, all certificates that became valid before the given time.
	Since map[ft.HostID]time.Time `json:"since,omitempty"`
}

// ErrOldTrust means that a trust list is not newer than the current one. The caller should fetch the current list and derive
// the next one from it.
var ErrOldTrust = errors.New("it is not newer than the one that this host has")

// errReplaced reports an attempt to use a CA that is being replaced by a newer one.
var errReplaced = errors.New("a newer CA is replacing this one: run ftctl ca rotate on the host where the rotation was started")

// Withdraw returns the signed next version of the trust list t, which revokes all certificates issued to the host so far. Later
// certificates are valid.
func (c *CA) Withdraw(t Trust, host ft.HostID) (wire.SignedTrust, error) {
	since := map[ft.HostID]time.Time{}
	maps.Copy(since, t.Since) // Revocations never expire, because hosts accept each other's expired certificates.
	since[host] = notBeforeFor(time.Now())
	t.Since = since
	return c.signNext(t)
}

// Introduce returns the signed next version of the trust list t, which also trusts the given new CA. All CAs that t trusts
// remain trusted. If an earlier replacement was started and its CA was lost, some hosts may have certificates from that CA.
func (c *CA) Introduce(t Trust, next *CA) (wire.SignedTrust, error) {
	if len(t.Authorities) == 0 {
		t.Authorities = c.PEM()
	}
	t.Authorities = slices.Concat(t.Authorities, next.PEM())
	return c.signNext(t)
}

// TrustOnlySelf returns the signed next version of the trust list t, which trusts only this CA.
func (c *CA) TrustOnlySelf(t Trust) (wire.SignedTrust, error) {
	t.Authorities = c.PEM()
	return c.signNext(t)
}

// Knows reports whether the trust list includes a CA.
func (t Trust) Knows(c *CA) bool { return bytes.Contains(t.Authorities, c.PEM()) }

// signNext signs t with its number incremented.
func (c *CA) signNext(t Trust) (wire.SignedTrust, error) {
	t.Number++
	return c.sign(t)
}

// notBeforeFor returns the NotBefore time of a certificate that is issued at the given time.
func notBeforeFor(now time.Time) time.Time { return now.Add(-backdating).UTC().Truncate(time.Second) }

func (c *CA) sign(t Trust) (wire.SignedTrust, error) {
	b, err := json.Marshal(t)
	if err != nil {
		return wire.SignedTrust{}, err
	}
	sum := sha256.Sum256(b)
	s, err := ecdsa.SignASN1(rand.Reader, c.key, sum[:])
	return wire.SignedTrust{Trust: b, Signature: s}, err
}

// ReadTrust parses a trust list, after verifying that one of the given CAs (PEM) has signed it. An empty input gives the zero
// Trust, which is that of a cluster without a list.
func ReadTrust(s wire.SignedTrust, authorities []byte) (t Trust, err error) {
	if len(s.Trust) == 0 {
		return t, nil
	}
	if slices.ContainsFunc(ParseCertificates(authorities), func(ca *x509.Certificate) bool { return hasSigned(ca, s) }) {
		return t, json.Unmarshal(s.Trust, &t)
	}
	return t, errors.New("it is not signed by a CA of this cluster")
}

// hasSigned reports whether a CA has signed a trust list.
func hasSigned(ca *x509.Certificate, s wire.SignedTrust) bool {
	sum := sha256.Sum256(s.Trust)
	key, ok := ca.PublicKey.(*ecdsa.PublicKey)
	return ok && ecdsa.VerifyASN1(key, sum[:], s.Signature)
}

// authorityIndex returns the index of the first CA in the list for which matches returns true, or -1 if there is none. A newer CA
// has a higher index.
func (t Trust) authorityIndex(matches func(*x509.Certificate) bool) int {
	return slices.IndexFunc(ParseCertificates(t.Authorities), matches)
}

// dropsNewerCA reports whether the list next, whose signed form is s, omits a CA of t that is newer than its signer. Such a
// list comes from an old copy of the CA, which does not know that the CA is being replaced. Accepting it would cut off the hosts
// that have certificates from the newer CA.
func (t Trust) dropsNewerCA(next Trust, s wire.SignedTrust) bool {
	signer := t.authorityIndex(func(ca *x509.Certificate) bool { return hasSigned(ca, s) })
	for i, ca := range ParseCertificates(t.Authorities) {
		if signer >= 0 && i > signer && next.authorityIndex(ca.Equal) < 0 {
			return true
		}
	}
	return false
}

// Withdraws reports whether a certificate is revoked.
func (t Trust) Withdraws(c *x509.Certificate) bool {
	names := c.DNSNames
	if len(names) == 0 { // The certificate belongs to a user or a program.
		names = []string{c.Subject.CommonName}
	}
	for _, name := range names {
		if at, ok := t.Since[ft.HostID(name)]; ok && c.NotBefore.Before(at) {
			return true
		}
	}
	return false
}

// Withdrawn reports whether a certificate is revoked on this host, or was replaced by a newer one for its name.
func (s *Store) Withdrawn(c *x509.Certificate) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.trust.Withdraws(c) {
		return true
	}
	newest := s.newest(c)
	// The signature check exempts QEMU's certificates, which have no editions.
	return newest != nil && editionOf(newest) > editionOf(c) && signedBy(c, s.signatureChecks[holder(c)].authorities)
}

// WithdrawnNames returns the names whose certificates have ever been withdrawn. Some may have newer certificates that are valid.
func (s *Store) WithdrawnNames() []ft.HostID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.trust.Since))
}

// Trust returns the current signed trust list, to be passed to other hosts. It returns the zero value if there is none.
func (s *Store) Trust() wire.SignedTrust {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.received.Trust == nil {
		return wire.SignedTrust{}
	}
	return *s.received.Trust
}

// AuthoritiesOfTrust returns the number of CAs in the current trust list. It is 0 if the cluster's CA has never been replaced,
// and more than 1 during a replacement.
func (s *Store) AuthoritiesOfTrust() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(ParseCertificates(s.trust.Authorities))
}

// dropForeignTrust discards the stored trust list if no trusted CA has signed it. That happens when the host has moved to
// another cluster and tls.ca has changed. file is the content of tls.ca.
func (s *Store) dropForeignTrust(file []byte) {
	if s.received.Trust == nil {
		return
	}
	if _, err := ReadTrust(*s.received.Trust, s.authorities(file)); err != nil {
		s.received.Trust = nil
		s.received.TrustFor = nil
		s.trust = Trust{}
	}
}

// TakeTrust verifies a signed trust list, stores it and starts to use it. It returns ErrOldTrust if the list is not newer than
// the current one.
func (s *Store) TakeTrust(signed wire.SignedTrust) error {
	file, err := s.fileCache.readPEM("ca", s.files.CA)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.received.Trust != nil && bytes.Equal(signed.Trust, s.received.Trust.Trust) {
		return ErrOldTrust
	}
	s.dropForeignTrust(file)
	t, err := ReadTrust(signed, s.authorities(file))
	if err != nil {
		return fmt.Errorf("the cluster's trust list: %w", err)
	}
	if t.Number <= s.trust.Number {
		return ErrOldTrust
	}
	if bytes.Equal(s.authorities(file), s.trust.Authorities) && s.trust.dropsNewerCA(t, signed) {
		return errReplaced
	}
	updated := s.received
	updated.Trust = &signed
	updated.TrustFor = digestOf(file)
	if err := s.save(updated); err != nil {
		return err
	}
	s.trust = t
	return nil
}
