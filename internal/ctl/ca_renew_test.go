package ctl

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/cluster/pki"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// keyed is a cluster whose hosts keep their certificates in stores, as agents do.
type keyed struct {
	fake
	hosts map[ft.HostID]*pki.Store // nil: the host does not answer
	deaf  ft.HostID                // a host that is alive, but whose agent does not answer
	gave  []ft.HostID
	// change, if set, may change what a host answers.
	change func(*wire.HostKeys)
	trust  wire.SignedTrust
}

func (k *keyed) GiveTrust(_ context.Context, t wire.SignedTrust) (wire.KeyRound, error) {
	k.trust = t
	for _, s := range k.hosts {
		if s != nil {
			if err := s.TakeTrust(t); err != nil {
				return wire.KeyRound{}, err
			}
		}
	}
	return wire.KeyRound{Hosts: []wire.KeyAnswer{{Host: "host-c", State: ft.StateAlive, Error: "it does not answer"}}}, nil
}

func (k *keyed) KeyRound(context.Context) (r wire.KeyRound, err error) {
	r.Trust = k.trust
	for _, h := range []ft.HostID{"host-a", "host-b", "host-c", "host-d"} {
		switch s := k.hosts[h]; {
		case h == k.deaf:
			r.Hosts = append(r.Hosts, wire.KeyAnswer{Host: h, State: ft.StateAlive, Error: "it does not answer"})
		case s == nil:
			r.Hosts = append(r.Hosts, wire.KeyAnswer{Host: h, State: ft.StateDead, Error: "it is offline\x1b[2J"})
		default:
			is, err := s.RenewalRequest()
			if err != nil {
				return r, err
			}
			if k.change != nil {
				k.change(&is)
			}
			r.Hosts = append(r.Hosts, wire.KeyAnswer{Host: h, State: ft.StateAlive, Keys: &is})
		}
	}
	return r, nil
}

func (k *keyed) GiveCertificate(_ context.Context, h wire.HostCertificate) error {
	k.gave = append(k.gave, h.Host)
	return k.hosts[h.Host].AcceptCertificates(h.Certificate)
}

func TestCARenew(t *testing.T) {
	first := hostFiles(t)
	if errs, code := command(t.Context(), &bytes.Buffer{}, new(int), "cluster", "init", "--config", first, "--name", "host-a", "--rack", "r1", "--libvirt"); code != 0 {
		t.Fatalf("init: exit %d: %s", code, errs)
	}
	a := loaded(t, first)
	if err := os.MkdirAll(a.Cluster.DataDir, 0o755); err != nil {
		t.Fatal(err)
	}
	store := func(c *config.Config) *pki.Store {
		t.Helper()
		s, _ := pki.OpenStore(c.Host.Name, pki.Files{CA: c.TLS.CA, Cert: c.TLS.Cert, Key: c.TLS.Key}, c.Cluster.DataDir)
		return s
	}
	k := &keyed{hosts: map[ft.HostID]*pki.Store{"host-a": store(a)}}
	run := func(args ...string) (out, errs string, code int) {
		var o, e bytes.Buffer
		code = Run(t.Context(), Options{
			Args: append(args, "--config", first), Stdout: &o, Stderr: &e, Root: filepath.Dir(first),
			Connect: func(Target) (Cluster, error) { return k, nil },
		})
		return o.String(), e.String(), code
	}
	if out, errs, code := run("ca", "renew", "--due"); code != 0 || out+errs != "" || k.gave != nil {
		t.Errorf("--due on the first day: exit %d, %q %q, renewed %v: want nothing", code, out, errs, k.gave)
	}
	k.deaf = "host-c"
	out, errs, code := run("ca", "renew")
	if code != exit.Failed || !strings.HasPrefix(out, "host-a: new certificate, valid until ") || !slices.Equal(k.gave, []ft.HostID{"host-a"}) {
		t.Errorf("exit %d, %q, renewed %v", code, out, k.gave)
	}
	for _, want := range []string{`host-b: it is offline\x1b[2J`, "host-c: it does not answer", "3 hosts without a new certificate"} {
		if !strings.Contains(errs, want) {
			t.Errorf("%q does not say %q", errs, want)
		}
	}
	if _, errs, code := run("ca", "renew", "host-z"); code != exit.Usage || !strings.Contains(errs, "host-z") {
		t.Errorf("exit %d, %q", code, errs)
	}

	// The agent's present certificates are written to the files, and to libvirt's.
	shown, _, err := store(a).Identity()
	if err != nil || read(t, a.TLS.Cert) == string(shown) {
		t.Fatalf("the agent may not write there: %v", err)
	}
	libvirts, qemus := filepath.Join(filepath.Dir(first), "etc/pki/libvirt/servercert.pem"), filepath.Join(filepath.Dir(first), "etc/pki/qemu/server-cert.pem")
	before := read(t, qemus)
	if out, errs, code := run("ca", "install"); code != 0 || !strings.Contains(out, libvirts) {
		t.Errorf("exit %d, %q %q", code, out, errs)
	}
	if read(t, a.TLS.Cert) != string(shown) || read(t, libvirts) != string(shown) {
		t.Error("the files have another certificate than the agent")
	}
	if read(t, qemus) == before {
		t.Error("QEMU's certificate was not renewed")
	}
	wantOwnKey(t, filepath.Dir(first))
	loaded(t, first)
	if out, _, code := run("ca", "install"); code != 0 || out != "" {
		t.Errorf("again: exit %d, %q: want nothing", code, out)
	}
}

