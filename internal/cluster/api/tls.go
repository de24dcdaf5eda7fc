package api

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Credentials are the certificate and key that one end of a connection presents, and the authorities that it trusts,
// all as PEM.
type Credentials struct{ CA, Cert, Key []byte }

// TLSOptions specify the credentials of an agent or an operator, and which peer certificates it accepts.
type TLSOptions struct {
	// CA, Cert and Key are file paths. If Read is set, they are used only in error messages.
	CA, Cert, Key string
	// Read returns the current credentials. If it is nil, they are read from the files.
	Read func() (Credentials, error)
	// Host is the name that our own certificate must have. It is empty for an operator, whose certificate may have any name.
	Host ft.HostID
	// Member reports whether one of the names belongs to a host of the cluster. A member's client certificate is accepted even
	// after it has expired. If Member is nil, expired client certificates are never accepted.
	Member func(names []string) bool
	// Withdrawn reports whether a certificate has been revoked. It is called only for certificates that are otherwise valid,
	// and may be nil.
	Withdrawn func(*x509.Certificate) bool
}

// LoadTLS calls NewTLS with the credentials in three PEM files.
func LoadTLS(ca, cert, key string, host ft.HostID) (server, client *tls.Config, err error) {
	return NewTLS(TLSOptions{CA: ca, Cert: cert, Key: key, Host: host})
}

// NewTLS returns the server and client configurations for mutual TLS 1.3.
//
// The CA certificates, the certificate and the key are read again for each handshake. If the new ones are invalid, the previous
// ones stay in use.
//
// Members of the cluster accept each other's expired certificates. Otherwise an expiry would isolate hosts, and an isolated
// host pauses its guests.
func NewTLS(o TLSOptions) (server, client *tls.Config, err error) {
	id := &identity{o: o}
	if o.Read == nil {
		id.o.Read = id.readFiles
	}
	if _, err := id.current(); err != nil {
		return nil, nil, err
	}
	base := tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{httpProtocol},
		// Without session resumption, every connection is authenticated with the current certificates.
		SessionTicketsDisabled: true,
	}
	server, client = base.Clone(), base.Clone()
	server.ClientAuth = tls.RequireAnyClientCert
	server.VerifyConnection = id.verifyClient
	server.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return id.ownCertificate() }
	client.InsecureSkipVerify = true //nolint:gosec // verifyServer verifies against the current CAs
	client.VerifyConnection = id.verifyServer
	client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return id.ownCertificate() }
	return server, client, nil
}

// identity is a certificate with its key and the trusted authorities. It is read again for each handshake.
type identity struct {
	o TLSOptions

	mu       sync.Mutex
	loaded   *loaded     // loaded is nil until valid credentials have been read.
	lastRead Credentials // lastRead holds the credentials that were read last, whether or not they are valid.
}

// loaded holds parsed and validated credentials.
type loaded struct {
	cert tls.Certificate
	pool *x509.CertPool
}

func (id *identity) ownCertificate() (*tls.Certificate, error) {
	l, err := id.current()
	if err != nil {
		return nil, err
	}
	return &l.cert, nil
}

// current reads the credentials again, and returns the latest valid ones. It fails only if there have never been any.
func (id *identity) current() (*loaded, error) {
	id.mu.Lock()
	defer id.mu.Unlock()
	latest, err := id.o.Read()
	if err == nil && (id.loaded == nil || !latest.equal(id.lastRead)) {
		id.lastRead = latest
		var l *loaded
		if l, err = id.load(latest); err == nil {
			id.loaded = l
		}
	}
	if id.loaded != nil {
		return id.loaded, nil // If the new files are incomplete or invalid, these are the previous credentials.
	}
	return nil, err
}

func (c Credentials) equal(o Credentials) bool {
	return bytes.Equal(c.CA, o.CA) && bytes.Equal(c.Cert, o.Cert) && bytes.Equal(c.Key, o.Key)
}

func (id *identity) readFiles() (c Credentials, err error) {
	for _, f := range []struct {
		what, name string
		to         *[]byte
	}{{"ca", id.o.CA, &c.CA}, {"cert", id.o.Cert, &c.Cert}, {"key", id.o.Key, &c.Key}} {
		if *f.to, err = readFile(f.what, f.name); err != nil {
			return c, err
		}
	}
	return c, nil
}

func (id *identity) load(from Credentials) (*loaded, error) {
	l := &loaded{pool: x509.NewCertPool()}
	if !l.pool.AppendCertsFromPEM(from.CA) {
		return nil, fmt.Errorf("tls: ca %s: the file contains no PEM certificate", id.o.CA)
	}
	var err error
	if l.cert, err = tls.X509KeyPair(from.Cert, from.Key); err != nil {
		return nil, fmt.Errorf("tls: cert %s with key %s: %s", id.o.Cert, id.o.Key, strings.TrimPrefix(err.Error(), "tls: "))
	}
	if err := id.check(l, time.Now()); err != nil {
		return nil, fmt.Errorf("tls: cert %s: %w", id.o.Cert, err)
	}
	return l, nil
}

