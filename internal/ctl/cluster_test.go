package ctl

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/pki"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

// command runs ftctl as a person would, without a terminal.
func command(ctx context.Context, stdout io.Writer, starts *int, args ...string) (stderr string, code int) {
	var errs bytes.Buffer
	code = Run(ctx, Options{
		Args: args, Stdin: strings.NewReader(""), Stdout: stdout, Stderr: &errs,
		Start: func(context.Context) error { *starts++; return nil },
		Root:  libvirtRoot(args),
	})
	return errs.String(), code
}

// libvirtRoot returns the directory of the configuration in the arguments, so that nothing is written to this machine's
// /etc.
func libvirtRoot(args []string) string {
	if i := slices.Index(args, "--config"); i >= 0 {
		return filepath.Dir(args[i+1])
	}
	return os.DevNull
}

// hostFiles returns the directory of a host on which the package was just installed.
func hostFiles(t *testing.T) string {
	t.Helper()
	packaged, err := os.ReadFile("../../packaging/ftagent.toml")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "ftagent", "ftagent.toml")
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		t.Fatal(err)
	}
	const data = "#data_dir = \"/var/lib/ftagent\""
	if !bytes.Contains(packaged, []byte(data)) {
		t.Fatalf("the packaged configuration has no line %s", data)
	}
	packaged = bytes.Replace(packaged, []byte(data), fmt.Appendf(nil, "data_dir = %q", filepath.Join(filepath.Dir(file), "data")), 1)
	if err := os.WriteFile(file, packaged, 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

// loaded reads the configuration with which the agent would start.
func loaded(t *testing.T, file string) *config.Config {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	c, err := config.Parse(file, b)
	if err == nil {
		err = c.CheckFiles(os.DirFS("/"))
	}
	if err == nil {
		_, _, err = api.LoadTLS(c.TLS.CA, c.TLS.Cert, c.TLS.Key, c.Host.Name)
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestInitInviteJoin(t *testing.T) {
	first, second := hostFiles(t), hostFiles(t)
	var out bytes.Buffer
	starts := 0
	if errs, code := command(t.Context(), &out, &starts, "cluster", "init", "--config", first, "--name", "host-a", "--rack", "r1", "--address", "127.0.0.1", "--voters", "host-a,host-b,host-c"); code != 0 {
		t.Fatalf("init: exit %d: %s", code, errs)
	}
	if !strings.Contains(out.String(), " at 127.0.0.1.") {
		t.Errorf("init said %q: want the address", out.String())
	}
	a := loaded(t, first)
	if a.Host.Name != "host-a" || a.Host.Labels.Rack != "r1" || len(a.Cluster.Voters) != 3 {
		t.Errorf("host-a: %+v %+v", a.Host, a.Cluster)
	}
	errs, code := command(t.Context(), io.Discard, &starts, "cluster", "init", "--config", first, "--name", "host-a", "--rack", "r1")
	if code != exit.Refused || !strings.Contains(errs, "already in a cluster") {
		t.Errorf("init again: exit %d: %s", code, errs)
	}

	settings, err := config.Write(first, []byte(read(t, first)), config.Edit{Key: "policy.separation", Value: `"host"`}, config.Edit{Key: "failover.mode", Value: `"auto"`}, config.Edit{Key: "failover.watchdog", Value: `"/dev/watchdog0"`})
	if err == nil {
		err = os.WriteFile(first, settings, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}

	token, invited := invite(t, first)
	out.Reset()
	if errs, code := command(t.Context(), &out, &starts, "join", token, "--config", second, "--name", "host-b", "--rack", "r2"); code != 0 {
		t.Fatalf("join: exit %d: %s", code, errs)
	}
	if code := <-invited; code != 0 {
		t.Errorf("invite: exit %d", code)
	}
	b := loaded(t, second)
	if b.Host.Name != "host-b" || b.Host.Labels.Rack != "r2" || !slices.Equal(b.Cluster.Join, []string{"127.0.0.1:7946"}) || !slices.Equal(b.Cluster.Voters, a.Cluster.Voters) {
		t.Errorf("host-b: %+v %+v", b.Host, b.Cluster)
	}
	if b.Policy.Separation != ft.LevelHost || b.Failover.Mode != "auto" || b.Failover.Watchdog != "" {
		t.Errorf("host-b: %+v %+v: want the cluster's policy, and no watchdog that it may not have", b.Policy, b.Failover)
	}
	if starts != 2 || !strings.Contains(out.String(), "ftctl status") {
		t.Errorf("started %d times, said %q", starts, out.String())
	}
	if ka, kb := read(t, a.Gossip.KeyFile), read(t, b.Gossip.KeyFile); ka != kb || read(t, a.TLS.Key) == read(t, b.TLS.Key) {
		t.Error("want one gossip key, and a private key each")
	}
	// A host that is in a cluster cannot join another one by mistake.
	if errs, code := command(t.Context(), io.Discard, &starts, "join", token, "--config", second, "--rack", "r2"); code != exit.Refused {
		t.Errorf("join again: exit %d: %s", code, errs)
	}
}

// invite returns a token, and later the command's exit code.
func invite(t *testing.T, file string) (string, <-chan int) {
	t.Helper()
	return inviteTo(t, nil, file)
}

// inviteTo is invite for these names. c is the cluster that is asked about them; nil: its agent does not run.
func inviteTo(t *testing.T, c Cluster, file string, names ...string) (string, <-chan int) {
	t.Helper()
	r, w := io.Pipe()
	code := make(chan int, 1)
	o := Options{Args: append([]string{"cluster", "invite", "--config", file, "--listen", "127.0.0.1:0"}, names...), Stdout: w, Stderr: io.Discard}
	if c != nil {
		o.Connect = func(Target) (Cluster, error) { return c, nil }
	}
	go func() {
		is := Run(t.Context(), o)
		_ = w.Close()
		code <- is
	}()
	lines := bufio.NewReader(r)
	token, err := lines.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	go func() { _, _ = io.Copy(io.Discard, lines) }()
	return strings.TrimSpace(token), code
}

func read(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// A refused command changes nothing.
func TestClusterRefusals(t *testing.T) {
	file := hostFiles(t)
	before := read(t, file)
	tests := []struct {
		name string
		args []string
		code int
		want string
	}{
		{"racks without a rack", []string{"cluster", "init", "--name", "a", "--separation", "rack"}, exit.Usage, "--rack"},
		{"a preparation without a cluster", []string{"cluster", "prepare", "--yes"}, exit.Refused, "not in a cluster"},
		{"four voters", []string{"cluster", "init", "--name", "a", "--rack", "r", "--voters", "a,b,c,d"}, exit.Usage, "1, 2, 3 or 5"},
		{"an odd label", []string{"cluster", "init", "--name", "a", "--rack", "r 1"}, exit.Usage, "r 1"},
		{"an odd address", []string{"cluster", "init", "--name", "a", "--rack", "r", "--address", "x"}, exit.Usage, "not an IP address"},
		{"a damaged token", []string{"join", "ft1-xyz", "--rack", "r"}, exit.Usage, "token is incomplete"},
		{"no CA", []string{"cluster", "invite"}, exit.Failed, "ftctl cluster init"},
		{"no authority to issue", []string{"ca", "issue", "b"}, exit.Failed, "ftctl cluster init"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			errs, code := command(t.Context(), io.Discard, new(int), append(tt.args, "--config", file)...)
			if code != tt.code || !strings.Contains(errs, tt.want) {
				t.Errorf("exit %d, %q: want %d and %q", code, errs, tt.code, tt.want)
			}
			if read(t, file) != before {
				t.Error("the configuration has changed")
			}
			if _, err := os.Stat(filepath.Join(filepath.Dir(file), "ca")); err == nil {
				t.Error("an authority was left behind")
			}
		})
	}
}

// Certificates of another authority for libvirt and QEMU stay, and so do their keys. Those of an earlier cluster are
// replaced.
func TestLibvirtFilesOfOthersStay(t *testing.T) {
	for _, tt := range []struct{ name, path, text string }{
		{"a different CA", "etc/pki/CA/cacert.pem", "-----BEGIN CERTIFICATE-----\n"},
		{"a key without a certificate", "etc/pki/qemu/server-key.pem", "secret"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			file := hostFiles(t)
			before, theirs := read(t, file), filepath.Join(filepath.Dir(file), tt.path)
			if err := os.MkdirAll(filepath.Dir(theirs), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(theirs, []byte(tt.text), 0o600); err != nil {
				t.Fatal(err)
			}
			token := pki.Token{Address: "127.0.0.1:1"}.String()
			for _, args := range [][]string{{"cluster", "init"}, {"join", token}} {
				errs, code := command(t.Context(), io.Discard, new(int), append(args, "--config", file, "--name", "host-a", "--rack", "r1", "--libvirt")...)
				if code != exit.Refused || !strings.Contains(errs, theirs) || !strings.Contains(errs, "omit --libvirt") {
					t.Errorf("%s: exit %d, %q: want it refused, with the file and a hint", args[0], code, errs)
				}
			}
			if read(t, theirs) != tt.text || read(t, file) != before {
				t.Error("a file has changed")
			}
			if errs, code := command(t.Context(), io.Discard, new(int), "cluster", "init", "--config", file, "--name", "host-a", "--rack", "r1"); code != 0 {
				t.Errorf("without --libvirt: exit %d: %s", code, errs)
			}
		})
	}
	t.Run("an earlier cluster", func(t *testing.T) {
		file := hostFiles(t)
		packaged, old := read(t, file), ""
		for range 2 {
			if errs, code := command(t.Context(), io.Discard, new(int), "cluster", "init", "--config", file, "--name", "host-a", "--rack", "r1", "--libvirt"); code != 0 {
				t.Fatalf("init: exit %d: %s", code, errs)
			}
			now := read(t, filepath.Join(filepath.Dir(file), "etc/pki/libvirt/private/serverkey.pem"))
			if now == old {
				t.Error("the old key is still there")
			}
			old = now
			if err := errors.Join(os.RemoveAll(filepath.Join(filepath.Dir(file), "ca")), os.WriteFile(file, []byte(packaged), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestClusterBesideARelativeConfiguration(t *testing.T) {
	file := hostFiles(t)
	t.Chdir(filepath.Dir(filepath.Dir(file)))
	if errs, code := command(t.Context(), io.Discard, new(int), "cluster", "init", "--config", "ftagent/ftagent.toml", "--name", "host-a", "--rack", "r1", "--no-start"); code != 0 {
		t.Fatal(errs)
	}
	if c := loaded(t, file); !filepath.IsAbs(c.TLS.Key) {
		t.Errorf("tls.key = %q", c.TLS.Key)
	} else if !c.Cluster.AutoVoters {
		t.Error("auto_voters is not set: want a new cluster to choose its voters")
	}
}

func TestCAIssue(t *testing.T) {
	file, out := hostFiles(t), t.TempDir()
	if errs, code := command(t.Context(), io.Discard, new(int), "cluster", "init", "--config", file, "--name", "host-a", "--rack", "r1", "--no-start"); code != 0 {
		t.Fatalf("init: exit %d: %s", code, errs)
	}
	if errs, code := command(t.Context(), io.Discard, new(int), "ca", "issue", "host-b", "--config", file, "--address", "10.0.0.2", "--out", out); code != 0 {
		t.Fatalf("issue: exit %d: %s", code, errs)
	}
	if _, _, err := api.LoadTLS(filepath.Join(out, "ca.pem"), filepath.Join(out, "host.pem"), filepath.Join(out, "host.key"), ft.HostID("host-b")); err != nil {
		t.Error(err)
	}
	if errs, code := command(t.Context(), io.Discard, new(int), "ca", "issue", "host-b", "--config", file, "--libvirt", "--out", out); code != 0 {
		t.Fatalf("issue --libvirt: exit %d: %s", code, errs)
	}
	for _, f := range []string{"CA/cacert.pem", "libvirt/servercert.pem", "libvirt/private/serverkey.pem", "libvirt/private/clientkey.pem", "qemu/ca-cert.pem", "qemu/client-key.pem", "qemu/dh-params.pem"} {
		st, err := os.Stat(filepath.Join(out, "etc/pki", f))
		if err != nil {
			t.Error(err)
		} else if strings.Contains(f, "key") && st.Mode().Perm()&0o007 != 0 {
			t.Errorf("%s is open to everybody: %v", f, st.Mode())
		}
	}
	wantOwnKey(t, out)
}

// A person's certificate has a role, and cannot be used as a host's.
func TestCAIssueForAPerson(t *testing.T) {
	file, out := hostFiles(t), t.TempDir()
	if errs, code := command(t.Context(), io.Discard, new(int), "cluster", "init", "--config", file, "--name", "host-a", "--rack", "r1", "--no-start"); code != 0 {
		t.Fatalf("init: exit %d: %s", code, errs)
	}
	if errs, code := command(t.Context(), io.Discard, new(int), "ca", "issue", "ann", "--role", "viewer", "--config", file, "--out", out); code != 0 {
		t.Fatalf("issue: exit %d: %s", code, errs)
	}
	ca, cert, key := filepath.Join(out, "ca.pem"), filepath.Join(out, "ann.pem"), filepath.Join(out, "ann.key")
	_, c, err := api.LoadTLS(ca, cert, key, "")
	if err != nil {
		t.Fatal(err)
	}
	own, err := c.GetClientCertificate(nil)
	if err != nil || len(own.Leaf.URIs) != 1 || own.Leaf.URIs[0].String() != "ftagent:role:viewer" || len(own.Leaf.DNSNames) != 0 {
		t.Errorf("it is for %v, %v, %v", own.Leaf.URIs, own.Leaf.DNSNames, err)
	}
	if _, _, err := api.LoadTLS(ca, cert, key, "ann"); err == nil {
		t.Error("an agent runs with the certificate of a person")
	}
	for _, args := range [][]string{{"--role", "king"}, {"--role", "viewer", "--libvirt"}} {
		if errs, code := command(t.Context(), io.Discard, new(int), append([]string{"ca", "issue", "ann", "--config", file, "--out", out}, args...)...); code != exit.Usage {
			t.Errorf("%v: exit %d: %s", args, code, errs)
		}
	}
}

// A host that ran alone for a while has a ledger with other voters, and the agent would not start with it. A cluster of
// one host keeps its ledger.
func TestLedgerOfLoneHost(t *testing.T) {
	tests := []struct {
		voters string
		aside  bool
	}{{"host-a,host-b,host-c", true}, {"host-a", false}}
	for _, tt := range tests {
		t.Run(tt.voters, func(t *testing.T) {
			file := hostFiles(t)
			data := filepath.Join(filepath.Dir(file), "data")
			if err := os.MkdirAll(filepath.Join(data, "raft"), 0o755); err != nil {
				t.Fatal(err)
			}
			var out bytes.Buffer
			if errs, code := command(t.Context(), &out, new(int), "cluster", "init", "--config", file, "--name", "host-a", "--rack", "r1", "--voters", tt.voters); code != 0 {
				t.Fatalf("exit %d: %s", code, errs)
			}
			_, err := os.Stat(filepath.Join(data, "raft"))
			moved, _ := filepath.Glob(filepath.Join(data, "raft.alone-*"))
			if (err != nil) != tt.aside || (len(moved) == 1) != tt.aside || strings.Contains(out.String(), "set aside") != tt.aside {
				t.Errorf("raft: %v; moved %v; said %q: want it aside: %v", err, moved, out.String(), tt.aside)
			}
		})
	}
}

func TestLibvirtCertificate(t *testing.T) {
	file := hostFiles(t)
	if errs, code := command(t.Context(), io.Discard, new(int), "cluster", "init", "--config", file, "--name", "host-a", "--rack", "r1", "--libvirt"); code != 0 {
		t.Fatalf("exit %d: %s", code, errs)
	}
	dir, c := filepath.Join(filepath.Dir(file), "etc/pki"), loaded(t, file)
	for f, want := range map[string]string{
		"CA/cacert.pem": c.TLS.CA, "libvirt/servercert.pem": c.TLS.Cert, "libvirt/clientcert.pem": c.TLS.Cert,
		"libvirt/private/serverkey.pem": c.TLS.Key, "libvirt/private/clientkey.pem": c.TLS.Key,
	} {
		if read(t, filepath.Join(dir, f)) != read(t, want) {
			t.Errorf("%s is not %s", f, want)
		}
	}
	wantOwnKey(t, filepath.Dir(file))
	if got := read(t, filepath.Join(dir, "qemu/dh-params.pem")); !strings.Contains(got, "BEGIN DH PARAMETERS") {
		t.Errorf("QEMU's Diffie-Hellman parameters: %q", got)
	}
}
