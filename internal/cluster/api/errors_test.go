package api_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

func TestFaultsComeBackAsTheyWere(t *testing.T) {
	no := &ft.Refusal{Code: ft.RefusedCapacity, Detail: "memory 2 GiB short"}
	tests := []struct {
		name    string
		err     error
		want    ft.Fault
		refusal *ft.Refusal
	}{
		{
			name: "fault", err: &ft.Fault{Code: ft.FaultInput, Text: "no pair vm-9", Hint: "see ftctl pairs"},
			want: ft.Fault{Code: ft.FaultInput, Text: "no pair vm-9", Hint: "see ftctl pairs"},
		},
		{
			name: "wrapped fault", err: fmt.Errorf("plan p-1: %w", &ft.Fault{Code: ft.FaultUnavailable, Text: "no quorum"}),
			want: ft.Fault{Code: ft.FaultUnavailable, Text: "plan p-1: no quorum"},
		},
		{name: "refusal", err: no, refusal: no, want: ft.Fault{Code: ft.FaultRefused, Text: no.Detail, Refusal: no}},
		{
			name: "stale term", err: fmt.Errorf("term 3: %w", ledger.ErrStaleTerm), refusal: &ft.Refusal{Code: ft.RefusedStaleTerm, Detail: "term 3: stale term"},
			want: ft.Fault{Code: ft.FaultRefused, Text: "term 3: stale term", Refusal: &ft.Refusal{Code: ft.RefusedStaleTerm, Detail: "term 3: stale term"}},
		},
		{name: "busy", err: ledger.ErrBusy, want: ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseInPlan, Text: ledger.ErrBusy.Error()}},
		{name: "forbidden", err: &ft.Fault{Code: ft.FaultForbidden, Text: "no"}, want: ft.Fault{Code: ft.FaultForbidden, Text: "no"}},
		{name: "any other", err: errors.New("disk full"), want: ft.Fault{Code: ft.FaultFailed, Text: "disk full"}},
	}
	a := start(t, nil, "host-a")
	c := a.peers(t).To("host-a")
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			a.fails(tt.err)
			_, err := c.Guest(t.Context(), "u")
			var f *ft.Fault
			if !errors.As(err, &f) {
				t.Fatalf("got %v, want a fault", err)
			}
			if d := cmp.Diff(*f, tt.want); d != "" {
				t.Errorf("fault (-got +want):\n%s", d)
			}
			var refusal *ft.Refusal
			if errors.As(err, &refusal) != (tt.refusal != nil) || tt.refusal != nil && *refusal != *tt.refusal {
				t.Errorf("refusal: got %v, want %v", refusal, tt.refusal)
			}
		})
	}
}

// raw sends a request as curl would, and returns the status and the body.
func raw(t *testing.T, a *agent, method, path, body string, header ...string) (int, string) {
	t.Helper()
	tr := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", a.socket)
	}}
	defer tr.CloseIdleConnections()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://x"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := (&http.Client{Transport: tr}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer shut(resp.Body)
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

