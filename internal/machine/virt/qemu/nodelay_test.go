package qemu

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"ftagent/internal/machine/qmp"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	. "ftagent/internal/machine/virt/virttest"

	"golang.org/x/sys/unix"
)

func TestTheNBDServerStartsWithOrWithoutOurSocket(t *testing.T) {
	refusal := Reply{Payload: Str(nil, `{"error":{"class":"GenericError","desc":"no"}}`)}
	tests := []struct {
		name, host, fails, want string
		qemu                    int
		with                    Reply
		pipe                    bool
	}{
		{name: "QEMU 7", qemu: 7, host: "127.0.0.1", want: "getfd fd"},
		{name: "QEMU 10", qemu: 10, host: "127.0.0.1", want: "inet"},
		{name: "a name", qemu: 7, host: "localhost", want: "inet"},
		{name: "a wildcard", qemu: 7, host: "::", want: "inet"},
		{name: "no unix socket", qemu: 7, host: "127.0.0.1", pipe: true, want: "inet"},
		{name: "an older libvirt", qemu: 7, host: "127.0.0.1", fails: "getfd", with: Reply{Code: 39, Message: "unknown procedure: 7"}, want: "getfd inet"},
		{name: "QEMU gets no file", qemu: 7, host: "127.0.0.1", fails: "getfd", with: refusal, want: "getfd inet"},
		{name: "QEMU may not listen", qemu: 7, host: "127.0.0.1", fails: "fd", with: refusal, want: "getfd fd closefd inet"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			d, got := Migrating(nil), []string{}
			answer := func(args []byte) Reply {
				step := strings.Trim(regexp.MustCompile(`"(getfd|closefd|fd|inet)"`).FindString(string(args)), `"`)
				if step == "" {
					return Reply{Payload: Str(nil, fmt.Sprintf(`{"return":{"qemu":{"major":%d}}}`, tt.qemu))}
				}
				if text := string(args); strings.Contains(text, "nbd-server-start") && !strings.Contains(text, `"tls-authz":"peer","tls-creds":"tls"`) {
					t.Errorf("the server has no TLS: %q", text)
				}
				d.Mu.Lock()
				defer d.Mu.Unlock()
				if got = append(got, step); step == tt.fails {
					return tt.with
				}
				return Reply{Payload: Str(nil, `{"return":{}}`)}
			}
			d.Set(ProcOfQEMU+1, answer)
			d.Set(ProcOfQEMU+7, answer)
			dial := d.DialUnix
			if tt.pipe {
				dial = d.Dial
			}
			server := qmp.NBDServer{Address: qmp.TCP(tt.host, 0), TLSCreds: "tls", TLSAuthz: "peer"}
			err := qmp.On(monitorThrough(t, dial)).NBDServerStart(t.Context(), server)
			if !withoutSELinux() {
				tt.want = "inet"
			}
			d.Mu.Lock()
			defer d.Mu.Unlock()
			if err != nil || strings.Join(got, " ") != tt.want {
				t.Errorf("got %v, %v, want %s", got, err, tt.want)
			}
		})
	}
}

func monitorThrough(t *testing.T, dial func(context.Context) (net.Conn, error)) *Monitor {
	t.Helper()
	d, err := daemon.New(daemon.Options{Dial: dial})
	if err != nil {
		t.Fatal(err)
	}
	k, err := d.Open(t.Context(), driver.ForTask)
	if err != nil {
		t.Fatal(err)
	}
	m := &Monitor{processes: processesOf(d), conn: k}
	t.Cleanup(m.Close)
	return m
}

func TestASocketThatQEMUHasNotUsedLeavesItsPortFree(t *testing.T) {
	left, err := boundSocket(netip.MustParseAddrPort("127.0.0.1:0"))
	if err != nil {
		t.Fatal(err)
	}
	defer left.Close()
	if on, err := unix.GetsockoptInt(int(left.Fd()), unix.IPPROTO_TCP, unix.TCP_NODELAY); on == 0 {
		t.Errorf("the socket has no TCP_NODELAY: %v", err)
	}
	at, err := unix.Getsockname(int(left.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	ln, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", at.(*unix.SockaddrInet4).Port))
	if err != nil {
		t.Fatal(err)
	}
	ln.Close()
}
