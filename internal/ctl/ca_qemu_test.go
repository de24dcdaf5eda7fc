package ctl

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/base/tier"
	"ftagent/internal/cluster/pki"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// accepts reports whether a file of authorities accepts a certificate.
func accepts(t *testing.T, authorities string, c *x509.Certificate) bool {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(read(t, authorities)))
	_, err := c.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	return err == nil
}

// pairIn loads a certificate with its key.
func pairIn(t *testing.T, root, cert, key string) *x509.Certificate {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(filepath.Join(root, cert), filepath.Join(root, key))
	if err != nil {
		t.Fatal(err)
	}
	return pair.Leaf
}

// wantOwnKey checks that below root, QEMU has a key that only QEMU accepts, and that libvirt's is root's alone.
func wantOwnKey(t *testing.T, root string) {
	t.Helper()
	for _, end := range pki.Ends() {
		cert, key := pki.QEMUFiles(end)
		qemu := pairIn(t, root, cert, key)
		cert, key = pki.LibvirtFiles(end)
		host := pairIn(t, root, cert, key)
		if bytes.Equal(qemu.RawSubjectPublicKeyInfo, host.RawSubjectPublicKeyInfo) || bytes.Equal(qemu.RawSubject, host.RawSubject) {
			t.Errorf("as a %s, QEMU has the key or the subject of its host: %v", end, qemu.Subject)
		}
		if accepts(t, filepath.Join(root, pki.LibvirtCA), qemu) {
			t.Errorf("libvirt accepts the certificate that QEMU has as a %s", end)
		}
		if ca := filepath.Join(root, pki.QEMUCA); !accepts(t, ca, qemu) || !accepts(t, ca, host) || qemu.VerifyHostname(host.DNSNames[0]) != nil {
			t.Errorf("QEMU does not accept QEMU, by its host's name, or the relay, as a %s", end)
		}
		if st, err := os.Stat(filepath.Join(root, key)); err != nil || st.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v: want it for root alone", key, st.Mode(), err)
		}
	}
}

func TestAJoiningHostsQEMUHasItsOwnKey(t *testing.T) {
	first, second := hostFiles(t), hostFiles(t)
	if errs, code := command(t.Context(), io.Discard, new(int), "cluster", "init", "--config", first, "--name", "host-a", "--rack", "r1", "--address", "127.0.0.1"); code != 0 {
		t.Fatalf("init: exit %d: %s", code, errs)
	}
	token, invited := inviteTo(t, &keyed{}, first, "host-b")
	if errs, code := command(t.Context(), io.Discard, new(int), "join", token, "--config", second, "--name", "host-b", "--rack", "r2", "--libvirt"); code != 0 || <-invited != 0 {
		t.Fatalf("join: exit %d: %s", code, errs)
	}
	wantOwnKey(t, filepath.Dir(second))
}

// releasedCluster is four hosts whose files are as a released version has written them. Each installs what it has received whenever it
// is asked for its keys.
type releasedCluster struct {
	*keyed
	dir    string
	behind func(wire.HostKeys) string
}

func newReleasedCluster(t *testing.T) *releasedCluster {
	t.Helper()
	c := &releasedCluster{keyed: &keyed{hosts: map[ft.HostID]*pki.Store{}}, dir: t.TempDir()}
	if _, err := pki.CreateCA(filepath.Join(c.dir, "ca"), "lab"); err != nil {
		t.Fatal(err)
	}
	ca := withoutQEMUAuthority(t, filepath.Join(c.dir, "ca"))
	for _, h := range []ft.HostID{"host-a", "host-b", "host-c", "host-d"} {
		c.hosts[h] = deployed(t, ca, c.dir, h)
		root := filepath.Join(c.dir, string(h))
		id, err := c.hosts[h].Credentials()
		if err != nil {
			t.Fatal(err)
		}
		files, err := id.Files()
		if err != nil {
			t.Fatal(err)
		}
		config := strings.NewReplacer("NAME", string(h), "DIR", root).Replace(
			"[host]\nname = 'NAME'\n[cluster]\ndata_dir = 'DIR'\n[tls]\nca = 'DIR/ca.pem'\ncert = 'DIR/host.pem'\nkey = 'DIR/host.key'\n")
		for _, f := range append(files, pki.File{Path: "ftagent.toml", Content: []byte(config)}) {
			path := filepath.Join(root, f.Path)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, f.Content, 0o640); err != nil {
				t.Fatal(err)
			}
		}
	}
	c.change = func(k *wire.HostKeys) {
		if out, code := c.run(t, filepath.Join(c.dir, string(k.Host)), "install"); code != 0 {
			t.Errorf("install on %s: exit %d: %s", k.Host, code, out)
		}
		if c.behind != nil {
			k.Behind = c.behind(*k)
		}
	}
	return c
}