func TestWhatCurlSees(t *testing.T) {
	a := start(t, nil, "host-a")
	tests := []struct {
		name, method, path, body string
		header                   []string
		fail                     error
		code                     int
		want                     string
	}{
		{name: "no html escapes", method: "POST", path: "/v1/plans", body: "{}", code: 200, want: `"reason":"a <b> & c"`},
		{name: "canonical snapshot", method: "GET", path: "/v1/snapshot", code: 200, want: string(exampleSnapshot.Canonical())},
		{name: "accepted", method: "POST", path: "/v1/plans/p-1/apply", body: `{"by":"x"}`, code: 202},
		{name: "nothing to say", method: "DELETE", path: "/v1/pairs/vm-1", code: 204},
		{
			name: "unknown field", method: "POST", path: "/v1/plans", body: `{"aproach":"swap"}`, code: 400,
			want: `{"code":"input","error":"request: unknown field \"aproach\"","field":"aproach"}`,
		},
		{
			name: "bad enum", method: "POST", path: "/v1/plans", body: `{"approach":"quick"}`, code: 400,
			want: `{"code":"input","error":"request: \"quick\" is not a valid approach: want auto, swap, move, optimal"}`,
		},
		{name: "no JSON", method: "POST", path: "/v1/plans", body: `approach`, code: 400, want: `{"code":"input","error":"request: invalid character`},
		{name: "no body", method: "POST", path: "/v1/plans", code: 400, want: `{"code":"input","error":"request has no body: expected JSON"}`},
		{name: "two values", method: "POST", path: "/v1/plans", body: `{}{}`, code: 400, want: `{"code":"input","error":"request: more than one JSON value"}`},
		{
			name: "too long", method: "POST", path: "/v1/plans", body: `{"approach":"` + strings.Repeat("x", 1<<20) + `"}`, code: 400,
			want: `{"code":"input","error":"request is larger than 1 MiB"}`,
		},
		{
			name: "too long a report", method: "POST", path: "/v1/reports", body: `{"version":"` + strings.Repeat("x", 8<<20) + `"}`, code: 400,
			want: `{"code":"input","error":"request is larger than 8 MiB"}`,
		},
		{
			name: "other name", method: "PUT", path: "/v1/pairs/vm-2", body: `{"name":"vm-1"}`, code: 400,
			want: `{"code":"input","error":"pair \"vm-1\" does not match \"vm-2\" in the request's path"}`,
		},
		{
			name: "no endpoint", method: "PATCH", path: "/v1/status", code: 400,
			want: `{"code":"input","error":"no such endpoint: PATCH /v1/status","hint":"the versions of this agent and the client may differ; run ftctl version to compare them","cause":"no-endpoint"}`,
		},
		{name: "a panic", method: "GET", path: "/v1/plans/panic", code: 500, want: `{"code":"failed","error":"internal error in the agent: see its log"}`},
		{
			name: "a browser", method: "POST", path: "/v1/plans/p-1/apply", body: `{"by":"x"}`, header: []string{"Origin", "http://evil.example"}, code: 403,
			want: `{"code":"forbidden","error":"the API does not accept requests from browsers"}`,
		},
		{name: "unavailable", method: "GET", path: "/v1/status", fail: &ft.Fault{Code: ft.FaultUnavailable, Text: "no quorum"}, code: 503, want: `{"code":"unavailable","error":"no quorum"}`},
		{name: "refused", method: "GET", path: "/v1/status", fail: &ft.Refusal{Code: "x", Detail: "y"}, code: 409, want: `{"code":"refused","error":"y","refusal":{"code":"x","detail":"y"}}`},
		{name: "following fails at once", method: "GET", path: "/v1/plans/p-9/events", fail: &ft.Fault{Code: ft.FaultInput, Text: "no plan p-9"}, code: 400, want: `{"code":"input","error":"no plan p-9"}`},
		{name: "stream", method: "GET", path: "/v1/plans/p-1/events", code: 200, want: "}\n\nevent: end\ndata: {}\n\n"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			a.fails(tt.fail)
			code, body := raw(t, a, tt.method, tt.path, tt.body, tt.header...)
			if code != tt.code || !strings.Contains(body, tt.want) || tt.want == "" && body != "" {
				t.Errorf("got %d %.300s\nwant %d %s", code, body, tt.code, tt.want)
			}
		})
	}
}

func TestMarkIsNeverRemovedByMistake(t *testing.T) {
	a := start(t, nil, "host-a")
	for _, body := range []string{"", "{}", `{"mark":null}`, `{"name":"vm-1"}`} {
		conn, err := net.Dial("tcp", a.addr)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(conn, "PUT /v1/guests/vm-1s/pair HTTP/1.1\r\nHost: x\r\nX-Ftagent-Host: host-b\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		answer, err := io.ReadAll(conn)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(string(answer), "HTTP/1.1 400 ") || len(a.seen()) != 0 {
			t.Errorf("body %q: got %s, backend %v, want 400 and nothing", body, answer, a.seen())
		}
	}
}

