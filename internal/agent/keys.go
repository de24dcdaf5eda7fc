package agent

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io/fs"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/membership"
	"ftagent/internal/cluster/pki"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control"
	"ftagent/internal/relay"
)

// keysAPI manages this host's certificates and the cluster's gossip keys, and exchanges them with the other hosts.
type keysAPI struct {
	*membership.Cluster
	gossipKeys [][]byte   // the keys from gossip.key_file
	store      *pki.Store // nil if [tls] is not set
	contacts   *contacts
	log        zerolog.Logger

	libvirtURI string // the URI at which other hosts reach this host's libvirt

	serverTLS, clientTLS *tls.Config // nil if [tls] is not set

	// The following are set before the agent runs.
	peers *peers
	lead  *control.Controller
	root  fs.FS // this host's root file system
	// relay and replicas are nil if the host has no relay or cannot have replicas.
	relay    relay.Control
	replicas interface {
		WithEarlierCertificates(context.Context) ([]string, error)
	}

	keyChangeLock sync.Mutex                       // held while the gossip key changes
	awaitedHosts  atomic.Pointer[[]wire.KeyAnswer] // the hosts that still need the old gossip key
}

// HasIdentity reports whether a host has a certificate and the matching key, either in the files of [tls] or in its data
// directory.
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
func openKeys(cluster *membership.Cluster, c *config.Config, gossipKeys [][]byte, log zerolog.Logger) (*keysAPI, error) {
	b := &keysAPI{Cluster: cluster, gossipKeys: gossipKeys, libvirtURI: c.MigrationURI(), contacts: openContacts(c.Cluster.DataDir, log), log: log}
	if !c.TLS.On() {
		return b, nil
	}
	var err error
	if b.store, err = pki.OpenStore(cluster.Host, pki.Files{CA: c.TLS.CA, Cert: c.TLS.Cert, Key: c.TLS.Key}, c.Cluster.DataDir); err != nil {
		log.Error().Err(err).Msg("using this host's certificate from the files in [tls], because they are newer")
	}
	b.serverTLS, b.clientTLS, err = api.NewTLS(api.TLSOptions{
		CA: c.TLS.CA, Cert: c.TLS.Cert, Key: c.TLS.Key, Read: b.credentials, Host: cluster.Host, Member: cluster.IsMember, Withdrawn: b.isRevoked,
	})
	return b, err
}

// isRevoked reports whether the certificate that a peer presents has been revoked or replaced. It also records the certificate,
// so that a new one invalidates the earlier certificates with the same name from now on.
func (b *keysAPI) isRevoked(c *x509.Certificate) bool {
	if err := b.store.RecordEdition(c); err != nil {
		b.log.Error().Err(err).Str("name", c.Subject.CommonName).Msg("could not record a new certificate: earlier certificates with this name remain valid")
	}
	return b.store.Withdrawn(c)
}

func (b *keysAPI) credentials() (c api.Credentials, err error) {
	if c.CA, err = b.store.Authorities(); err == nil {
		c.Cert, c.Key, err = b.store.Identity()
	}
	return c, err
}

// exportsTLS returns the TLS configuration with which the agent connects to a QEMU's NBD server, or nil if this host has no
// certificates. It also trusts the CAs in QEMU's files below root.
func (b *keysAPI) exportsTLS(root fs.FS, files config.TLS) (*tls.Config, error) {
	if b.store == nil {
		return nil, nil
	}
	read := func() (api.Credentials, error) {
		c, err := b.credentials()
		c.CA = pki.QEMUTrusts(root, c.CA)
		return c, err
	}
	_, client, err := api.NewTLS(api.TLSOptions{CA: files.CA, Cert: files.Cert, Key: files.Key, Read: read, Host: b.Host, Withdrawn: b.store.Withdrawn})
	return client, err
}

var errNoKeys = &ft.Fault{Code: ft.FaultRefused, Text: "this host has no certificates: [tls] is not set", Hint: "ftctl cluster init creates them"}

// Keys returns this host's certificate, with a signing request for the next one.
func (b *keysAPI) Keys(ctx context.Context) (wire.HostKeys, error) {
	if b.store == nil {
		return wire.HostKeys{}, errNoKeys
	}
	k, err := b.store.RenewalRequest()
	k.Behind = b.oldCertificateUser(ctx)
	return k, err
}

// KeyRound collects the certificates of all hosts. A host that cannot be queried is listed with an error.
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
			h.Error = "it is offline"
			return
		}
		k, err := b.keysOf(ctx, h.Host)
		if err == nil {
			h.Keys = &k
			return
		}
		h.Error = err.Error()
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
			return inputError("certificate: %q is not a host", c.Host)
		}
		return b.peers.To(c.Host).GiveCertificate(ctx, c)
	}
	if b.store == nil {
		return errNoKeys
	}
	if err := b.store.AcceptCertificates(c.Certificate); err != nil {
		return &ft.Fault{Code: ft.FaultRefused, Text: err.Error()}
	}
	b.peers.Close() // new connections present the new certificate
	b.log.Info().Time("until", b.Certificate().NotAfter).Msg("this host has a new certificate")
	return nil
}

// Certificate returns the certificate that this host currently presents, or nil without TLS.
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

// currentCertificates returns the certificates that this host currently presents ("cert") and trusts ("ca"). It returns nil
// without TLS.
func (b *keysAPI) currentCertificates() (map[string][]byte, error) {
	if b.store == nil {
		return nil, nil
	}
	c, err := b.credentials()
	return map[string][]byte{"ca": c.CA, "cert": c.Cert}, err
}
