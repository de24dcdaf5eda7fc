package api_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/apitest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

const errAccess = syscall.EACCES

func TestPeersProveTheirNames(t *testing.T) {
	ca := newCA(t)
	a := start(t, ca, "host-a")
	b := issue(t, ca, "host-b").client

	// The certificate is for host-b, the body claims host-a: an order from a host that does not lead, a report of
	// another host, a reservation in another host's name.
	asB := peers(t, "host-b", b, a).To("host-a")
	stranger, rep, res, abo := order, report, reserve, abort
	abo.Leader, stranger.Leader, rep.Availability.Host, res.Source = "host-c", "host-c", "host-c", "host-c"
	_, err := asB.Order(t.Context(), stranger)
	asFault(t, err, ft.FaultForbidden, "certificate is for host-b, not host-c")
	_, err = asB.AbortOrder(t.Context(), abo)
	asFault(t, err, ft.FaultForbidden, "certificate is for host-b, not host-c")
	_, err = asB.Report(t.Context(), rep)
	asFault(t, err, ft.FaultForbidden, "certificate is for host-b, not host-c")
	_, err = asB.Reserve(t.Context(), res)
	asFault(t, err, ft.FaultForbidden, "certificate is for host-b, not host-c")
	other, ask := build, secondaryRef
	other.Order.Pair.Primary = &ft.Instance{Host: "host-c", UUID: "u"}
	ask.By = "host-c"
	_, err = asB.BuildSecondary(t.Context(), other)
	asFault(t, err, ft.FaultForbidden, "certificate is for host-b, not host-c")
	for _, do := range []func(context.Context, wire.SecondaryRef) error{asB.DropSecondary, asB.OutdateSecondary, asB.PromoteSecondary, asB.WithdrawSecondary} {
		asFault(t, do(t.Context(), ask), ft.FaultForbidden, "certificate is for host-b, not host-c")
	}
	rep.Availability.Host = ""
	_, err = asB.Report(t.Context(), rep)
	asFault(t, err, ft.FaultInput, "the request does not identify the sending host")

	// The header claims another host.
	asC := peers(t, "host-c", b, a).To("host-a")
	asFault(t, asC.Release(t.Context(), "p-1/2.1"), ft.FaultForbidden, "certificate is for host-b, not host-c")
	asFault(t, asC.SetGuestPair(t.Context(), "vm-1s", nil), ft.FaultForbidden, "certificate is for host-b, not host-c")

	// No host is claimed.
	op := client(t, api.Options{Addr: a.addr, Host: "host-a", TLS: b})
	asFault(t, op.Release(t.Context(), "p-1/2.1"), ft.FaultForbidden, "the sending host is not identified: header X-Ftagent-Host is missing")

	if got := a.seen(); len(got) != 0 {
		t.Errorf("the backend saw %v, want nothing", got)
	}
	if _, err := op.Status(t.Context()); err != nil {
		t.Errorf("an operator with a certificate: %v", err)
	}
}

func TestPlainPeersAreBelievedByHeaderOnly(t *testing.T) {
	a := start(t, nil, "host-a")
	_, err := peers(t, "host-c", nil, a).To("host-a").Order(t.Context(), order)
	asFault(t, err, ft.FaultForbidden, "request is from host-c, not host-b")
	_, err = client(t, api.Options{Addr: a.addr, Host: "host-a"}).Order(t.Context(), order)
	asFault(t, err, ft.FaultForbidden, "only hosts may send this request, and it does not identify the sending host")
}

