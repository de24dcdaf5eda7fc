package ctl

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/cluster/pki"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

// fourKeyed returns an authority in dir/ca, and a cluster of four hosts with its certificates.
func fourKeyed(t *testing.T, dir string) (*pki.CA, *keyed) {
	t.Helper()
	ca, err := pki.CreateCA(filepath.Join(dir, "ca"), "lab")
	if err != nil {
		t.Fatal(err)
	}
	k := &keyed{hosts: map[ft.HostID]*pki.Store{}}
	for _, h := range []ft.HostID{"host-a", "host-b", "host-c", "host-d"} {
		k.hosts[h] = deployed(t, ca, dir, h)
	}
	return ca, k
}

// deployed returns a host with a certificate of the authority, in dir.
func deployed(t *testing.T, ca *pki.CA, dir string, h ft.HostID) *pki.Store {
	t.Helper()
	key, request, err := pki.NewKey(h)
	if err != nil {
		t.Fatal(err)
	}
	c, err := ca.Issue(h, request, []net.IP{net.IPv4(10, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	at := filepath.Join(dir, string(h))
	f := pki.Files{CA: filepath.Join(at, "ca.pem"), Cert: filepath.Join(at, "host.pem"), Key: filepath.Join(at, "host.key")}
	if err := os.MkdirAll(at, 0o755); err != nil {
		t.Fatal(err)
	}
	for path, b := range map[string][]byte{f.CA: c.CA, f.Cert: c.Cert, f.Key: key} {
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s, err := pki.OpenStore(h, f, at)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestCARotate(t *testing.T) {
	dir := t.TempDir()
	ca, err := pki.CreateCA(filepath.Join(dir, "ca"), "lab")
	if err != nil {
		t.Fatal(err)
	}
	host := func(h ft.HostID) *pki.Store { return deployed(t, ca, dir, h) }
	k := &keyed{hosts: map[ft.HostID]*pki.Store{"host-a": host("host-a"), "host-b": host("host-b"), "host-c": nil, "host-d": host("host-d")}}
	if _, err := ca.Issue("anna", must(pki.NewKey("anna")), nil); err != nil {
		t.Fatal(err)
	}
	run := func(args ...string) (string, int) {
		var out bytes.Buffer
		code := Run(t.Context(), Options{Args: append([]string{"ca"}, append(args, "--config", filepath.Join(dir, "ftagent.toml"))...), Stdout: &out, Stderr: &out, Connect: func(Target) (Cluster, error) { return k, nil }})
		return out.String(), code
	}
	authorities := func(h ft.HostID) int {
		t.Helper()
		b, err := k.hosts[h].Authorities()
		if err != nil {
			t.Fatal(err)
		}
		return bytes.Count(b, []byte("BEGIN CERTIFICATE"))
	}

	out, code := run("rotate")
	if code != exit.Failed || !strings.Contains(out, `host-c: it is offline\x1b[2J`) || authorities("host-a") != 2 || len(k.gave) > 0 {
		t.Errorf("while host-c is away: exit %d, %q, %d authorities, renewed %v", code, out, authorities("host-a"), k.gave)
	}

	// The host comes back and receives the new authority, and the daily run continues.
	k.hosts["host-c"] = host("host-c")
	if err := k.hosts["host-c"].TakeTrust(k.trust); err != nil {
		t.Fatal(err)
	}
	out, code = run("renew", "--due")
	if code != exit.Failed || !strings.Contains(out, "still have old ones: anna") || authorities("host-a") != 2 {
		t.Errorf("exit %d, %q: want all hosts renewed, and anna waited for", code, out)
	}
	if out, code := run("issue", "anna", "--role", "operator", "--out", dir); code != exit.Refused || !strings.Contains(out, "the CA is being replaced") {
		t.Errorf("another certificate from the old authority: exit %d, %q", code, out)
	}
	gave := len(k.gave)
	if _, code := run("renew", "host-b"); code != exit.Failed || !slices.Equal(k.gave[gave:], []ft.HostID{"host-b"}) {
		t.Errorf("renew host-b: exit %d, renewed %v", code, k.gave[gave:])
	}
	if out, code = run("rotate", "--without", "anna"); code != 0 {
		t.Errorf("exit %d, %q", code, out)
	}
	now, err := pki.OpenCA(filepath.Join(dir, "ca"))
	if err != nil || now.Fingerprint() == ca.Fingerprint() {
		t.Fatalf("the old authority is still in its place, %v", err)
	}
	for h, s := range k.hosts {
		is, err := s.RenewalRequest()
		if err != nil || !now.Signed(is) || authorities(h) != 1 {
			t.Errorf("%s: %v; certificate of the new authority: %v; it believes %d", h, err, now.Signed(is), authorities(h))
		}
	}
	if out, code := run("renew"); code != 0 || strings.Count(out, "new certificate, valid until") != 4 {
		t.Errorf("a renewal by the new one: exit %d, %q", code, out)
	}
}

func TestARotationWaitsForNoWithdrawnCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		ca, k := fourKeyed(t, dir)
		run := func(want int, args ...string) string {
			t.Helper()
			var out bytes.Buffer
			args = slices.Concat([]string{"ca"}, args, []string{"--config", filepath.Join(dir, "ftagent.toml")})
			if code := Run(t.Context(), Options{Args: args, Stdout: &out, Stderr: &out, Connect: func(Target) (Cluster, error) { return k, nil }}); code != want {
				t.Fatalf("%v: exit %d, want %d: %s", args, code, want, &out)
			}
			return out.String()
		}
		deployed(t, ca, dir, "gone")
		deployed(t, ca, dir, "back")
		<-time.After(time.Second)                          // certificates count in seconds
		for _, name := range []ft.HostID{"gone", "back"} { // This is what a host's second join does, which starts no rotation.
			trust, _ := pki.ReadTrust(k.trust, ca.PEM())
			next, err := ca.Withdraw(trust, name)
			if err == nil {
				_, err = k.GiveTrust(t.Context(), next)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		deployed(t, ca, t.TempDir(), "back")
		if out := run(exit.Failed, "rotate"); !strings.Contains(out, "still have old ones: back\n") {
			t.Errorf("got %q, want only the holder of a later certificate", out)
		}
		run(0, "rotate", "--without", "back")
	})
}

// must returns the request for a new key.
func must(_, request []byte, err error) []byte {
	if err != nil {
		panic(err)
	}
	return request
}

// A rotation waits for an operator's certificate. Those of the hosts are renewed meanwhile.
func TestARotationThatWaitsRenewsToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		ca, k := fourKeyed(t, dir)
		if _, err := ca.Issue("anna", must(pki.NewKey("anna")), nil); err != nil {
			t.Fatal(err)
		}
		run := func(args ...string) (string, int) {
			var out bytes.Buffer
			code := Run(t.Context(), Options{Args: append([]string{"ca"}, append(args, "--config", filepath.Join(dir, "ftagent.toml"))...), Stdout: &out, Stderr: &out, Connect: func(Target) (Cluster, error) { return k, nil }})
			return out.String(), code
		}
		for day := 0; day < 700; day += 10 {
			args := []string{"renew", "--due"}
			if day == 0 {
				args = []string{"rotate"}
			}
			if out, code := run(args...); code != exit.Failed || !strings.Contains(out, "still have old ones: anna") {
				t.Fatalf("day %d: exit %d: %s", day, code, out)
			}
			time.Sleep(10 * 24 * time.Hour)
		}
		if len(k.gave) != 2*4 {
			t.Errorf("%d certificates were issued in two years: want 2 a host", len(k.gave))
		}
	})
}
