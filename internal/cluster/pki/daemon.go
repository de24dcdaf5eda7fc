package pki

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"ftagent/internal/ft"
)

// handshakeTimeout limits the TLS handshake with which CheckLibvirtLoaded probes libvirt's daemon.
const handshakeTimeout = 3 * time.Second

// This file checks whether the libvirt daemon has loaded the host's current certificates, by probing it with a TLS handshake.
//
// libvirt frees its credentials when it reloads them, even if a handshake is still using them. A probe and a reload must
// therefore never overlap. They exclude each other with a lock on the agent's data directory.

// Exclusively runs install, which may reload libvirt's credentials, while no agent is probing libvirt with Store.CheckLibvirtLoaded.
func (s *Store) Exclusively(install func() error) error {
	dir, err := os.Open(filepath.Dir(s.path))
	if err != nil {
		return install() // No agent has ever run on this host.
	}
	defer func() { _ = dir.Close() }() // Closing releases the lock.
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", dir.Name(), err)
	}
	return install()
}

// disconnectsPath returns the path of a file that exists while withdrawn hosts may still have connections to libvirt.
func (s *Store) disconnectsPath() string { return filepath.Join(filepath.Dir(s.path), "disconnect") }

// BeginDisconnects records that the connections of withdrawn hosts to libvirt must be closed. Call it before libvirt's files change,
// so that the agent never reports the change as complete while such a connection is open.
func (s *Store) BeginDisconnects() error {
	// O_EXCL keeps root from following a symbolic link in the agent's directory.
	f, err := os.OpenFile(s.disconnectsPath(), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist) { // Without the directory, no agent has ever run on this host.
		return nil
	}
	if err != nil {
		return err
	}
	return f.Close()
}

// EndDisconnects records that no withdrawn host is connected to libvirt.
func (s *Store) EndDisconnects() error {
	if !s.AwaitsDisconnects() {
		return nil
	}
	return os.Remove(s.disconnectsPath())
}

// AwaitsDisconnects reports whether BeginDisconnects was called after the last EndDisconnects, by any process.
func (s *Store) AwaitsDisconnects() bool {
	_, err := os.Lstat(s.disconnectsPath())
	return err == nil
}

// CheckLibvirtLoaded calls the function CheckLibvirtLoaded for this host. While new files are being installed, it returns an error instead of
// probing libvirt.
func (s *Store) CheckLibvirtLoaded(ctx context.Context, uri string, c Credentials) error {
	dir, err := os.Open(filepath.Dir(s.path))
	if err != nil {
		return fmt.Errorf("cannot be checked (%w)", err)
	}
	defer func() { _ = dir.Close() }() // Closing releases the lock.
	if syscall.Flock(int(dir.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) != nil {
		return errors.New("is receiving its new certificates")
	}
	return CheckLibvirtLoaded(ctx, uri, s.host, c)
}

// CheckLibvirtLoaded returns an error if this host's libvirt daemon, which listens at uri, still uses an older certificate or older CAs
// of the cluster than those in c. It finds out with a TLS handshake, in which the daemon presents its certificate and names its
// CAs before it needs a client certificate.
//
// It returns nil if the daemon does not use TLS, is not listening, or uses a certificate that is not this cluster's. The error
// text has no subject, so that the caller can add one.
func CheckLibvirtLoaded(ctx context.Context, uri string, host ft.HostID, c Credentials) error {
	u, err := url.Parse(uri)
	if err != nil || u.Scheme != "qemu+tls" && u.Scheme != "qemu" {
		return nil // The daemon is not reached over TLS.
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "16514")))
	if err != nil {
		return nil // A daemon that is not listening cannot accept an old key.
	}
	defer func() { _ = conn.Close() }() // only read from
	var presented *x509.Certificate
	var acceptedCAs [][]byte
	err = tls.Client(conn, &tls.Config{
		MinVersion:         tls.VersionTLS12,
		InsecureSkipVerify: true, //nolint:gosec // nothing is sent
		VerifyConnection:   func(s tls.ConnectionState) error { presented = s.PeerCertificates[0]; return nil },
		GetClientCertificate: func(r *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			acceptedCAs = r.AcceptableCAs
			// The probe has what it needs, so abort the handshake.
			return nil, errors.New("that was all")
		},
	}).HandshakeContext(ctx)
	if presented == nil {
		return fmt.Errorf("did not present its certificate (%w)", err)
	}
	own, err := parseCert(c.Cert)
	if err != nil {
		return err
	}
	authorities := ParseCertificates(c.CA)
	isOurs := slices.ContainsFunc(authorities, func(ca *x509.Certificate) bool { return presented.CheckSignatureFrom(ca) == nil })
	if !isOurs || !slices.Contains(presented.DNSNames, string(host)) {
		return nil // libvirt is configured with other certificate files.
	}
	notAccepted := func(ca *x509.Certificate) bool {
		return !slices.ContainsFunc(acceptedCAs, func(name []byte) bool { return bytes.Equal(name, ca.RawSubject) })
	}
	casDiffer := len(acceptedCAs) > 0 && (len(acceptedCAs) != len(authorities) || slices.ContainsFunc(authorities, notAccepted))
	if !presented.Equal(own) || casDiffer {
		return errors.New("has not loaded its new certificates")
	}
	return nil
}
