package api_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"path/filepath"
	"sync"
	"testing"

	"github.com/rs/zerolog"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/apitest"
	"ftagent/internal/ft"
)

// identity is the TLS identity of a host or an operator.
type identity struct{ server, client *tls.Config }

func newCA(t *testing.T) *apitest.CA {
	t.Helper()
	ca, err := apitest.NewCA(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return ca
}

func issue(t *testing.T, ca *apitest.CA, host ft.HostID) identity {
	t.Helper()
	cert, key, err := ca.Issue(string(host), apitest.Cert{})
	if err != nil {
		t.Fatal(err)
	}
	server, client, err := api.LoadTLS(ca.File(), cert, key, host)
	if err != nil {
		t.Fatal(err)
	}
	return identity{server, client}
}

// agent is a host with a real port and a real socket, and a backend that records its calls.
type agent struct {
	server *api.Server
	port   *api.Listener
	host   ft.HostID
	id     identity
	addr   string
	socket string
	raft   net.Listener
	stop   func()
	*backend

	mu     sync.Mutex
	leader func() (addr string, host ft.HostID, self bool, err error)
}

func (a *agent) leads(f func() (string, ft.HostID, bool, error)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.leader = f
}

// follows makes a forward its operators' requests to another agent.
func (a *agent) follows(l *agent) {
	a.leads(func() (string, ft.HostID, bool, error) { return l.addr, l.host, false, nil })
}

func (a *agent) peers(t *testing.T) *api.Peers {
	t.Helper()
	return peers(t, a.host, a.id.client, a)
}

// operator returns a client like ftctl on a's host.
func (a *agent) operator(t *testing.T) *api.Client {
	t.Helper()
	return client(t, api.Options{Socket: a.socket})
}

func client(t *testing.T, o api.Options) *api.Client {
	t.Helper()
	c, err := api.NewClient(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// peers returns a client for the host self, whose certificate may be for another name.
func peers(t *testing.T, self ft.HostID, id *tls.Config, to ...*agent) *api.Peers {
	t.Helper()
	p, err := api.NewPeers(api.PeersOptions{Self: self, TLS: id, Resolve: func(h ft.HostID) (string, bool) {
		for _, a := range to {
			if a.host == h {
				return a.addr, true
			}
		}
		return "", false
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

// over returns the machine's network with each connection wrapped.
func over(wrap func(net.Conn) net.Conn) api.Dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return wrap(conn), nil
	}
}

// start runs an agent that leads. Without a CA it has no TLS. It forwards requests through dial, if that is given.
func start(t *testing.T, ca *apitest.CA, host ft.HostID, dial ...api.Dialer) *agent {
	t.Helper()
	var id identity
	if ca != nil {
		id = issue(t, ca, host)
	}
	return startAs(t, id, host, dial...)
}

// startAs is start with an identity.
func startAs(t *testing.T, id identity, host ft.HostID, dial ...api.Dialer) *agent {
	t.Helper()
	a := &agent{host: host, id: id, backend: &backend{host: host}, socket: filepath.Join(t.TempDir(), "s")}
	a.leads(func() (string, ft.HostID, bool, error) { return "", host, true, nil })
	l, err := api.Listen(api.ListenOptions{
		Addr: "127.0.0.1:0", TLS: a.id.server, Log: zerolog.Nop(),
		AllowRaft: func(names []string) bool { return len(names) == 1 && names[0] != "host-x" },
	})
	if err != nil {
		t.Fatal(err)
	}
	a.addr, a.raft, a.port = l.Addr().String(), l.Raft(), l
	unix, err := api.ListenUnix(a.socket, "")
	if err != nil {
		t.Fatal(err)
	}
	o := api.ServerOptions{
		Host: host, Backend: a.backend, TLS: a.id.client, Audit: a.record, Log: zerolog.Nop(),
		Leader: func(context.Context) (string, ft.HostID, bool, error) {
			a.mu.Lock()
			f := a.leader
			a.mu.Unlock()
			return f()
		},
	}
	for _, d := range dial {
		o.Dial = d
	}
	s, err := api.NewServer(o)
	if err != nil {
		t.Fatal(err)
	}
	a.server = s
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := l.Run(ctx); err != nil {
			t.Errorf("listener of %s: %v", host, err)
		}
	})
	wg.Go(func() {
		if err := s.Serve(ctx, unix, l.HTTP()); err != nil {
			t.Errorf("server of %s: %v", host, err)
		}
	})
	a.stop = func() { cancel(); wg.Wait() }
	t.Cleanup(a.stop)
	return a
}

// shut closes what a test does not need any more.
func shut(c io.Closer) { _ = c.Close() }

// asFault checks that err is a fault with this code and text.
func asFault(t *testing.T, err error, code ft.FaultCode, text string) {
	t.Helper()
	var f *ft.Fault
	if !errors.As(err, &f) {
		t.Fatalf("got %v (%T), want a fault %q", err, err, text)
	}
	if f.Code != code || f.Text != text {
		t.Fatalf("got %v %q, want %v %q", f.Code, f.Text, code, text)
	}
}

func hint(err error) string {
	if f, ok := errors.AsType[*ft.Fault](err); ok {
		return f.Hint
	}
	return ""
}
