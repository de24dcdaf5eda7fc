package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

const (
	// caLifetime and certLifetime are the lifetimes of a CA and of the certificates that it issues.
	caLifetime   = 20 * 365 * 24 * time.Hour
	certLifetime = 2 * 365 * 24 * time.Hour
	// backdating is how long before its time of issue a certificate becomes valid, to allow for clock differences.
	backdating = time.Hour
)

// CA is a certificate authority whose certificate and key are stored in a directory as ca.pem and ca.key.
type CA struct {
	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// Certificate is the result of a signing request, in PEM format. It contains nothing secret.
type Certificate struct {
	CA   []byte // CA is the certificate of the issuing CA.
	Cert []byte // Cert is the issued certificate. For a host, the certificate for its QEMU may follow; see Split.
}

// caNamePrefix is the prefix of the common name of every cluster CA.
const caNamePrefix = "ftagent cluster "

// CreateCA creates a CA in a directory. It fails if the directory already has one, and never replaces existing files.
func CreateCA(dir, cluster string) (*CA, error) {
	return create(dir, caNamePrefix+cluster)
}

// create creates a CA with the given common name. The CA's certificate embeds a second CA for QEMU.
func create(dir, name string) (*CA, error) {
	if _, err := os.Stat(filepath.Join(dir, "ca.key")); !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s already contains a CA that its cluster's hosts trust: use that CA, or remove the directory", dir)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("authority: %w", err)
	}
	now := time.Now()
	tmpl := &x509.Certificate{
		SerialNumber: serial(), Subject: pkix.Name{CommonName: name},
		NotBefore: now.Add(-backdating), NotAfter: now.Add(caLifetime),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	if err := addQEMUAuthority(tmpl, key); err != nil {
		return nil, fmt.Errorf("authority: %w", err)
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, &key.PublicKey, key)
	if err != nil {
		return nil, fmt.Errorf("authority: %w", err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("authority: %w", err)
	}
	if err := writeNew(filepath.Join(dir, "ca.key"), encode("PRIVATE KEY", private), 0o600); err != nil {
		return nil, err
	}
	if err := writeNew(filepath.Join(dir, "ca.pem"), encode("CERTIFICATE", der), 0o644); err != nil {
		return nil, err
	}
	if err := writeNew(filepath.Join(dir, issuedFile), nil, 0o600); err != nil {
		return nil, err
	}
	return OpenCA(dir)
}

// OpenCA reads the CA in a directory. If a crash has interrupted ReplaceWithSuccessor, it completes the replacement. If there is no CA, the
// error matches fs.ErrNotExist.
func OpenCA(dir string) (*CA, error) {
	certPEM, err := text.ReadFile(filepath.Join(dir, "ca.pem"))
	if err != nil {
		return nil, noCA(dir, err)
	}
	keyPEM, err := text.ReadFile(filepath.Join(dir, "ca.key"))
	if err != nil {
		return nil, noCA(dir, err)
	}
	cert, err := parseCert(certPEM)
	if err != nil {
		return nil, fmt.Errorf("CA in %s: %w", dir, err)
	}
	key, err := parseKey(keyPEM)
	if err != nil {
		return nil, fmt.Errorf("CA in %s: %w", dir, err)
	}
	if !key.PublicKey.Equal(cert.PublicKey) {
		if finishSucceed(dir, key) {
			return OpenCA(dir)
		}
		return nil, fmt.Errorf("CA in %s: ca.key does not match ca.pem", dir)
	}
	return &CA{dir: dir, cert: cert, key: key}, nil
}

func noCA(dir string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return &noAuthority{dir}
	}
	return err
}

// noAuthority means that a directory has no authority. It matches fs.ErrNotExist.
type noAuthority struct{ dir string }

func (e *noAuthority) Error() string {
	return fmt.Sprintf("no CA in %s: the CA is on the host where ftctl cluster init was run", e.dir)
}
func (e *noAuthority) Unwrap() error { return fs.ErrNotExist }

// PEM returns the authority's certificate.
func (c *CA) PEM() []byte { return encode("CERTIFICATE", c.cert.Raw) }

// Fingerprint identifies the authority: it is the SHA-256 hash of its certificate.
func (c *CA) Fingerprint() [sha256.Size]byte { return sha256.Sum256(c.cert.Raw) }

// Issue signs a host's certificate request. The certificate has the host's name and the addresses at which others reach it, and
// only the public key is taken from the request. As soon as the certificate is used, all earlier certificates of the host
// become invalid.
func (c *CA) Issue(host ft.HostID, request []byte, addresses []net.IP) (Certificate, error) {
	edition, err := c.nextEdition(string(host))
	if err != nil {
		return Certificate{}, err
	}
	return c.issueHost(host, request, addresses, edition)
}

// issueHost issues a host certificate with the given edition, a number by which a certificate supersedes earlier ones for the
// same name (see edition.go). If the request includes one for QEMU and the CA supports that, QEMU's certificate is appended.
func (c *CA) issueHost(host ft.HostID, request []byte, addresses []net.IP, edition int64) (Certificate, error) {
	tmpl := &x509.Certificate{
		DNSNames: []string{string(host)}, IPAddresses: addresses,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	issued, err := c.issue(string(host), request, tmpl, edition)
	if _, qemu := Split(request); err == nil && qemu != nil && c.ServesQEMU() {
		qemu, err = c.issueQEMU(tmpl, qemu)
		issued.Cert = append(issued.Cert, qemu...)
	}
	return issued, err
}

// IssueRole signs the certificate request of a user or a program, and grants it a role. The certificate has no DNS name, so it
// cannot be used as a host's. It has a critical extension, so only ftagent accepts it.
func (c *CA) IssueRole(name string, role wire.Access, request []byte) (Certificate, error) {
	roleURI, err := url.Parse(wire.RoleURI + role.String())
	if err != nil {
		return Certificate{}, fmt.Errorf("certificate: %w", err)
	}
	edition, err := c.nextEdition(name)
	if err != nil {
		return Certificate{}, err
	}
	return c.issue(name, request, &x509.Certificate{
		URIs: []*url.URL{roleURI}, ExtraExtensions: []pkix.Extension{wire.RoleExtension}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, edition)
}

// issue signs a request and records the certificate in issuedFile. tmpl specifies what the certificate is for, and issue fills
// in its other fields.
func (c *CA) issue(name string, request []byte, tmpl *x509.Certificate, edition int64) (Certificate, error) {
	if err := ft.CheckName(name); err != nil {
		return Certificate{}, fmt.Errorf("certificate: %w", err)
	}
	r, err := parseRequest(request)
	if err != nil {
		return Certificate{}, err
	}
	now := time.Now()
	end := now.Add(certLifetime)
	if c.cert.NotAfter.Before(end) {
		end = c.cert.NotAfter // A certificate cannot be valid for longer than its CA.
	}
	if now.After(end) {
		return Certificate{}, fmt.Errorf("certificate of %s: the CA in %s expired on %s; run ftctl ca rotate to replace it", name, c.dir, end.Format(time.DateOnly))
	}
	tmpl.SerialNumber = serial()
	tmpl.Subject = pkix.Name{CommonName: name}
	tmpl.NotBefore = notBeforeFor(now)
	tmpl.NotAfter = end
	tmpl.KeyUsage = x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment
	if err := setEdition(tmpl, edition); err != nil {
		return Certificate{}, err
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, c.cert, r.PublicKey, c.key)
	if err == nil {
		err = c.recordIssued(name, tmpl, edition)
	}
	if err != nil {
		return Certificate{}, fmt.Errorf("certificate of %s: %w", name, err)
	}
	return Certificate{CA: c.PEM(), Cert: encode("CERTIFICATE", der)}, nil
}

// parseRequest parses the first request of a PEM text, and checks its signature.
func parseRequest(request []byte) (*x509.CertificateRequest, error) {
	block, _ := pem.Decode(request)
	if block == nil || block.Type != "CERTIFICATE REQUEST" {
		return nil, errors.New("certificate: the request is not a PEM certificate request")
	}
	r, err := x509.ParseCertificateRequest(block.Bytes)
	if err == nil {
		err = r.CheckSignature()
	}
	if err != nil {
		return nil, fmt.Errorf("certificate: request: %w", err)
	}
	return r, nil
}

// NewKey makes a private key, and a request for its certificate, both PEM.
func NewKey(host ft.HostID) (key, request []byte, err error) {
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("key: %w", err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(k)
	if err != nil {
		return nil, nil, fmt.Errorf("key: %w", err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: string(host)}}, k)
	if err != nil {
		return nil, nil, fmt.Errorf("request: %w", err)
	}
	return encode("PRIVATE KEY", private), encode("CERTIFICATE REQUEST", der), nil
}

func serial() *big.Int {
	b := make([]byte, 16)
	_, _ = rand.Read(b) // never fails
	return new(big.Int).SetBytes(b)
}

func encode(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

// ParseCertificate parses the first certificate of a PEM text.
func ParseCertificate(b []byte) (*x509.Certificate, error) { return parseCert(b) }

func parseCert(b []byte) (*x509.Certificate, error) {
	block, _ := pem.Decode(b)
	if block == nil {
		return nil, errors.New("no PEM certificate")
	}
	return x509.ParseCertificate(block.Bytes)
}

func parseKey(b []byte) (*ecdsa.PrivateKey, error) {
	block, _ := pem.Decode(b)
	if block == nil {
		return nil, errors.New("no PEM key")
	}
	k, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	key, ok := k.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("unsupported key type %T: expected ECDSA", k)
	}
	return key, nil
}

// issuedFile has a line for each certificate that was issued: its name, serial number, expiry, edition and kind.
const issuedFile = "issued"

// recordIssued appends a certificate to issuedFile.
func (c *CA) recordIssued(name string, t *x509.Certificate, edition int64) error {
	f, err := os.OpenFile(c.issuedPath(), os.O_WRONLY|os.O_APPEND, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // A CA created by the first release has no list, and an incomplete list would be useless.
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%s %x %s %d %s\n", name, t.SerialNumber, t.NotAfter.UTC().Format(time.RFC3339), edition, kindWord(t))
	return errors.Join(err, f.Sync(), f.Close()) // The line must be durable, or the next certificate for the name would not get a higher edition.
}

// HasIssued reports whether the CA has ever issued a certificate to the host. sure is false for a CA created by the first
// release, which keeps no list.
func (c *CA) HasIssued(host ft.HostID) (issued, sure bool, err error) {
	if _, err := os.Stat(c.issuedPath()); errors.Is(err, fs.ErrNotExist) {
		return false, false, nil
	}
	all, err := c.Names(time.Time{})
	return slices.Contains(all, string(host)), err == nil, err
}

func (c *CA) issuedPath() string { return filepath.Join(c.dir, issuedFile) }

// writeNew writes a file that must not exist yet.
func writeNew(path string, b []byte, mode fs.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return errors.Join(err, f.Sync(), f.Close())
}