func TestHandshakesThatMustFail(t *testing.T) {
	ca := newCA(t)
	a := start(t, ca, "host-a")
	b := issue(t, ca, "host-b").client
	other := issue(t, newCA(t), "host-b").client

	bare := b.Clone()
	bare.GetClientCertificate = nil
	stranger := other.Clone()
	stranger.VerifyConnection = b.VerifyConnection

	plain := start(t, nil, "host-p")
	tests := []struct {
		name string
		o    api.Options
		want string
	}{
		{
			"without a certificate",
			api.Options{Addr: a.addr, Host: "host-a", TLS: bare},
			"host-a refused the connection: a certificate signed by the cluster's CA is needed (tls: certificate required)",
		},
		{
			"with a certificate of another CA",
			api.Options{Addr: a.addr, Host: "host-a", TLS: stranger},
			"your certificate was replaced, withdrawn or has expired, or is from another CA, so host-a refuses it as a bad certificate",
		},
		{
			"to a server of another CA",
			api.Options{Addr: a.addr, Host: "host-a", TLS: other},
			"the certificate of host-a was rejected: it is not signed by the cluster's CA",
		},
		{
			"to another host than meant",
			api.Options{Addr: a.addr, Host: "host-c", TLS: b},
			"the server on " + a.addr + " is not host-c: its certificate is for host-a, not host-c",
		},
		{
			"to a port without TLS",
			api.Options{Addr: plain.addr, Host: "host-p", TLS: b},
			"the server on " + plain.addr + " does not use TLS",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			for range 20 { // the alert may arrive before or after the request is sent
				_, err := client(t, tt.o).Status(t.Context())
				asFault(t, err, ft.FaultForbidden, tt.want)
			}
		})
	}
	if got := a.seen(); len(got) != 0 {
		t.Errorf("the backend saw %v, want nothing", got)
	}
}

func TestLoadTLSSaysWhatIsWrong(t *testing.T) {
	ca, other := newCA(t), newCA(t)
	dir := filepath.Dir(ca.File())
	cert := func(name string, c apitest.Cert) (string, string) {
		t.Helper()
		cert, key, err := ca.Issue(name, c)
		if err != nil {
			t.Fatal(err)
		}
		return cert, key
	}
	good, goodKey := cert("host-a", apitest.Cert{})
	_, otherKey := cert("host-b", apitest.Cert{})
	ended := time.Now().Add(-time.Minute)
	old, oldKey := cert("old", apitest.Cert{Names: []string{"host-a"}, NotAfter: ended})
	early, earlyKey := cert("early", apitest.Cert{Names: []string{"host-a"}, NotBefore: time.Date(2199, 1, 2, 3, 4, 5, 0, time.UTC), NotAfter: time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)})
	nameless, namelessKey := cert("nameless", apitest.Cert{Names: []string{}})
	none := filepath.Join(dir, "none.pem")

	tests := []struct{ name, ca, cert, key, want string }{
		{"good", ca.File(), good, goodKey, ""},
		{"no ca named", "", good, goodKey, "tls: ca: no file is configured"},
		{"no ca", none, good, goodKey, "tls: ca " + none + ": no such file or directory"},
		{"ca is not a certificate", goodKey, good, goodKey, "tls: ca " + goodKey + ": the file contains no PEM certificate"},
		{"no cert", ca.File(), none, goodKey, "tls: cert " + none + ": no such file or directory"},
		{"no key", ca.File(), good, none, "tls: key " + none + ": no such file or directory"},
		{"another's key", ca.File(), good, otherKey, "tls: cert " + good + " with key " + otherKey + ": private key does not match public key"},
		{"not yet valid", ca.File(), early, earlyKey, "tls: cert " + early + ": not valid before 2199-01-02 03:04:05 UTC: check this host's clock"},
		{"without a name", ca.File(), nameless, namelessKey, "tls: cert " + nameless + ": certificate contains no host name, expected host-a: it needs that DNS name"},
		{"another CA", other.File(), good, goodKey, "tls: cert " + good + ": not accepted: it is not signed by the cluster's CA"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, _, err := api.LoadTLS(tt.ca, tt.cert, tt.key, "host-a")
			got := ""
			if err != nil {
				got = err.Error()
			}
			if got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
		})
	}
	if _, _, err := api.LoadTLS(ca.File(), nameless, namelessKey, ""); err != nil {
		t.Errorf("an operator's certificate needs no DNS name: %v", err)
	}
	if _, _, err := api.LoadTLS(ca.File(), old, oldKey, "host-a"); err != nil {
		t.Errorf("an agent must start although its certificate has ended: %v", err)
	}
	want := "tls: cert " + old + ": expired on " + ended.UTC().Format(time.DateTime+" MST") + ": renew it"
	if _, _, err := api.LoadTLS(ca.File(), old, oldKey, ""); err == nil || err.Error() != want {
		t.Errorf("an operator's that has ended:\ngot  %v\nwant %s", err, want)
	}
}

