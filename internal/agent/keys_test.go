package agent_test

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/tier"
	"ftagent/internal/cluster/pki"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/gossip"
)

// authority issues the hosts' certificates as ftctl does.
func (c *cluster) authority() *pki.CA {
	c.t.Helper()
	ca, err := pki.CreateCA(filepath.Join(c.dir, "authority"), "test")
	if err != nil {
		c.t.Fatal(err)
	}
	for _, n := range c.nodes {
		key, request, err := pki.NewKey(n.name)
		if err != nil {
			c.t.Fatal(err)
		}
		cert, err := ca.Issue(n.name, request, nil)
		if err != nil {
			c.t.Fatal(err)
		}
		certFile, keyFile := c.ca.Paths(string(n.name))
		for path, b := range map[string][]byte{c.ca.File(): cert.CA, certFile: cert.Cert, keyFile: key} {
			if err := os.WriteFile(path, b, 0o600); err != nil {
				c.t.Fatal(err)
			}
		}
	}
	c.deployed = true
	return ca
}

// keys asks one host for the certificates of all hosts.
func (c *cluster) keys(at string) map[ft.HostID]wire.HostKeys {
	c.t.Helper()
	r, err := c.nodes[at].client.KeyRound(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	all := map[ft.HostID]wire.HostKeys{}
	for _, h := range r.Hosts {
		if h.Keys == nil {
			c.t.Fatalf("%s: %s", h.Host, h.Error)
		}
		all[h.Host] = *h.Keys
	}
	return all
}

func serial(t *testing.T, k wire.HostKeys) string {
	t.Helper()
	is, err := pki.ParseCertificate(k.Certificate)
	if err != nil {
		t.Fatal(err)
	}
	return is.SerialNumber.String()
}

// Every host gets a new certificate through one of them, while all are running.
func TestCertificatesAreRenewed(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		ca := c.authority()
		c.up()
		before := c.keys("b")
		for h, k := range before {
			cert, err := ca.Renew(k, pki.Trust{})
			if err != nil {
				t.Fatal(err)
			}
			if err := c.nodes["b"].client.GiveCertificate(t.Context(), wire.HostCertificate{Host: h, Certificate: cert.Cert}); err != nil {
				t.Fatalf("%s: %v", h, err)
			}
		}
		n := c.nodes["f"]
		c.stop(n)
		c.run(n)
		c.settled("b", len(everyone))
		after := c.keys("c")
		for h := range before {
			if serial(t, after[h]) == serial(t, before[h]) {
				t.Errorf("%s has its old certificate", h)
			}
		}
		leaf, err := pki.ParseCertificate(after["host-f"].Certificate)
		if err == nil {
			err = leaf.CheckSignatureFrom(mustParse(t, ca.PEM()))
		}
		if err != nil {
			t.Error(err)
		}
	})
}

func mustParse(t *testing.T, b []byte) *x509.Certificate {
	t.Helper()
	c, err := pki.ParseCertificate(b)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A host whose certificates are revoked is ignored by all hosts, even by one that was away.
func TestWithdrawnCertificate(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		ca := c.authority()
		c.up()
		away := c.nodes["d"]
		c.stop(away)
		elapse(10*time.Second, "the withdrawal must not have the second in which the certificates were issued")
		s, err := ca.Withdraw(pki.Trust{}, "host-f")
		if err != nil {
			t.Fatal(err)
		}
		missing, err := c.nodes["b"].client.GiveTrust(t.Context(), s)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(missing.Hosts, func(k wire.KeyAnswer) bool { return k.Host == away.name }) {
			t.Errorf("not reached: %+v, want host-d among them", missing.Hosts)
		}
		c.run(away)
		heard := func(at string) error {
			r, err := c.nodes[at].client.KeyRound(t.Context())
			if err != nil {
				return err
			}
			for _, h := range r.Hosts {
				if h.Host == "host-f" && h.Keys == nil && strings.Contains(h.Error, "withdrawn") {
					return nil
				}
			}
			return fmt.Errorf("%+v: want nothing of host-f", r.Hosts)
		}
		for _, at := range []string{"a", "d"} {
			c.within(2*shareSoon, "host-"+at+" believes host-f no longer", func() error { return heard(at) })
		}
	})
}

// shareSoon is how long after its start a host learns what it has missed.
const shareSoon = 5 * time.Second