// check returns an error if every handshake with this certificate would fail.
func (id *identity) check(l *loaded, now time.Time) error {
	leaf := l.cert.Leaf
	switch {
	// An empty Host means that the certificate is an operator's, which must not have expired. A host's may have.
	case now.After(leaf.NotAfter) && id.o.Host == "":
		return fmt.Errorf("expired on %s: renew it", leaf.NotAfter.Format(time.DateTime+" MST"))
	case now.Before(leaf.NotBefore):
		return fmt.Errorf("not valid before %s: check this host's clock", leaf.NotBefore.Format(time.DateTime+" MST"))
	case id.o.Host != "" && !slices.Contains(leaf.DNSNames, string(id.o.Host)):
		return errors.New(wrongNameText(leaf.DNSNames, id.o.Host) + ": it needs that DNS name")
	}
	chain := []*x509.Certificate{leaf}
	for _, der := range l.cert.Certificate[1:] {
		if ic, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, ic)
		}
	}
	uses := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if id.o.Host != "" {
		uses = append(uses, x509.ExtKeyUsageServerAuth)
	}
	for _, use := range uses {
		if err := verifyChain(chain, l.pool, use, now, id.o.Host != ""); err != nil {
			return fmt.Errorf("not accepted: %s", rejectionReason(err))
		}
	}
	return nil
}

// verifyClient decides whether a server accepts a client.
func (id *identity) verifyClient(s tls.ConnectionState) error {
	if err := checkProtocol(s); err != nil {
		return err
	}
	chain := s.PeerCertificates
	return id.verify(chain, x509.ExtKeyUsageClientAuth, id.o.Member != nil && id.o.Member(certNames(chain)))
}

// verifyServer decides whether a client accepts a server. An operator does not accept expired certificates.
func (id *identity) verifyServer(s tls.ConnectionState) error {
	chain := s.PeerCertificates
	err := id.verify(chain, x509.ExtKeyUsageServerAuth, id.o.Host != "")
	if err == nil {
		err = chain[0].VerifyHostname(s.ServerName)
	}
	if err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}

// verify returns an error unless a peer's certificate is signed by a trusted CA and has not been revoked. allowExpired is
// passed to verifyChain.
func (id *identity) verify(chain []*x509.Certificate, use x509.ExtKeyUsage, allowExpired bool) error {
	l, err := id.current()
	if err != nil {
		return err
	}
	if err := verifyChain(chain, l.pool, use, time.Now(), allowExpired); err != nil {
		return err
	}
	if id.o.Withdrawn != nil && id.o.Withdrawn(chain[0]) {
		return errWithdrawn
	}
	return nil
}

var errWithdrawn = errors.New("it was withdrawn, or replaced by a newer certificate with the same name")

// verifyChain returns an error unless a certificate chain is valid for the given use at the time now. If allowExpired is true,
// it is enough that the chain was valid when the certificate was issued. That covers both an expired certificate and a local
// clock that has jumped back.
func verifyChain(chain []*x509.Certificate, roots *x509.CertPool, use x509.ExtKeyUsage, now time.Time, allowExpired bool) error {
	o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{use}}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	leaf := *chain[0] // Copy the certificate, because all connections share the original. Then remove the critical extensions that this package handles.
	leaf.UnhandledCriticalExtensions = slices.DeleteFunc(slices.Clone(leaf.UnhandledCriticalExtensions), wire.RoleExtension.Id.Equal)
	leaf.UnhandledCriticalExtensions = slices.DeleteFunc(leaf.UnhandledCriticalExtensions, wire.ArchiveExtensionID.Equal) // see checkProtocol
	_, err := leaf.Verify(o)
	if e, ok := errors.AsType[x509.CertificateInvalidError](err); ok && e.Reason == x509.Expired && allowExpired {
		o.CurrentTime = leaf.NotBefore
		_, err = leaf.Verify(o)
	}
	return err
}

// rejectionReason returns the reason why a certificate was not accepted, in fewer words than x509.
func rejectionReason(err error) string {
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return "it is not signed by the cluster's CA"
	}
	return strings.TrimPrefix(err.Error(), "x509: ")
}

// wrongNameText returns the message for a certificate that has the given names instead of the claimed one.
func wrongNameText(names []string, claimed ft.HostID) string {
	if len(names) == 0 {
		return fmt.Sprintf("certificate contains no host name, expected %s", claimed)
	}
	return fmt.Sprintf("certificate is for %s, not %s", strings.Join(names, ", "), claimed)
}

func readFile(what, name string) ([]byte, error) {
	if name == "" {
		return nil, fmt.Errorf("tls: %s: no file is configured", what)
	}
	b, err := text.ReadFile(name)
	if err != nil {
		return nil, fmt.Errorf("tls: %s %s: %w", what, name, text.WithoutPath(err))
	}
	return b, nil
}