func TestPanicCutsAStreamShort(t *testing.T) {
	a := start(t, nil, "host-a")
	a.streams(view("0"), view("panic"))
	conn, err := net.Dial("unix", a.socket)
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprint(conn, "GET /v1/plans/p-1/events HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
	b, err := io.ReadAll(conn)
	if err != nil {
		t.Fatal(err)
	}
	if got := string(b); !strings.HasPrefix(got, "HTTP/1.1 200 ") || strings.HasSuffix(got, "\r\n0\r\n\r\n") || strings.Contains(got, "its log") {
		t.Errorf("got %s\nwant a stream without a proper end, and nothing else in it", got)
	}
}

func TestNobodyAnswers(t *testing.T) {
	dir := t.TempDir()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	gone := free.Addr().String()
	shut(free)
	id := issue(t, newCA(t), "host-b")

	c := client(t, api.Options{Socket: filepath.Join(dir, "none")})
	_, err = c.Status(t.Context())
	asFault(t, err, ft.FaultUnavailable, "ftagent does not answer on "+filepath.Join(dir, "none")+": no such file or directory")
	if got, want := hint(err), "is the service running? Run systemctl status ftagent"; got != want {
		t.Errorf("hint: got %q, want %q", got, want)
	}
	c = client(t, api.Options{Addr: gone, Host: "host-a", TLS: id.client})
	_, err = c.Status(t.Context())
	asFault(t, err, ft.FaultUnavailable, "host-a does not answer on "+gone+": connection refused")

	_, err = peers(t, "host-b", id.client).To("host-z").Guest(t.Context(), "u")
	asFault(t, err, ft.FaultUnavailable, "no address of host-z is known")

	c = client(t, api.Options{Socket: "x", Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, fmt.Errorf("connect: %w", errAccess)
	}})
	_, err = c.Status(t.Context())
	asFault(t, err, ft.FaultForbidden, "no access to x: permission denied")
	if got, want := hint(err), "run the command as root or as a member of the group ftagent"; got != want {
		t.Errorf("hint: got %q, want %q", got, want)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := c.Status(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("a cancelled call: got %v, want context.Canceled", err)
	}
}

func TestTLSIsNeededBeyondLoopback(t *testing.T) {
	_, err := api.Listen(api.ListenOptions{Addr: "0.0.0.0:0"})
	want := "listen on 0.0.0.0:0: only loopback may be used without TLS. Configure ca, cert and key, or listen on 127.0.0.1"
	if err == nil || err.Error() != want {
		t.Errorf("listen: got %v, want %s", err, want)
	}
	l, err := api.Listen(api.ListenOptions{Addr: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	shut(l)

	// A client does not talk to another machine without TLS either.
	ln, err := net.Listen("tcp", "0.0.0.0:0")
	if err != nil {
		t.Fatal(err)
	}
	defer shut(ln)
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	for _, a := range addrs {
		ip, ok := a.(*net.IPNet)
		if !ok || ip.IP.IsLoopback() || ip.IP.To4() == nil {
			continue
		}
		at := net.JoinHostPort(ip.IP.String(), port)
		_, err := client(t, api.Options{Addr: at, Host: "host-a"}).Status(t.Context())
		asFault(t, err, ft.FaultInput, "host-a at "+at+": TLS is required for all addresses except loopback")
	}
}

// A host that crashes sends nothing on the connections that others keep. When it is back it knows none of them, and its
// kernel resets them when they are used.
func TestConnectionsToAHostThatCrashed(t *testing.T) {
	for _, tt := range []struct {
		who string
		ask func(t *testing.T, a *agent, dial api.Dialer) func() error // host-a, again and again
	}{
		{"another host", func(t *testing.T, a *agent, dial api.Dialer) func() error {
			p, err := api.NewPeers(api.PeersOptions{Self: "host-b", Dial: dial, Resolve: func(ft.HostID) (string, bool) { return a.addr, true }})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(p.Close)
			return func() error { _, err := p.Reserve(t.Context(), "host-a", reserve); return err }
		}},
		{"an operator, through another host", func(t *testing.T, a *agent, dial api.Dialer) func() error {
			b := start(t, nil, "host-b", dial)
			b.follows(a)
			c := b.operator(t)
			return func() error { return c.Apply(t.Context(), "p-1", wire.ApplyRequest{}) }
		}},
	} {
		t.Run(tt.who, func(t *testing.T) {
			var crashes atomic.Int32
			ask := tt.ask(t, start(t, nil, "host-a"), over(func(c net.Conn) net.Conn {
				return &crashing{Conn: c, crashes: &crashes, born: crashes.Load(), unknown: make(chan struct{})}
			}))
			for range 2 {
				if err := ask(); err != nil {
					t.Error(err)
				}
				crashes.Add(1)
			}
		})
	}
}

// crashing is a connection whose far end crashes when crashes is incremented.
type crashing struct {
	net.Conn
	crashes *atomic.Int32
	born    int32 // the value of crashes when the connection was made
	once    sync.Once
	unknown chan struct{}
}

func (c *crashing) Write(b []byte) (int, error) {
	if c.crashes.Load() == c.born {
		return c.Conn.Write(b)
	}
	c.once.Do(func() { close(c.unknown) })
	_ = c.SetReadDeadline(time.Now()) // wakes up whoever waits in Read
	return len(b), nil
}

func (c *crashing) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	select {
	case <-c.unknown:
		return 0, &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}
	default:
		return n, err
	}
}
