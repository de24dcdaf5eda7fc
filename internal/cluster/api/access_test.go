package api_test

import (
	"crypto/x509/pkix"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/apitest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// person returns the options of somebody with a role. With AccessNone the certificate has no role, like those from
// before roles existed.
func person(t *testing.T, ca *apitest.CA, name string, role wire.Access) api.Options {
	t.Helper()
	is := apitest.Cert{Names: []string{}}
	if role != wire.AccessNone {
		is.Role, is.Extensions = wire.RoleURI+role.String(), []pkix.Extension{wire.RoleExtension}
	}
	cert, key, err := ca.Issue(name, is)
	if err != nil {
		t.Fatal(err)
	}
	_, tls, err := api.LoadTLS(ca.File(), cert, key, "")
	if err != nil {
		t.Fatal(err)
	}
	return api.Options{TLS: tls}
}

func at(a *agent, o api.Options) api.Options {
	o.Addr, o.Host = a.addr, a.host
	return o
}

var parameter = regexp.MustCompile(`\{[a-z]+(\.\.\.)?\}`)

// Every route requires a role, or is for hosts. A caller with a lower role is refused, by name, and that is in the
// audit log. A new route must be in the table, or the server does not start.
func TestEveryRouteWantsARole(t *testing.T) {
	tier.Check(t)
	ca := newCA(t)
	a := start(t, ca, "host-a")
	roles := []wire.Access{wire.AccessViewer, wire.AccessOperator, wire.AccessAdmin}
	asked := map[string]int{}
	for _, r := range api.Routes(t, a.server) {
		method, path, ok := strings.Cut(r.Pattern, " ")
		if !ok {
			method, path = http.MethodGet, r.Pattern
		}
		onlyReads := []string{"POST /v1/preflight", "POST /v1/protections/all", "POST /v1/wishes/progress", "POST /v1/tasks/watch"}
		if r.Role == wire.AccessViewer && method != http.MethodGet && !slices.Contains(onlyReads, r.Pattern) {
			t.Errorf("a viewer may %s", r.Pattern)
		}
		for _, role := range roles {
			c := client(t, at(a, person(t, ca, "ann", role)))
			before := len(a.audited(t, 0))
			code, fault := c.Ask(t.Context(), method, parameter.ReplaceAllString(path, "x"))
			refused := code == http.StatusForbidden && (strings.Contains(fault, " requires the role ") || strings.Contains(fault, "only hosts may send this request"))
			want := role < r.Role || r.Role == wire.AccessNone
			if refused != want {
				t.Errorf("%s as %v: %d %s", r.Pattern, role, code, fault)
			}
			if !want {
				continue
			}
			if r.Role != wire.AccessNone && !strings.HasSuffix(fault, " requires the role "+r.Role.String()+", but certificate ann has the role "+role.String()) {
				t.Errorf("%s as %v: %s", r.Pattern, role, fault)
			}
			if rec := a.audited(t, before+1)[before]; rec.Who != "certificate ann" || rec.Outcome != "forbidden" || rec.Detail != fault {
				t.Errorf("%s as %v: the audit has %+v", r.Pattern, role, rec)
			}
		}
		asked[r.Role.String()]++
	}
	if len(asked) != 4 || asked["viewer"] < 20 || asked["admin"] < 8 {
		t.Errorf("asked %v: want routes of each role", asked)
	}
}

// The content of a request may need a higher role than its route.
func TestWhatARoleMayNotSay(t *testing.T) {
	ca := newCA(t)
	lead, a := start(t, ca, "host-a"), start(t, ca, "host-b")
	a.follows(lead)
	for _, role := range []wire.Access{wire.AccessOperator, wire.AccessAdmin, wire.AccessNone} {
		c := client(t, at(a, person(t, ca, "ann", role)))
		for _, may := range []error{
			second(c.Propose(t.Context(), wire.PlanRequest{Drain: []string{"host-c"}})), c.Apply(t.Context(), "p-1", wire.ApplyRequest{}),
			c.Apply(t.Context(), "p-group", wire.ApplyRequest{}), c.Apply(t.Context(), "p-leave", wire.ApplyRequest{}),
			second(c.Operate(t.Context(), wire.Operation{Do: ledger.EntryPause})), second(c.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web"})),
		} {
			if may != nil {
				t.Errorf("%v: %v", role, may)
			}
		}
		const protected = "a plan that changes which guests are protected"
		for _, tt := range []struct {
			what string
			err  error
		}{
			{protected, second(c.Propose(t.Context(), wire.PlanRequest{Unprotect: "web"}))},
			{protected, c.Apply(t.Context(), "p-unprotect", wire.ApplyRequest{})},
			{protected, c.Apply(t.Context(), "p-migrate", wire.ApplyRequest{})},
			{"to declare a host permanently lost", second(c.Operate(t.Context(), wire.Operation{Do: ledger.EntryForgetHost, Target: "host-c"}))},
			{"to force a failover", second(c.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web", Force: true}))},
		} {
			if role != wire.AccessOperator {
				if tt.err != nil {
					t.Errorf("%v: %v", role, tt.err)
				}
				continue
			}
			asFault(t, tt.err, ft.FaultForbidden, tt.what+" requires the role admin, but certificate ann has the role operator")
			if !strings.HasPrefix(hint(tt.err), "to get a certificate with this role, run ftctl ca issue NAME --role admin") {
				t.Errorf("%s: hint %q", tt.what, hint(tt.err))
			}
		}
	}
}

func second[T any](_ T, err error) error { return err }

// A person's certificate never counts as a host's, whatever names it has, and no header changes that.
func TestAPersonIsNoHost(t *testing.T) {
	ca := newCA(t)
	a := start(t, ca, "host-a")
	cert, key, err := ca.Issue("host-b", apitest.Cert{Role: wire.RoleURI + "viewer"})
	if err != nil {
		t.Fatal(err)
	}
	_, tls, err := api.LoadTLS(ca.File(), cert, key, "")
	if err != nil {
		t.Fatal(err)
	}
	_, err = peers(t, "host-b", tls, a).To("host-a").Order(t.Context(), order)
	asFault(t, err, ft.FaultForbidden, "only hosts may send this request: certificate host-b belongs to a user with the role viewer")
	if conn, err := api.DialRaft(t.Context(), a.addr, "host-a", tls); err == nil {
		if _, err := conn.Read(make([]byte, 1)); err == nil {
			t.Error("a viewer speaks raft")
		}
	}
	c := client(t, api.Options{Addr: a.addr, Host: "host-a", TLS: tls})
	code, fault := c.Ask(t.Context(), http.MethodPost, "/v1/voters", "X-Ftagent-Forwarded", "host-b", "X-Ftagent-Role", "admin", "X-Ftagent-Operator", "root@host-b")
	if code != http.StatusForbidden {
		t.Errorf("a viewer that calls itself an admin: %d %s", code, fault)
	}
	for _, r := range a.audited(t, 2) {
		if r.Who != "certificate host-b" || r.Host != "host-a" || r.From != "127.0.0.1" {
			t.Errorf("the audit has %+v", r)
		}
	}
	if got := a.seen(); len(got) != 0 {
		t.Errorf("the backend saw %v", got)
	}
}

func TestSocketForSeveralGroups(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	ln, err := api.ListenUnix(path, "root", "daemon", "")
	if err != nil && strings.Contains(err.Error(), "not supported") {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer shut(ln)
	st, err := os.Stat(path)
	if err != nil || st.Mode().Perm() != 0o660 {
		t.Errorf("mode %v, %v", st.Mode(), err)
	}
	if _, err := api.ListenUnix(path+"2", "", "no-such-group"); err == nil || !strings.Contains(err.Error(), "group no-such-group does not exist") {
		t.Errorf("a viewers' group that does not exist: %v", err)
	}
}
