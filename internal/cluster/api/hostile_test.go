package api_test

import (
	"bufio"
	"cmp"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

var seed = flag.Uint64("seed", 0, "the `seed` of the broken requests; 0 takes a new one")

// A thousand connections, most of which never send anything, do not keep a host or an operator out.
func TestAThousandConnections(t *testing.T) {
	tier.Check(t)
	ca := newCA(t)
	a := start(t, ca, "host-a")
	b := peers(t, "host-b", issue(t, ca, "host-b").client, a).To("host-a")
	if _, err := b.Report(t.Context(), report); err != nil {
		t.Fatal(err)
	}
	var strangers sync.WaitGroup
	for n := range 1000 {
		strangers.Go(func() {
			c, err := net.Dial("tcp", a.addr)
			if err != nil {
				return // the machine's own limit
			}
			defer shut(c)
			if n%2 == 0 {
				_, _ = c.Write([]byte("\x16\x03\x01\x02\x00\x01"))
			}
			if n > 900 {
				_, _ = c.Read(make([]byte, 1)) // it was closed, or was one of the first
			}
		})
	}
	for range 20 { // on its existing connection
		if _, err := b.Report(t.Context(), report); err != nil {
			t.Errorf("a host: %v", err)
		}
		if _, err := a.operator(t).Status(t.Context()); err != nil {
			t.Errorf("on the socket: %v", err)
		}
	}
	strangers.Wait()
	awaitNoHandshakes(t, a)
	if _, err := client(t, api.Options{Addr: a.addr, Host: "host-a", TLS: a.id.client}).Version(t.Context()); err != nil {
		t.Errorf("afterwards: %v", err)
	}
}

// awaitNoHandshakes waits until the agent has finished with all connections that their clients have closed. Until then,
// these connections use the slots of the loopback address, and a new client may be refused.
func awaitNoHandshakes(t *testing.T, a *agent) {
	t.Helper()
	// Connections are accepted in order, so the backlog is empty when the agent has closed this last one.
	last, err := net.Dial("tcp", a.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer shut(last)
	_ = last.(*net.TCPConn).CloseWrite()
	_, _ = io.Copy(io.Discard, last)
	for a.port.Handshakes() > 0 {
		runtime.Gosched()
	}
}

// Every request gets an answer, and malformed ones do not reach the backend.
func TestBrokenRequests(t *testing.T) {
	a := start(t, nil, "host-a")
	from := cmp.Or(*seed, rand.Uint64())
	t.Logf("again: go test ./internal/cluster/api -run '^TestBrokenRequests$' -seed %d", from)
	random := rand.New(rand.NewPCG(from, 0))
	var paths []string
	for _, r := range api.Routes(t, a.server) {
		if method, path, ok := strings.Cut(r.Pattern, " "); ok && method == http.MethodPost {
			paths = append(paths, parameter.ReplaceAllString(path, "x"))
		}
	}
	good := `{"do":"pause","for_s":60,"reason":"x","by":"ann@host-a","id":"x","leader":"host-a"}`
	for range 300 {
		path := paths[random.IntN(len(paths))]
		body := []byte(good)
		for range 1 + random.IntN(4) {
			switch i := random.IntN(len(body)); random.IntN(3) {
			case 0:
				body[i] = byte(random.Uint32())
			case 1:
				body = append(body[:i:i], body[max(i, len(body)-random.IntN(9)-1):]...)
			default:
				body = append(body[:i:i], append([]byte(strings.Repeat(`[{"`, random.IntN(2000))), body[i:]...)...)
			}
		}
		if code, answer := raw(t, a, http.MethodPost, path, string(body)); code >= 500 || code == 0 {
			t.Errorf("%s %.80q: %d %s", path, body, code, answer)
		}
	}
	for name, tt := range map[string]struct{ send, want string }{
		"too long a header": {"GET /v1/status HTTP/1.1\r\nHost: x\r\nX-Y: " + strings.Repeat("y", 64<<10) + "\r\n\r\n", "431"},
		"too long a body":   {fmt.Sprintf("POST /v1/operations HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n{\"reason\":\"%s", 2<<20, strings.Repeat("y", 2<<20-11)), "400"},
		"no HTTP":           {"\x00\x01\x02\r\n\r\n", "400"},
		"two lengths":       {"POST /v1/operations HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n{}", "400"},
	} {
		c, err := net.Dial("unix", a.socket)
		if err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = io.WriteString(c, tt.send) }() // the server may close the connection before the end
		line, err := bufio.NewReader(c).ReadString('\n')
		if err != nil || !strings.Contains(line, " "+tt.want+" ") {
			t.Errorf("%s: %q, %v, want %s", name, line, err, tt.want)
		}
		shut(c)
	}
	for _, c := range a.seen() {
		if o, ok := c.Arg.(wire.Operation); ok && o.Do != ledger.EntryPause && o.Do != ledger.EntryUnset {
			t.Errorf("the backend was asked for %+v", o)
		}
	}
}