// A name belongs to one host. An invitation is valid for the names in it. If a new host replaces one that is gone, the
// old one's certificates are revoked.
func TestInvitationsByName(t *testing.T) {
	first := hostFiles(t)
	if errs, code := command(t.Context(), io.Discard, new(int), "cluster", "init", "--config", first, "--name", "host-a", "--rack", "r1", "--address", "127.0.0.1"); code != 0 {
		t.Fatalf("init: exit %d: %s", code, errs)
	}
	k := &keyed{hosts: map[ft.HostID]*pki.Store{}}
	join := func(token, name string) string {
		t.Helper()
		errs, _ := command(t.Context(), io.Discard, new(int), "join", token, "--config", hostFiles(t), "--name", name, "--rack", "r2")
		return errs
	}
	since := func() map[ft.HostID]time.Time {
		t.Helper()
		ca, err := pki.OpenCA(filepath.Join(filepath.Dir(first), "ca"))
		if err != nil {
			t.Fatal(err)
		}
		is, err := pki.ReadTrust(k.trust, ca.PEM())
		if err != nil {
			t.Fatal(err)
		}
		return is.Since
	}
	token, invited := inviteTo(t, k, first, "host-b")
	if errs := join(token, "host-x"); !strings.Contains(errs, "this token is for host-b, not for host-x") {
		t.Errorf("with another's token: %q", errs)
	}
	if errs := join(token, "host-b"); errs != "" || <-invited != 0 || len(since()) != 0 {
		t.Errorf("%q, withdrawn %v: want a new host, and nothing withdrawn", errs, since())
	}

	// host-b died, and another machine is to get its name.
	token, invited = inviteTo(t, k, first, "host-b")
	if errs := join(token, "host-b"); errs != "" || <-invited != 0 || len(since()) != 1 || since()["host-b"].IsZero() {
		t.Errorf("%q, withdrawn %v: want the certificate of the old host-b withdrawn", errs, since())
	}

	// host-b is alive, and another machine is to get its name.
	k.deaf = "host-b"
	token, _ = inviteTo(t, k, first, "host-b")
	if errs := join(token, "host-b"); !strings.Contains(errs, "host-b is in the cluster") {
		t.Errorf("under the name of a host that is there: %q", errs)
	}
}

// The timer runs every ten days for six years. No host ever uses a certificate that expires within half a year.
func TestCertificatesAreRenewedInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		_, k := fourKeyed(t, dir)
		for day := 0; day < 6*365; day += 10 {
			time.Sleep(10 * 24 * time.Hour)
			var out bytes.Buffer
			code := Run(t.Context(), Options{
				Args: []string{"ca", "renew", "--due", "--config", filepath.Join(dir, "ftagent.toml")}, Stdout: &out, Stderr: &out,
				Connect: func(Target) (Cluster, error) { return k, nil },
			})
			if code != 0 {
				t.Fatalf("day %d: exit %d: %s", day, code, out.String())
			}
			for h, s := range k.hosts {
				is, err := s.RenewalRequest()
				if err != nil {
					t.Fatal(err)
				}
				if c, err := pki.ParseCertificate(is.Certificate); err != nil || time.Until(c.NotAfter) < 182*24*time.Hour {
					t.Fatalf("day %d: that of %s ends on %v, %v", day, h, c.NotAfter, err)
				}
			}
		}
		if len(k.gave) != 4*4 {
			t.Errorf("%d certificates were issued in six years: want 4 a host", len(k.gave))
		}
	})
}

