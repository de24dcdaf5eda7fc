package pki

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// IsRenewalDue reports whether a certificate should be renewed: two thirds of its lifetime are over.
func IsRenewalDue(c *x509.Certificate, now time.Time) bool {
	return now.After(c.NotAfter.Add(-c.NotAfter.Sub(c.NotBefore) / 3))
}

// IsFor reports whether cert is a certificate for the host that one of the given CAs has signed. Both are in PEM format. It
// does not check the validity period.
func IsFor(cert []byte, host ft.HostID, authorities []byte) bool {
	c, err := parseCert(cert)
	if err != nil || !slices.Contains(c.DNSNames, string(host)) {
		return false
	}
	return signedBy(c, authorities)
}

// IsOurs reports whether a PEM text has at least one certificate, and every issuer is named like an ftagent cluster CA. It does
// not verify signatures.
func IsOurs(b []byte) bool {
	all := ParseCertificates(b)
	return len(all) > 0 && !slices.ContainsFunc(all, func(c *x509.Certificate) bool {
		return !strings.HasPrefix(c.Issuer.CommonName, caNamePrefix)
	})
}

// ParseCertificates returns the certificates in a PEM text, and ignores everything else.
func ParseCertificates(b []byte) (all []*x509.Certificate) {
	for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			all = append(all, c)
		}
	}
	return all
}

// signRequest signs a certificate request with the key of the host's current certificate, to show that the request comes from its
// holder.
func signRequest(request, key []byte) ([]byte, error) {
	k, err := parseKey(key)
	if err != nil {
		return nil, fmt.Errorf("this host's key: %w", err)
	}
	sum := sha256.Sum256(request)
	return ecdsa.SignASN1(rand.Reader, k, sum[:])
}

// Renew issues a host's next certificate, with the same name, addresses and edition (see edition.go) as the current one. The
// request must be signed with the current certificate's key. That certificate may have expired, but the trust list must not
// revoke it.
func (c *CA) Renew(keys wire.HostKeys, trust Trust) (Certificate, error) {
	old, err := c.verifyRenewal(keys, slices.Concat(c.PEM(), trust.Authorities))
	if err == nil && trust.Withdraws(old) {
		err = errors.New("its certificate was withdrawn: it must join again")
	}
	if err != nil {
		return Certificate{}, fmt.Errorf("renew the certificate of %s: %w", keys.Host, err)
	}
	return c.issueHost(keys.Host, keys.Request, old.IPAddresses, editionOf(old))
}

// verifyRenewal returns the host's current certificate, after checking that one of the CAs has issued it to the host and that its key
// has signed the request.
func (c *CA) verifyRenewal(keys wire.HostKeys, authorities []byte) (*x509.Certificate, error) {
	old, err := parseCert(keys.Certificate)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(old.DNSNames, string(keys.Host)) {
		return nil, fmt.Errorf("its certificate is for %v", old.DNSNames)
	}
	if !IsFor(keys.Certificate, keys.Host, authorities) {
		return nil, fmt.Errorf("its certificate was not issued by the CA in %s", c.dir)
	}
	sum := sha256.Sum256(keys.Request)
	if key, ok := old.PublicKey.(*ecdsa.PublicKey); !ok || !ecdsa.VerifyASN1(key, sum[:], keys.Proof) {
		return nil, errors.New("the request is not signed with the key of its certificate")
	}
	return old, nil
}

// IssuedAt returns the approximate time at which a certificate was issued. This is later than NotBefore, which allows for slow
// clocks.
func IssuedAt(c *x509.Certificate) time.Time { return c.NotBefore.Add(backdating) }
