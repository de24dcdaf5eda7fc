package pki

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"ftagent/internal/base/connlimit"
	"ftagent/internal/ft"
)

const (
	// joinProtocol is the ALPN protocol of the exchange in which a new host joins the cluster.
	joinProtocol = "ftagent-join/1"
	joinTimeout  = 20 * time.Second
	// joinMax limits each message.
	joinMax = 64 << 10
)

// Request is the message with which a new host asks to join the cluster.
type Request struct {
	Secret []byte    `json:"secret"`
	Host   ft.HostID `json:"host"`
	CSR    []byte    `json:"csr"`
	// Gossip is the address:port at which others will reach the host. If the address is empty, the one from which the host
	// connects is used.
	Gossip  string `json:"gossip"`
	Version string `json:"version"`
	// Unlabelled is set if the host has no label such as a rack.
	Unlabelled bool `json:"unlabelled,omitempty"`
}

// Welcome is the response to a Request. It has the new host's certificate and the cluster's settings, or an error.
type Welcome struct {
	CA        []byte      `json:"ca"`
	Cert      []byte      `json:"cert"`
	GossipKey string      `json:"gossip_key"`
	Join      []string    `json:"join"`
	Voters    []ft.HostID `json:"voters"`
	// Settings holds the settings that are the same on all hosts, as TOML values by key.
	Settings map[string]string `json:"settings,omitempty"`
	// Cluster is the ID of the cluster. If it is empty, the new host learns the ID from the leader.
	Cluster ft.ClusterID `json:"cluster,omitempty"`
	// Address is the address from which the new host has connected.
	Address string `json:"address"`
	// Awaited is the number of hosts for which the invitation is still waiting, apart from this one.
	Awaited int    `json:"awaited,omitempty"`
	Error   string `json:"error,omitempty"`
	// NeedsRack is set if the error is ErrNeedsRack.
	NeedsRack bool `json:"needs_rack,omitempty"`
}

// ErrNeedsRack reports that a cluster with racks has refused a host without a label. The token stays valid.
var ErrNeedsRack = errors.New("the hosts of this cluster have racks, so this host needs one too")

// JoinServer admits new hosts to the cluster while Serve runs. Each host sends one Request and receives one Welcome.
type JoinServer struct {
	CA    *CA
	Token Token
	// Cert is the certificate that the server presents. It must be signed by CA.
	Cert tls.Certificate
	// Names are the hosts that may join. If it is empty, the token is bound to the first hosts that use it.
	Names []ft.HostID
	// Admit returns the settings that a host receives in addition to its certificate, or an error if the host may not join.
	Admit func(r Request, from net.IP) (Welcome, error)

	// mu makes the server handle one request at a time, and guards the following fields.
	mu sync.Mutex
	// remaining is how many more hosts may join, and total is how many may join in all.
	remaining int
	total     int
	// bound has the names to which the token is bound. The value is true once that host has joined.
	bound map[ft.HostID]bool
}

// These constants limit the concurrent connections, in total and per address.
const (
	joinConns           = 64
	joinConnsPerAddress = 8
)

// Serve handles join requests on ln until n hosts have joined, the token has expired or parent ends. It closes ln and returns
// how many hosts have joined. If Names is set, n is ignored, and Serve waits for those hosts.
func (d *JoinServer) Serve(parent context.Context, ln net.Listener, n int) (int, error) {
	ctx, cancel := context.WithDeadline(parent, d.Token.Expires)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = ln.Close() })()
	config := &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{joinProtocol}, Certificates: []tls.Certificate{d.Cert}}
	n = d.setLimit(n)
	limited := connlimit.Listener(ln, joinConns, joinConnsPerAddress)
	var all sync.WaitGroup
	var acceptErr error
	for {
		c, err := limited.Accept()
		if err != nil {
			if ctx.Err() == nil {
				acceptErr = err
			}
			break
		}
		all.Go(func() { // Handle connections concurrently, so that a stalled client delays no other.
			if d.answer(ctx, tls.Server(c, config)) {
				cancel()
			}
		})
	}
	cancel()
	all.Wait()
	joined := n - d.remaining
	if joined < n && errors.Is(parent.Err(), context.Canceled) {
		return joined, parent.Err()
	}
	return joined, acceptErr
}

// setLimit initialises and returns the number of hosts that may join, which is n unless Names is set.
func (d *JoinServer) setLimit(n int) int {
	d.bound = map[ft.HostID]bool{}
	for _, h := range d.Names {
		d.bound[h] = false
	}
	if len(d.Names) > 0 {
		n = len(d.bound)
	}
	d.remaining = n
	d.total = n
	return n
}

