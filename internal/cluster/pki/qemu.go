package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"

	"ftagent/internal/ft"
)

// The QEMU process of every guest can read the key in QEMU's certificate directory. That key must not give access to the
// cluster, so its certificate comes from a second CA. QEMU and the relays trust that CA, but the agents' API and libvirt do
// not. See DESIGN.md.

// qemuAuthorityID identifies the extension of a cluster CA's certificate that holds the certificate of QEMU's CA. The CA of an
// upgraded cluster may not have it.
var qemuAuthorityID = asn1.ObjectIdentifier{2, 25, 1937204518}

// deriveQEMUKey derives QEMU's key from a host's key, or the key of QEMU's CA from that of the cluster CA. The derivation (HKDF) is
// one-way, so the result does not reveal k.
func deriveQEMUKey(k *ecdsa.PrivateKey) (*ecdsa.PrivateKey, error) {
	secret, err := k.Bytes()
	for err == nil {
		if secret, err = hkdf.Key(sha256.New, secret, nil, "ftagent: QEMU's key", sha256.Size); err != nil {
			break
		}
		// One value in 2^32 is too large for a P-256 key, and is hashed again.
		if derived, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), secret); err == nil {
			return derived, nil
		}
	}
	return nil, fmt.Errorf("QEMU's key: %w", err)
}

// deriveQEMUKeyPEM works like deriveQEMUKey, but takes and returns keys in PEM format.
func deriveQEMUKeyPEM(host []byte) ([]byte, error) {
	k, err := parseKey(host)
	if err == nil {
		k, err = deriveQEMUKey(k)
	}
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(k)
	return encode("PRIVATE KEY", der), err
}

// addQEMUAuthority creates QEMU's CA and embeds its certificate in the template of the cluster CA. key is the key of the
// cluster CA.
func addQEMUAuthority(cluster *x509.Certificate, key *ecdsa.PrivateKey) error {
	key, err := deriveQEMUKey(key)
	if err != nil {
		return err
	}
	tmpl := *cluster
	tmpl.SerialNumber = serial()
	tmpl.Subject = pkix.Name{CommonName: cluster.Subject.CommonName + " (QEMU)"}
	der, err := x509.CreateCertificate(rand.Reader, &tmpl, &tmpl, &key.PublicKey, key)
	cluster.ExtraExtensions = append(cluster.ExtraExtensions, pkix.Extension{Id: qemuAuthorityID, Value: der})
	return err
}

// qemuAuthorityOf returns the QEMU CA that is embedded in a cluster CA's certificate, or nil if there is none.
func qemuAuthorityOf(cluster *x509.Certificate) *x509.Certificate {
	for _, e := range cluster.Extensions {
		if e.Id.Equal(qemuAuthorityID) {
			c, _ := x509.ParseCertificate(e.Value) // The certificate is signed, so the value was written by addQEMUAuthority.
			return c
		}
	}
	return nil
}

// QEMUAuthorities returns the QEMU CAs that are embedded in the given cluster CAs. Both are in PEM format.
func QEMUAuthorities(cluster []byte) (all []byte) {
	for _, c := range ParseCertificates(cluster) {
		if q := qemuAuthorityOf(c); q != nil {
			all = append(all, encode("CERTIFICATE", q.Raw)...)
		}
	}
	return all
}

// ServesQEMU reports whether this CA issues separate certificates for QEMU.
func (c *CA) ServesQEMU() bool { return qemuAuthorityOf(c.cert) != nil }

// NewHostKey creates a host's private key and two certificate requests, all in PEM format. The first request is for the host
// and the second for its QEMU.
func NewHostKey(host ft.HostID) (key, requests []byte, err error) {
	if key, requests, err = NewKey(host); err != nil {
		return nil, nil, err
	}
	k, err := parseKey(key)
	if err == nil {
		k, err = deriveQEMUKey(k)
	}
	if err != nil {
		return nil, nil, err
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, k)
	return key, append(requests, encode("CERTIFICATE REQUEST", der)...), err
}

// Split separates a host's PEM requests or certificates into the host's own and QEMU's. qemu is nil if there is only one.
func Split(both []byte) (own, qemu []byte) {
	first, rest := pem.Decode(both)
	if second, _ := pem.Decode(rest); first != nil && second != nil {
		return pem.EncodeToMemory(first), pem.EncodeToMemory(second)
	}
	return both, nil
}

// issueQEMU signs the request for a host's QEMU, with the same names, addresses and validity as the host's certificate. The
// subject differs from the host's, because QEMU's server authorises clients by their subject.
func (c *CA) issueQEMU(host *x509.Certificate, request []byte) ([]byte, error) {
	r, err := parseRequest(request)
	if err != nil {
		return nil, err
	}
	key, err := deriveQEMUKey(c.key)
	if err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		SerialNumber: serial(), Subject: pkix.Name{CommonName: "QEMU on " + host.Subject.CommonName},
		DNSNames: host.DNSNames, IPAddresses: host.IPAddresses, NotBefore: host.NotBefore, NotAfter: host.NotAfter,
		KeyUsage: host.KeyUsage, ExtKeyUsage: host.ExtKeyUsage,
	}, qemuAuthorityOf(c.cert), r.PublicKey, key)
	if err != nil {
		return nil, fmt.Errorf("certificate of QEMU on %s: %w", host.Subject.CommonName, err)
	}
	return encode("CERTIFICATE", der), nil
}