// The gossip key changes while all hosts run. The old key stays valid until a host that was away is back. A host that
// was not waited for comes back with its certificate.
func TestTheGossipKeyChanges(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.authority()
		c.up()
		elapse(10*time.Second, "each host notes the addresses of the others")
		change := func(step wire.KeyStep, without []ft.HostID, waits ...ft.HostID) {
			t.Helper()
			is, err := c.nodes["b"].client.ChangeKeyring(t.Context(), wire.KeyringRequest{Without: without})
			if err != nil {
				t.Fatal(err)
			}
			var hosts []ft.HostID
			for _, h := range is.Waits {
				hosts = append(hosts, h.Host)
			}
			if is.Step != step || !slices.Equal(hosts, waits) {
				t.Fatalf("step %v, waits for %+v: want %v and %v", is.Step, is.Waits, step, waits)
			}
		}
		change(wire.KeySettled, nil)
		c.settled("b", len(everyone))

		away := c.nodes["f"]
		c.stop(away)
		change(wire.KeyAdded, nil, "host-f")
		if s, err := c.nodes["b"].client.Status(t.Context()); err != nil || !slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool { return a.Code == ft.AlarmKey && a.Host == "host-f" }) {
			t.Errorf("%v, alarms %+v: want host-f named", err, s.Alarms)
		}
		c.run(away)
		c.settled("b", len(everyone))
		c.within(3*time.Minute, "the change ends by itself", func() error {
			if s, err := c.nodes["b"].client.Status(t.Context()); err != nil || len(s.Alarms) > 0 {
				return fmt.Errorf("%w, alarms %+v", err, s.Alarms)
			}
			return nil
		})

		c.stop(away)
		change(wire.KeyAdded, nil, "host-f")
		change(wire.KeySettled, []ft.HostID{"host-f"})
		c.run(away)
		c.within(time.Minute, "host-f is back", func() error {
			s, err := c.nodes["b"].client.Status(t.Context())
			if i := slices.IndexFunc(s.Hosts, func(h overview.HostStatus) bool { return h.Name == "host-f" }); err != nil || i < 0 || s.Hosts[i].State != ft.StateAlive {
				return fmt.Errorf("%w, hosts %+v", err, s.Hosts)
			}
			return nil
		})

		stranger, err := gossip.New(gossip.Options{ // with the key of the beginning
			Host: "host-x", Transport: c.listen("10.0.9.9:7946"), Join: []string{c.nodes["a"].ip + ":7946"}, API: "10.0.9.9:7947",
			Keys: [][]byte{away.key}, Epoch: 1, Version: "test", Log: zerolog.Nop(),
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if err := stranger.Run(ctx); err != nil {
			t.Fatal(err)
		}
		s, err := c.nodes["b"].client.Status(t.Context())
		if err != nil || len(s.Hosts) != len(everyone) || len(stranger.Members()) > 1 {
			t.Errorf("%v: %d hosts, and a host with the old key hears %+v", err, len(s.Hosts), stranger.Members())
		}
	})
}

// The authority changes while all hosts run: at each step every host hears the others.
func TestTheAuthorityChanges(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		ca := c.authority()
		c.up()
		next, err := ca.CreateSuccessor()
		if err != nil {
			t.Fatal(err)
		}
		cl := c.nodes["b"].client
		give := func(s wire.SignedTrust, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			if missing, err := cl.GiveTrust(t.Context(), s); err != nil || len(missing.Hosts) > 0 {
				t.Fatalf("%v, not reached: %+v", err, missing.Hosts)
			}
		}
		give(ca.Introduce(pki.Trust{}, next))
		old := c.keys("b")
		for h, k := range old {
			cert, err := next.Renew(k, pki.Trust{Authorities: ca.PEM()})
			if err != nil {
				t.Fatal(err)
			}
			if err := cl.GiveCertificate(t.Context(), wire.HostCertificate{Host: h, Certificate: cert.Cert}); err != nil {
				t.Fatal(err)
			}
			c.keys("d") // every host answers every other one, with either certificate
		}
		give(next.TrustOnlySelf(pki.Trust{Number: 1}))
		for h, k := range c.keys("d") {
			if !next.Signed(k) {
				t.Errorf("%s has a certificate of the old authority", h)
			}
		}
		dead := c.leader("b")
		c.kill(dead)
		c.isolate(dead, false)
		c.run(dead)
		c.settled("b", len(everyone))
	})
}