// answer handles one connection, and reports whether all expected hosts have now joined.
func (d *JoinServer) answer(ctx context.Context, c *tls.Conn) (allJoined bool) {
	defer func() { _ = c.Close() }() // everything was sent
	stopCloseOnCancel := context.AfterFunc(ctx, func() { _ = c.Close() })
	var r Request
	err := c.SetDeadline(time.Now().Add(joinTimeout))
	if err == nil {
		err = c.HandshakeContext(ctx)
	}
	if err == nil {
		err = json.NewDecoder(io.LimitReader(c, joinMax)).Decode(&r)
	}
	if !stopCloseOnCancel() || err != nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.remaining == 0 {
		return true
	}
	w, err := d.welcome(r, addressOf(c.RemoteAddr()))
	if err != nil {
		w = Welcome{Error: err.Error(), NeedsRack: errors.Is(err, ErrNeedsRack)}
	}
	if errors.Join(err, json.NewEncoder(c).Encode(w)) == nil {
		d.remaining--
		d.bound[r.Host] = true
	}
	return d.remaining == 0
}

// welcome checks a request against the token, and issues the new host's certificate.
func (d *JoinServer) welcome(r Request, from net.IP) (Welcome, error) {
	if subtle.ConstantTimeCompare(r.Secret, d.Token.Secret[:]) != 1 {
		return Welcome{}, errors.New("this token does not match the current invitation; get a new one with ftctl cluster invite")
	}
	if time.Now().After(d.Token.Expires) {
		return Welcome{}, errors.New("the token has expired; get a new one with ftctl cluster invite")
	}
	if err := d.checkName(r.Host); err != nil {
		return Welcome{}, err
	}
	w, err := d.Admit(r, from)
	if err != nil {
		return w, err
	}
	addresses := []net.IP{from}
	if host, _, err := net.SplitHostPort(r.Gossip); err == nil {
		if ip := net.ParseIP(host); ip != nil && !ip.Equal(from) {
			addresses = append(addresses, ip)
		}
	}
	cert, err := d.CA.Issue(r.Host, r.CSR, addresses)
	if err != nil {
		return w, err
	}
	w.CA = cert.CA
	w.Cert = cert.Cert
	w.Address = from.String()
	w.Awaited = d.remaining - 1
	d.bound[r.Host] = false // Bind the token now, so that only this host can retry if the response is lost.
	return w, nil
}

// checkName returns an error if the host has already joined with the token, or the token is bound to other hosts.
func (d *JoinServer) checkName(h ft.HostID) error {
	joined, bound := d.bound[h]
	if joined {
		return fmt.Errorf("%s has already joined with this token; get a new one with ftctl cluster invite %s", h, h)
	}
	if bound || len(d.bound) < d.total {
		return nil
	}
	var names []string
	for _, b := range slices.Sorted(maps.Keys(d.bound)) {
		names = append(names, string(b))
	}
	return fmt.Errorf("this token is for %s, not for %s; set the new host's name with --name", strings.Join(names, ", "), h)
}

func addressOf(a net.Addr) net.IP {
	if t, ok := a.(*net.TCPAddr); ok {
		return t.IP
	}
	return nil
}

// Join sends a new host's request to the address in the token, and returns the response.
func Join(ctx context.Context, t Token, r Request) (Welcome, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	dialer := tls.Dialer{Config: &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{joinProtocol},
		// The new host has no CA yet, so it accepts only the one whose fingerprint is in the token.
		InsecureSkipVerify: true, //nolint:gosec // pinned below
		VerifyConnection:   func(s tls.ConnectionState) error { return verifyPinnedCA(s, t.CA) },
	}}
	conn, err := dialer.DialContext(ctx, "tcp", t.Address)
	if err != nil {
		return Welcome{}, fmt.Errorf("join through %s: %w. Is ftctl cluster invite still running on that host, and is its port open?", t.Address, err)
	}
	defer func() { _ = conn.Close() }() // everything was sent
	if err := conn.SetDeadline(time.Now().Add(joinTimeout)); err != nil {
		return Welcome{}, err
	}
	r.Secret = t.Secret[:]
	if err := json.NewEncoder(conn).Encode(r); err != nil {
		return Welcome{}, fmt.Errorf("join: %s: %w", t.Address, err)
	}
	var w Welcome
	if err := json.NewDecoder(io.LimitReader(conn, joinMax)).Decode(&w); err != nil {
		return Welcome{}, fmt.Errorf("join: %s: %w", t.Address, err)
	}
	if w.NeedsRack {
		return Welcome{}, ErrNeedsRack
	}
	if w.Error != "" {
		return Welcome{}, fmt.Errorf("%s refused the join request: %s", t.Address, w.Error)
	}
	return w, nil
}

// verifyPinnedCA returns an error unless the peer's chain includes the CA with this fingerprint, and that CA has signed the peer's
// certificate.
func verifyPinnedCA(s tls.ConnectionState, fingerprint [sha256.Size]byte) error {
	for _, c := range s.PeerCertificates[1:] {
		if sha256.Sum256(c.Raw) != fingerprint {
			continue
		}
		roots := x509.NewCertPool()
		roots.AddCert(c)
		_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
		return err
	}
	return errors.New("the responding host does not belong to the cluster that issued the token: do not continue")
}
