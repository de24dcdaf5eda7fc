package agent

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io/fs"
	"path"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"ftagent/internal/api"
	"ftagent/internal/checkup"
	"ftagent/internal/config"
	"ftagent/internal/control"
	"ftagent/internal/ft"
	"ftagent/internal/membership"
	"ftagent/internal/pki"
	"ftagent/internal/protect"
	"ftagent/internal/wire"
)

// keysAPI keeps this host's certificates and the cluster's gossip keys, and shares them with the other hosts.
type keysAPI struct {
	*membership.Cluster
	gossipKeys [][]byte   // of the configuration
	store      *pki.Store // nil: no certificates
	contacts   *contacts
	log        zerolog.Logger

	serverTLS, clientTLS *tls.Config // nil: no certificates

	// The following are set before the agent runs.
	peers *peers
	lead  *control.Controller
	root  fs.FS // of this host's files

	changing sync.Mutex                       // held while the gossip key changes
	waits    atomic.Pointer[[]wire.KeyAnswer] // the hosts that still need the old gossip key
}

// HasIdentity reports whether a host has a certificate with its key, in its files or in its data directory.
func HasIdentity(c *config.Config) bool {
	if !c.TLS.On() {
		return false
	}
	s, err := pki.OpenStore(c.Host.Name, pki.Files{CA: c.TLS.CA, Cert: c.TLS.Cert, Key: c.TLS.Key}, c.Cluster.DataDir)
	if err != nil {
		return false
	}
	cert, key, err := s.Identity()
	if err == nil {
		_, err = tls.X509KeyPair(cert, key)
	}
	return err == nil
}

// openKeys opens the store with this host's certificate and the authorities that it trusts.
func openKeys(in *membership.Cluster, c *config.Config, gossipKeys [][]byte, log zerolog.Logger) (*keysAPI, error) {
	b := &keysAPI{Cluster: in, gossipKeys: gossipKeys, contacts: openContacts(c.Cluster.DataDir, log), log: log}
	if !c.TLS.On() {
		return b, nil
	}
	var err error
	if b.store, err = pki.OpenStore(in.Host, pki.Files{CA: c.TLS.CA, Cert: c.TLS.Cert, Key: c.TLS.Key}, c.Cluster.DataDir); err != nil {
		log.Error().Err(err).Msg("certificate of this host: the files in [tls] are used, because they are newer")
	}
	b.serverTLS, b.clientTLS, err = api.NewTLS(api.TLSOptions{
		CA: c.TLS.CA, Cert: c.TLS.Cert, Key: c.TLS.Key, Read: b.credentials, Host: in.Host, Member: in.IsMember, Withdrawn: b.withdrawn,
	})
	return b, err
}

// withdrawn reports whether a certificate that somebody presents was revoked or replaced. A certificate that replaces
// others does so from now on.
func (b *keysAPI) withdrawn(c *x509.Certificate) bool {
	if err := b.store.See(c); err != nil {
		b.log.Error().Err(err).Str("name", c.Subject.CommonName).Msg("a new certificate was not noted: earlier ones of the name stay valid")
	}
	return b.store.Withdrawn(c)
}

func (b *keysAPI) credentials() (c api.Credentials, err error) {
	if c.CA, err = b.store.Authorities(); err == nil {
		c.Cert, c.Key, err = b.store.Identity()
	}
	return c, err
}

var errNoKeys = &ft.Fault{Code: ft.FaultRefused, Text: "this host has no certificates: [tls] is not set", Hint: "ftctl cluster init creates them"}

// Keys returns this host's certificate, with a request for the next one.
func (b *keysAPI) Keys(context.Context) (wire.HostKeys, error) {
	if b.store == nil {
		return wire.HostKeys{}, errNoKeys
	}
	k, err := b.store.Ask()
	k.Behind = b.behind()
	return k, err
}

// behind names the files of libvirt and QEMU that have not been updated to the newest certificates yet.
func (b *keysAPI) behind() string {
	c, err := b.credentials()
	if err != nil {
		return ""
	}
	var late []string
	for _, f := range []struct{ ca, cert string }{{protect.CertificatesDir[1:] + "/ca-cert.pem", checkup.QEMUCert[1:]}, {checkup.LibvirtCA, checkup.LibvirtCert}} {
		ca, err := fs.ReadFile(b.root, f.ca)
		if err != nil {
			continue
		}
		cert, err := fs.ReadFile(b.root, f.cert)
		if err == nil && pki.IsFor(cert, b.Host, c.CA) && !(bytes.Equal(ca, c.CA) && bytes.Equal(cert, c.Cert)) {
			late = append(late, "/"+path.Dir(f.cert))
		}
	}
	if len(late) == 0 {
		return ""
	}
	return "earlier certificates are in " + strings.Join(late, " and ") + ": ftctl ca install"
}

// KeyRound asks all members that can be reached.
func (b *keysAPI) KeyRound(ctx context.Context) (wire.KeyRound, error) {
	if b.store == nil {
		return wire.KeyRound{}, errNoKeys
	}
	ctx, cancel := context.WithTimeout(ctx, membership.RoundTimeout)
	defer cancel()
	r := wire.KeyRound{Trust: b.store.Trust()}
	for _, m := range b.Gossip.Members() {
		r.Hosts = append(r.Hosts, wire.KeyAnswer{Host: m.Host, State: m.State})
	}
	membership.AskEach(r.Hosts, func(h *wire.KeyAnswer) {
		if h.State == ft.StateDead {
			h.Error = "it is away"
			return
		}
		k, err := b.keysOf(ctx, h.Host)
		if err == nil {
			h.Keys = &k
			return
		}
		h.Error, h.TooOld = err.Error(), api.IsTooOld(err)
	})
	return r, nil
}

func (b *keysAPI) keysOf(ctx context.Context, h ft.HostID) (wire.HostKeys, error) {
	if h == b.Host {
		return b.Keys(ctx)
	}
	return b.peers.To(h).Keys(ctx)
}

// TakeCertificate starts to use a new certificate, or forwards it to the host that it is for.
func (b *keysAPI) TakeCertificate(ctx context.Context, c wire.HostCertificate) error {
	if c.Host != b.Host {
		if _, ok := b.Member(c.Host); !ok {
			return input("certificate: %q is not a host", c.Host)
		}
		return b.peers.To(c.Host).GiveCertificate(ctx, c)
	}
	if b.store == nil {
		return errNoKeys
	}
	if err := b.store.Take(c.Certificate); err != nil {
		return &ft.Fault{Code: ft.FaultRefused, Text: err.Error()}
	}
	b.peers.Close() // new connections present the new certificate
	b.log.Info().Time("until", b.Certificate().NotAfter).Msg("this host has a new certificate")
	return nil
}

// Certificate returns the certificate that this host presents now; nil without TLS.
func (b *keysAPI) Certificate() *x509.Certificate {
	if b.clientTLS == nil {
		return nil
	}
	c, err := b.clientTLS.GetClientCertificate(nil)
	if err != nil {
		return nil
	}
	return c.Leaf
}

// shownNow returns the certificates that this host presents and trusts now, by the kind of file that holds them.
func (b *keysAPI) shownNow() (map[string][]byte, error) {
	if b.store == nil {
		return nil, nil
	}
	c, err := b.credentials()
	return map[string][]byte{"ca": c.CA, "cert": c.Cert}, err
}
