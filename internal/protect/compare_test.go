package protect

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/wire"
)

// withCertificate returns an agent's side of TLS connections.
func withCertificate(t *testing.T, name string) *tls.Config {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}}
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
	}}
}

// After a takeover, the host that was lost comes back with the disks that the guest had there. A new copy begins with
// them if they can be used, and otherwise with empty ones. (test/mirror compares them.)
func TestOldImagesAreUsed(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(p *host)
		kept   bool
	}{
		"as they were":     {func(*host) {}, true},
		"an image is gone": {func(p *host) { delete(p.Images, webImage) }, false},
		"QEMU does not accept them": {func(p *host) {
			first := true
			p.world.Started = func(q *qemusim.QEMU) {
				if first {
					q.Fail["nbd-server-start"] = "no, for once"
				}
				first = false
			}
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, mirrorShapes["by vhost, several disks"])
				if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				x, p := w.hosts["x"], w.hosts["p"]
				p.End(guestUUID) // its host loses power
				if err := x.halves.Promote(t.Context(), wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: guestUUID, Generation: 1}); err != nil {
					t.Fatal(err)
				}
				left, m := *p.mark(), *p.mark().Replication // see the agent's guard
				left.Role, m.State, m.Outdated, left.Replication = ft.RoleSecondary, ft.ProtectionUnprotected, true, &m
				if err := p.SetPair(t.Context(), guestUUID, &left); err != nil {
					t.Fatal(err)
				}
				tt.change(p)
				p.halves.o.Agent, p.Calls = withCertificate(t, "p"), nil
				o := mirrorOrder("", "p")
				o.Pair.Primary.Host = "x"
				if _, err := w.carry(t.Context(), t, o, false); err != nil {
					t.Fatal(err)
				}
				w.wantSwapped(t, "x", "p", 3, "its copy is on p again")
				if calls := strings.Join(p.Calls, " "); strings.Contains(calls, "create") == tt.kept {
					t.Errorf("libvirt was told to %s: want the old images used: %v", calls, tt.kept)
				}
			})
		})
	}
}