// While a cluster changes its CA, one file holds both. It may be the concatenation of two files, each with a byte-order
// mark from an editor.
func TestEveryCAOfAFileIsTrusted(t *testing.T) {
	one, two := newCA(t), newCA(t)
	var both []byte
	for _, ca := range []*apitest.CA{one, two} {
		b, err := os.ReadFile(ca.File())
		if err != nil {
			t.Fatal(err)
		}
		both = append(append(both, "\ufeff"...), b...)
	}
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, both, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, ca := range []*apitest.CA{one, two} {
		cert, key, err := ca.Issue("host-a", apitest.Cert{})
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := api.LoadTLS(file, cert, key, "host-a"); err != nil {
			t.Error(err)
		}
	}
}

func TestRenewedCertificateIsUsedWithoutRestart(t *testing.T) {
	ca := newCA(t)
	a := start(t, ca, "host-a")
	b := issue(t, ca, "host-b")
	version := func() error {
		_, err := client(t, api.Options{Addr: a.addr, Host: "host-a", TLS: b.client}).Version(t.Context())
		return err
	}
	serial := func() string {
		t.Helper()
		c, err := a.id.server.GetCertificate(nil)
		if err != nil {
			t.Fatal(err)
		}
		return c.Leaf.SerialNumber.String()
	}
	renew := func(name ft.HostID, what apitest.Cert, at time.Time) {
		t.Helper()
		cert, key, err := ca.Issue(string(name), what)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range []string{cert, key} {
			if err := os.Chtimes(f, at, at); err != nil {
				t.Fatal(err)
			}
		}
	}
	first := serial()
	if err := version(); err != nil {
		t.Fatal(err)
	}
	renew("host-a", apitest.Cert{}, time.Unix(1e9, 0))
	second := serial()
	if second == first {
		t.Error("the server still has the old certificate")
	}
	renew("host-a", apitest.Cert{Names: []string{"host-z"}}, time.Unix(2e9, 0))
	if got := serial(); got != second {
		t.Error("a certificate for another host was taken")
	}
	_, key := ca.Paths("host-a")
	if err := os.WriteFile(key, []byte("half wri"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := version(); err != nil {
		t.Errorf("with a broken key on disk the loaded one must hold: %v", err)
	}
}

// A host is accepted after its certificate has expired; nobody else is.
func TestCertificatesThatHaveEnded(t *testing.T) {
	ca := newCA(t)
	load := func(host ft.HostID, role string) identity {
		t.Helper()
		cert, key, err := ca.Issue(string(host), apitest.Cert{Role: role, NotAfter: time.Now().Add(-time.Minute)})
		if err != nil {
			t.Fatal(err)
		}
		server, client, err := api.NewTLS(api.TLSOptions{
			CA: ca.File(), Cert: cert, Key: key, Host: host,
			Member: func(names []string) bool { return slices.Contains(names, "host-b") },
		})
		if err != nil {
			t.Fatal(err)
		}
		return identity{server, client}
	}
	a := startAs(t, load("host-a", ""), "host-a")
	op := api.Options{Addr: a.addr, Host: "host-a"}
	op.TLS = load("host-b", "").client
	if _, err := client(t, op).Version(t.Context()); err != nil {
		t.Errorf("a host of the cluster: %v", err)
	}
	for name, id := range map[string]identity{"an operator": load("anna", ""), "a viewer with a host's name": load("host-b", wire.RoleURI+"viewer")} {
		op.TLS = id.client
		if _, err := client(t, op).Version(t.Context()); err == nil {
			t.Errorf("%s is let in", name)
		} else {
			asFault(t, err, ft.FaultForbidden, "your certificate was replaced, withdrawn or has expired, or is from another CA, so host-a refuses it as a bad certificate")
		}
	}
	cert, key, err := ca.Issue("berta", apitest.Cert{})
	if err != nil {
		t.Fatal(err)
	}
	if _, op.TLS, err = api.LoadTLS(ca.File(), cert, key, ""); err != nil {
		t.Fatal(err)
	}
	_, err = client(t, op).Version(t.Context())
	if err == nil || !strings.Contains(err.Error(), "has expired") {
		t.Errorf("an operator must be told that the certificate of host-a has ended: %v", err)
	}
}