// A host learns with its certificate which cluster it joins. From its first start its agent follows only a leader of
// that cluster, even if the host was in another one before.
func TestAJoiningHostLearnsItsCluster(t *testing.T) {
	first := hostFiles(t)
	if errs, code := command(t.Context(), io.Discard, new(int), "cluster", "init", "--config", first, "--name", "host-a", "--rack", "r1", "--address", "127.0.0.1"); code != 0 {
		t.Fatalf("init: exit %d: %s", code, errs)
	}
	for _, tt := range []struct {
		name          string
		is, was, want ft.ClusterID
	}{
		{name: "a new host", is: "c-new", want: "c-new"},
		{name: "a host of another cluster", is: "c-new", was: "c-old", want: "c-new"},
		{name: "the agent there does not know it", was: "c-old"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			second := hostFiles(t)
			file := filepath.Join(filepath.Dir(second), "data", "cluster")
			if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
				t.Fatal(err)
			}
			if tt.was != "" {
				if err := os.WriteFile(file, []byte(tt.was+"\n"), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			token, invited := inviteTo(t, &keyed{fake: fake{VersionInfo: wire.VersionInfo{Cluster: tt.is}}, hosts: map[ft.HostID]*pki.Store{}}, first)
			if errs, code := command(t.Context(), io.Discard, new(int), "join", token, "--config", second, "--name", "host-"+strings.ReplaceAll(tt.name, " ", "-"), "--rack", "r2"); code != 0 || <-invited != 0 {
				t.Fatalf("join: exit %d: %s", code, errs)
			}
			b, err := os.ReadFile(file)
			if got := ft.ClusterID(strings.TrimSpace(string(b))); got != tt.want || (err == nil) != (tt.want != "") {
				t.Errorf("it belongs to %q, %v: want %q", got, err, tt.want)
			}
		})
	}
}

// The authority is kept on a machine that is no host: its directory is named.
func TestRenewWithAnAuthorityElsewhere(t *testing.T) {
	dir := t.TempDir()
	elsewhere := filepath.Join(dir, "stick")
	ca, err := pki.CreateCA(elsewhere, "lab")
	if err != nil {
		t.Fatal(err)
	}
	k := &keyed{hosts: map[ft.HostID]*pki.Store{}}
	for _, h := range []ft.HostID{"host-a", "host-b", "host-c", "host-d"} {
		k.hosts[h] = deployed(t, ca, dir, h)
	}
	run := func(does string, args ...string) (string, int) {
		var out bytes.Buffer
		code := Run(t.Context(), Options{
			Args: append([]string{"ca", does, "--config", filepath.Join(dir, "ftagent.toml")}, args...), Stdout: &out, Stderr: &out,
			Connect: func(Target) (Cluster, error) { return k, nil },
		})
		return out.String(), code
	}
	if out, code := run("renew", "--due"); code != 0 || out != "" {
		t.Errorf("the timer, on a host without the authority: exit %d, %q: want nothing", code, out)
	}
	if out, code := run("renew"); code != exit.Failed || !strings.Contains(out, "no CA in") {
		t.Errorf("without --authority: exit %d, %q", code, out)
	}
	if out, code := run("renew", "--authority", elsewhere); code != 0 || strings.Count(out, ": new certificate, valid until ") != 4 || len(k.gave) != 4 {
		t.Errorf("exit %d, renewed %v: %s", code, k.gave, out)
	}
	before, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	if out, code := run("rotate", "--authority", elsewhere); code != 0 || !strings.Contains(out, "trust no other") {
		t.Errorf("rotate: exit %d: %s", code, out)
	}
	if after, err := os.ReadDir(dir); err != nil || len(after) != len(before) {
		t.Errorf("next to the authority are %v, were %v: the directory may be a mount point", after, before)
	}
}