// The agent may not write the files that QEMU reads. A host reports them while they are out of date.
func TestFilesOfQEMUThatAreBehind(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		ca := c.authority()
		n := c.nodes["a"]
		install := func(cert []byte) {
			n.files["etc/pki/qemu/ca-cert.pem"] = &fstest.MapFile{Data: append(ca.PEM(), pki.QEMUAuthorities(ca.PEM())...)}
			n.files["etc/pki/qemu/client-cert.pem"] = &fstest.MapFile{Data: cert}
		}
		file, _ := c.ca.Paths(string(n.name))
		first, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		install(first)
		c.up()
		behind := func() string { return c.keys("a")[n.name].Behind }
		if got := behind(); got != "" {
			t.Errorf("with the files of the beginning: %q", got)
		}
		next, err := ca.Renew(c.keys("a")[n.name], pki.Trust{})
		if err == nil {
			err = n.client.GiveCertificate(t.Context(), wire.HostCertificate{Host: n.name, Certificate: next.Cert})
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := behind(); !strings.Contains(got, "/etc/pki/qemu") {
			t.Errorf("with a new certificate: %q, want QEMU's files named", got)
		}
		own, _ := pki.Split(next.Cert)
		install(own)
		if got := behind(); got != "" {
			t.Errorf("with the new files: %q", got)
		}
	})
}

// A rotation, and so ftctl ca withdraw, waits for each host that is behind.
func TestAHostIsBehindUntilWithdrawnHostsAreDisconnected(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.authority()
		c.up()
		n := c.nodes["a"]
		cfg, err := c.parseConfig(n, c.configOf(n))
		if err != nil {
			t.Fatal(err)
		}
		store, err := pki.OpenStore(n.name, pki.Files{}, cfg.Cluster.DataDir)
		if err := errors.Join(err, store.BeginDisconnects()); err != nil {
			t.Fatal(err)
		}
		if got := c.keys("b")[n.name].Behind; !strings.Contains(got, "may still be connected to libvirt") {
			t.Errorf("after a failure: got %q", got)
		}
		if err := store.EndDisconnects(); err != nil {
			t.Fatal(err)
		}
		if got := c.keys("b")[n.name].Behind; got != "" {
			t.Errorf("after a success: got %q", got)
		}
	})
}

// A host is given a second certificate by hand. When it uses it, the first one is worthless for whoever has a copy.
func TestASecondCertificateEndsTheFirst(t *testing.T) {
	tier.Long(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		ca := c.authority()
		c.up()
		certFile, keyFile := c.ca.Paths("host-f")
		files := func() [2][]byte {
			t.Helper()
			cert, err := os.ReadFile(certFile)
			if err != nil {
				t.Fatal(err)
			}
			key, err := os.ReadFile(keyFile)
			if err != nil {
				t.Fatal(err)
			}
			return [2][]byte{cert, key}
		}
		install := func(f [2][]byte) {
			t.Helper()
			if err := errors.Join(os.WriteFile(certFile, f[0], 0o600), os.WriteFile(keyFile, f[1], 0o600)); err != nil {
				t.Fatal(err)
			}
			c.stop(c.nodes["f"])
			c.run(c.nodes["f"])
		}
		first := files()
		key, request, err := pki.NewKey("host-f")
		if err != nil {
			t.Fatal(err)
		}
		second, err := ca.Issue("host-f", request, nil)
		if err != nil {
			t.Fatal(err)
		}
		c.keys("a")          // the first one counts until the second is used
		c.stop(c.nodes["d"]) // it is away then
		install([2][]byte{second.Cert, key})
		c.settled("b", len(everyone)-1)
		elapse(10*time.Minute, "host-d is away")
		c.run(c.nodes["d"])
		c.settled("b", len(everyone))
		elapse(time.Minute, "the hosts exchange what they trust")
		install(first)
		for _, at := range []string{"a", "b", "c", "d", "e"} {
			c.within(time.Minute, "host-"+at+" refuses the first certificate", func() error {
				r, err := c.nodes[at].client.KeyRound(t.Context())
				if err != nil {
					return err
				}
				i := slices.IndexFunc(r.Hosts, func(h wire.KeyAnswer) bool { return h.Host == "host-f" })
				if i < 0 || r.Hosts[i].Keys != nil || !strings.Contains(r.Hosts[i].Error, "replaced by a newer certificate") {
					return fmt.Errorf("%+v", r.Hosts)
				}
				return nil
			})
		}
	})
}
