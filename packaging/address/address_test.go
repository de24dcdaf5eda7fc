// Package address_test runs the example address hooks with the real ip, nft and curl, in network namespaces.
package address_test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/base/tier"
)

// hook is an example that is installed on a host.
type hook struct {
	host   *machine
	path   string
	state  string // the directory in which the hook remembers what it has done
	reason string // the value of FTAGENT_REASON
}

// install copies an example, and changes its settings as an administrator would.
func install(t *testing.T, host *machine, example string, settings map[string]string) hook {
	t.Helper()
	script, err := os.ReadFile(example)
	if err != nil {
		t.Fatal(err)
	}
	h := hook{host: host, path: filepath.Join(t.TempDir(), "web"), state: filepath.Join(t.TempDir(), "state"), reason: "start"}
	write(t, h.path, strings.Replace(string(script), "state=/run/ftagent-hooks", "state="+h.state, 1))
	for name, value := range settings {
		h.edit(t, name, value)
	}
	return h
}

// edit changes a setting of the installed hook.
func (h hook) edit(t *testing.T, name, value string) {
	t.Helper()
	script, err := os.ReadFile(h.path)
	setting := regexp.MustCompile(`(?m)^` + name + `=\S+`)
	if err != nil || !setting.Match(script) {
		t.Fatalf("the hook has no setting %s (%v)", name, err)
	}
	write(t, h.path, setting.ReplaceAllLiteralString(string(script), name+"="+value))
}

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func (h hook) call(action string) (output string, err error) {
	cmd := exec.Command("sh", h.path, action)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "FTAGENT_HOST=host-a", "FTAGENT_UUID=0b5e7a3c-1d2f-4a6b-8c9d-0e1f2a3b4c5d", "FTAGENT_REASON=" + h.reason}
	return h.host.run(cmd)
}

// succeeds calls the hook twice, because a hook must be idempotent.
func (h hook) succeeds(t *testing.T, action string) {
	t.Helper()
	for range 2 {
		if output, err := h.call(action); err != nil {
			t.Fatalf("%s: %v\n%s", action, err, output)
		}
	}
}

// fails checks that a call fails, and that its last line, which the alarm shows, contains want.
func (h hook) fails(t *testing.T, action, want string) {
	t.Helper()
	output, err := h.call(action)
	lines := strings.Split(strings.TrimSpace(output), "\n")
	if err == nil || !strings.Contains(lines[len(lines)-1], want) {
		t.Errorf("%s: got %v and %q, want a failure with %q", action, err, output, want)
	}
}

// opensOnlyWhileUp checks that the client reaches the guest at server after up, but not after check or down.
func opensOnlyWhileUp(t *testing.T, s site, h hook, server string) {
	t.Helper()
	for _, step := range []struct{ action, want string }{{"down", ""}, {"check", ""}, {"up", "192.0.2.1"}, {"down", ""}} {
		h.succeeds(t, step.action)
		if got := s.client.seenAs(server); got != step.want {
			t.Errorf("after %s, the guest sees the client as %q, want %q", step.action, got, step.want)
		}
	}
}

// checkFindsFaults checks that check fails without forwarding and without the device, and that down still works then.
func checkFindsFaults(t *testing.T, h hook, device string) {
	t.Helper()
	h.host.must("echo 0 >/proc/sys/net/ipv4/ip_forward")
	h.fails(t, "check", "ip_forward")
	h.host.must("ip link del " + device)
	h.fails(t, "check", device)
	h.succeeds(t, "down")
}

func TestTheRouteExample(t *testing.T) {
	tier.Check(t)
	s := newSite(t, "203.0.113.10")
	h := install(t, s.host, "address-route", nil)
	s.host.must("ip route add 203.0.113.11/32 dev virbr-routed proto static")
	opensOnlyWhileUp(t, s, h, "203.0.113.10:80")
	if s.host.must("ip route show 203.0.113.11/32") == "" {
		t.Error("the route of another guest is gone")
	}
	checkFindsFaults(t, h, "virbr-routed")
}

func TestTheNftablesExample(t *testing.T) {
	tier.Check(t)
	s := newSite(t, "192.168.100.10")
	h := install(t, s.host, "address-nftables", nil)
	opensOnlyWhileUp(t, s, h, "192.0.2.2:80")
	if rules := s.host.must("nft list ruleset"); rules != "" {
		t.Errorf("down has left rules:\n%s", rules)
	}
	h.succeeds(t, "up")
	s.client.serve(":80")
	if got := s.guest.seenAs("192.0.2.1:80"); got != "192.0.2.2" {
		t.Errorf("a server sees the guest as %q, want the host's address", got)
	}
	s.guest.serve(":22")
	if s.client.seenAs("192.0.2.2:22") != "" {
		t.Error("a port that is not listed is forwarded")
	}
	checkFindsFaults(t, h, "eth0")
}

// provider is a mock of a hosting provider's API with one failover IP.
type provider struct {
	mu     sync.Mutex
	server string
	moves  int
	reads  int
}

// readsMax is how many reads the provider answers in an hour.
const readsMax = 100

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case r.Header.Get("Authorization") != "Bearer valid":
		w.WriteHeader(http.StatusUnauthorized)
		return
	case r.URL.Path != "/v1/failover-ips/203.0.113.10":
		w.WriteHeader(http.StatusNotFound)
		return
	case r.Method == http.MethodPost:
		p.server = r.PostFormValue("server")
		p.moves++
	case p.reads >= readsMax:
		w.WriteHeader(http.StatusForbidden)
		return
	default:
		p.reads++
	}
	_, _ = fmt.Fprintf(w, "{\n  \"server\": %q\n}\n", p.server)
}

