package pki

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// An operator can issue another certificate for an existing name. The old certificate cannot be revoked at that moment, because
// its holder may be running and needs it until the new one is installed. Instead, each such certificate has a higher edition
// number, and a host that has seen a newer edition refuses all older ones.
//
// A renewed certificate keeps the edition of its predecessor, because only the holder of the predecessor's key can obtain it.

// editionID identifies the X.509 extension that holds a certificate's edition. The extension is not critical, so libvirt and QEMU
// ignore it. A certificate without it has edition 0.
var editionID = asn1.ObjectIdentifier{2, 25, 1207715203}

func editionOf(c *x509.Certificate) (n int64) {
	for _, e := range c.Extensions {
		if e.Id.Equal(editionID) {
			_, _ = asn1.Unmarshal(e.Value, &n) // The certificate is signed, so the value was written by setEdition.
		}
	}
	return n
}

// setEdition adds the edition extension to a certificate template, unless the edition is 0.
func setEdition(c *x509.Certificate, n int64) error {
	if n == 0 {
		return nil
	}
	b, err := asn1.Marshal(n)
	c.ExtraExtensions = append(c.ExtraExtensions, pkix.Extension{Id: editionID, Value: b})
	return err
}

// nextEdition returns the edition for a new certificate, which is higher than that of every certificate issued for the name so
// far.
func (c *CA) nextEdition(name string) (int64, error) {
	b, err := os.ReadFile(c.issuedPath())
	if errors.Is(err, fs.ErrNotExist) {
		return time.Now().UnixNano(), nil // A CA created by the first release has no list, so use the time, which only grows.
	}
	next := int64(0)
	for lines := bufio.NewScanner(bytes.NewReader(b)); lines.Scan(); {
		fields := strings.Fields(lines.Text())
		if len(fields) < 3 || fields[0] != name {
			continue
		}
		edition := int64(0)
		if len(fields) > 3 {
			edition, _ = strconv.ParseInt(fields[3], 10, 64)
		}
		next = max(next, edition+1)
	}
	return next, err
}

// holder returns a key that identifies the owner of a certificate. Users get a prefix, because a user may have the same name as
// a host.
func holder(c *x509.Certificate) string {
	if len(c.DNSNames) == 0 {
		return "person " + c.Subject.CommonName
	}
	return c.DNSNames[0]
}

const (
	// recentDuration is how long after its first sighting a replacing certificate is included in every exchange with other hosts. All
	// running hosts receive it much sooner.
	recentDuration = 5 * time.Minute
	// recentMax limits the number of recently seen certificates in one exchange, so that the request stays small.
	recentMax = 200
	// olderMax is how many older certificates each exchange also includes, for hosts that were offline or are new.
	olderMax = 50
)

// RecordEdition records a certificate if it has the highest edition seen so far for its holder. The store then treats lower editions as
// revoked. The caller must have verified that a trusted CA has signed the certificate.
func (s *Store) RecordEdition(c *x509.Certificate) error {
	if editionOf(c) == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.newest(c); known != nil && editionOf(known) >= editionOf(c) {
		return nil
	}
	updated := s.received
	updated.Newest = maps.Clone(updated.Newest)
	if updated.Newest == nil {
		updated.Newest = map[string][]byte{}
	}
	updated.Newest[holder(c)] = c.Raw
	if s.recentSeenAt == nil {
		s.recentSeenAt = map[string]time.Time{}
	}
	s.recentSeenAt[holder(c)] = time.Now()
	return s.save(updated)
}

// newest returns the certificate with the highest edition that has been seen for the holder of c. It returns nil if the holder
// has only had one certificate, or if the recorded one is not signed by a trusted CA, for example because this host belonged to
// another cluster at the time. The caller must hold mu.
func (s *Store) newest(c *x509.Certificate) *x509.Certificate {
	der := s.received.Newest[holder(c)]
	if der == nil {
		return nil
	}
	file, err := s.fileCache.readPEM("ca", s.files.CA)
	if err != nil {
		return nil
	}
	ca := s.authorities(file)
	if known, ok := s.signatureChecks[holder(c)]; ok && bytes.Equal(known.der, der) && bytes.Equal(known.authorities, ca) {
		return known.cert
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil || !signedBy(cert, ca) {
		cert = nil
	}
	if s.signatureChecks == nil {
		s.signatureChecks = map[string]signatureChecks{}
	}
	s.signatureChecks[holder(c)] = signatureChecks{der, ca, cert}
	return cert
}

// NewestEditions returns certificates (DER) that have replaced earlier editions, to be sent to other hosts. It returns the recently
// seen ones and a random selection of the older ones.
func (s *Store) NewestEditions() (all [][]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.recentSeenAt, func(_ string, at time.Time) bool { return time.Since(at) > recentDuration })
	names := slices.SortedFunc(maps.Keys(s.recentSeenAt), func(a, b string) int {
		return cmp.Or(s.recentSeenAt[b].Compare(s.recentSeenAt[a]), cmp.Compare(a, b))
	})
	for _, n := range names[:min(len(names), recentMax)] {
		all = append(all, s.received.Newest[n])
	}
	isRecent := func(name string) bool {
		_, ok := s.recentSeenAt[name]
		return ok
	}
	older := slices.DeleteFunc(slices.Sorted(maps.Keys(s.received.Newest)), isRecent)
	if len(older) > olderMax {
		from := rand.IntN(len(older))
		older = slices.Concat(older[from:], older[:from])[:olderMax]
	}
	for _, n := range older {
		all = append(all, s.received.Newest[n])
	}
	return all
}

// RecordEditions records the certificates that NewestEditions has returned on another host.
func (s *Store) RecordEditions(all [][]byte) error {
	ca, err := s.Authorities()
	if err != nil {
		return err
	}
	for _, der := range all {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return err
		}
		if !signedBy(c, ca) {
			continue // Its CA is no longer trusted, or not yet.
		}
		if err := s.RecordEdition(c); err != nil {
			return err
		}
	}
	return nil
}

func signedBy(c *x509.Certificate, authorities []byte) bool {
	return slices.ContainsFunc(ParseCertificates(authorities), func(ca *x509.Certificate) bool { return c.CheckSignatureFrom(ca) == nil })
}