// withoutQEMUAuthority replaces the certificate of the CA in dir with one that embeds no CA for QEMU, and opens the CA.
func withoutQEMUAuthority(t *testing.T, dir string) *pki.CA {
	t.Helper()
	file := filepath.Join(dir, "ca.pem")
	pair, err := tls.LoadX509KeyPair(file, filepath.Join(dir, "ca.key"))
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificate(rand.Reader, pair.Leaf, pair.Leaf, pair.Leaf.PublicKey, pair.PrivateKey) // omits unknown extensions
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o644); err != nil {
		t.Fatal(err)
	}
	ca, err := pki.OpenCA(dir)
	if err != nil {
		t.Fatal(err)
	}
	return ca
}

// run runs ftctl ca on the machine whose files are below root.
func (c *releasedCluster) run(t *testing.T, root string, args ...string) (string, int) {
	t.Helper()
	var out bytes.Buffer
	code := Run(t.Context(), Options{
		Args: append([]string{"ca", "--config", filepath.Join(root, "ftagent.toml")}, args...), Stdout: &out, Stderr: &out, Root: root,
		Connect: func(Target) (Cluster, error) { return c.keyed, nil },
	})
	return out.String(), code
}

// One command gives QEMU its own key and ends the one that it had. It is not done before each host has given up the old CA.
func TestARotationRepairsAReleasedCluster(t *testing.T) {
	tier.Check(t)
	synctest.Test(t, func(t *testing.T) {
		c := newReleasedCluster(t)
		b := filepath.Join(c.dir, "host-b")
		cert, key := pki.QEMUFiles("client")
		old := pairIn(t, b, cert, key)
		c.behind = func(k wire.HostKeys) string {
			if k.Host == "host-c" && k.Trust == 2 {
				return "libvirt has not loaded its new certificates"
			}
			return ""
		}
		if out, code := c.run(t, c.dir, "rotate"); code != exit.Failed || !strings.Contains(out, "host-c: libvirt has not loaded") {
			t.Errorf("while one libvirt trusts the old CA: exit %d, %q", code, out)
		}
		c.behind = nil
		if out, code := c.run(t, c.dir, "rotate"); code != 0 || len(c.gave) != 4 {
			t.Fatalf("again: exit %d, %q, renewed %v: want the same rotation finished", code, out, c.gave)
		}
		for _, then := range []string{"renew --due", "renew", "rotate"} {
			if out, code := c.run(t, c.dir, strings.Fields(then)...); code != 0 {
				t.Fatalf("%s: exit %d, %q", then, code, out)
			}
			for h := range c.hosts {
				root := filepath.Join(c.dir, string(h))
				if out, code := c.run(t, root, "install"); code != 0 {
					t.Fatalf("install: exit %d, %q", code, out)
				}
				wantOwnKey(t, root)
				for _, ca := range []string{"ca.pem", pki.LibvirtCA, pki.QEMUCA} {
					if accepts(t, filepath.Join(root, ca), old) {
						t.Errorf("after %s, %s of %s accepts the old key", then, ca, h)
					}
				}
			}
		}
	})
}