func (p *provider) want(t *testing.T, server string, moves int) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.server != server || p.moves != moves {
		t.Errorf("the address is on %s after %d moves, want %s after %d", p.server, p.moves, server, moves)
	}
}

// set changes the provider's state, and returns how many reads it had answered.
func (p *provider) set(server string, reads int) (before int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before = p.reads
	p.server = server
	p.reads = reads
	return before
}

// withProvider installs the example for a failover IP that is on another host. token is the path of its valid token.
func withProvider(t *testing.T, s site) (h hook, api *provider, token string) {
	t.Helper()
	api = &provider{server: "host-a2"}
	listener := s.client.listen("192.0.2.1:8080")
	go func() { _ = http.Serve(listener, api) }()
	token = filepath.Join(t.TempDir(), "token")
	write(t, token, "Authorization: Bearer valid\n")
	return install(t, s.host, "address-failover-ip", map[string]string{"api": "http://192.0.2.1:8080/v1", "headers": token}), api, token
}

func TestTheFailoverIPExample(t *testing.T) {
	tier.Check(t)
	s := newSite(t, "203.0.113.10")
	h, api, token := withProvider(t, s)

	write(t, token, "Authorization: Bearer expired\n")
	h.fails(t, "check", "401")
	h.fails(t, "up", "401")
	h.succeeds(t, "down")

	write(t, token, "Authorization: Bearer valid\n")
	h.succeeds(t, "check")
	api.want(t, "host-a2", 0)
	opensOnlyWhileUp(t, s, h, "203.0.113.10:80")
	api.want(t, "host-a", 1)
	checkFindsFaults(t, h, "virbr-routed")
}

// age makes files look a minute older.
func age(t *testing.T, paths ...string) {
	t.Helper()
	for _, path := range paths {
		info, err := os.Stat(path)
		if err == nil {
			err = os.Chtimes(path, time.Time{}, info.ModTime().Add(-time.Minute))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestTheFailoverIPExampleStaysWithinTheRequestLimit(t *testing.T) {
	tier.Check(t)
	h, api, token := withProvider(t, newSite(t, "203.0.113.10"))
	age(t, h.path, token)
	callFor := func(minutes int, action, reason string) {
		t.Helper()
		h.reason = reason
		for range minutes {
			if output, err := h.call(action); err != nil {
				t.Fatalf("%s: %v\n%s", action, err, output)
			}
			remembered, _ := filepath.Glob(filepath.Join(h.state, "*"))
			age(t, append(remembered, h.path, token)...)
		}
	}
	callFor(60, "check", "periodic")
	if reads := api.set("host-a2", readsMax); reads < 6 || reads > 7 {
		t.Errorf("an hour of checks has made %d requests, want one in ten minutes", reads)
	}

	callFor(1, "up", "failover") // The provider refuses the read.
	api.want(t, "host-a", 1)

	api.set("host-a2", 0) // The request of the old host arrives late.
	callFor(1, "up", "repeat")
	api.want(t, "host-a", 2)
	callFor(60, "up", "repeat")
	if reads := api.set("host-a2", 0); reads > 9 {
		t.Errorf("an hour of repeats has made %d requests, want one in ten minutes after the first", reads)
	}
	callFor(11, "up", "repeat")
	api.want(t, "host-a", 3)

	write(t, token, "Authorization: Bearer mistyped\n")
	h.fails(t, "check", "401")
}

func TestAnEditedAddressLeavesNoRouteBehind(t *testing.T) {
	tier.Check(t)
	for _, example := range []string{"address-route", "address-failover-ip"} {
		s := newSite(t, "203.0.113.10")
		h := install(t, s.host, example, nil)
		if example == "address-failover-ip" {
			h, _, _ = withProvider(t, s)
		}
		wantRoutes := func(action, want string) {
			t.Helper()
			_, _ = h.call(action) // The provider knows only the first address, but the route comes before the request.
			if got := s.host.must("for f in -4 -6; do ip $f route show proto static; done | cut -d' ' -f1"); strings.TrimSpace(got) != want {
				t.Errorf("%s %s: got the routes %q, want %q", example, action, got, want)
			}
		}
		wantRoutes("up", "203.0.113.10")
		h.edit(t, "address", "2001:db8:5:6::10")
		wantRoutes("up", "2001:db8:5:6::10")
		h.fails(t, "check", "net.ipv6.conf.all.forwarding")
		h.edit(t, "address", "203.0.113.20")
		wantRoutes("down", "")
	}
}

func TestTheNftablesExampleWithIPv6(t *testing.T) {
	tier.Check(t)
	s := newSite(t, "192.168.100.10")
	h := install(t, s.host, "address-nftables", nil)
	h.succeeds(t, "up")
	h.edit(t, "address", "fd00:100::10")
	h.fails(t, "check", "net.ipv6.conf.all.forwarding")
	h.succeeds(t, "up")
	if rules := s.host.must("nft list ruleset"); !strings.Contains(rules, "dnat to fd00:100::10") || strings.Contains(rules, "192.168.100.10") {
		t.Errorf("got these rules, want only those for the IPv6 address:\n%s", rules)
	}
	h.succeeds(t, "down")
	if rules := s.host.must("nft list ruleset"); rules != "" {
		t.Errorf("down has left rules:\n%s", rules)
	}
}
