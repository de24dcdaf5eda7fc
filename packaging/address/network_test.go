package address_test

import (
	"io"
	"net"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
	"testing"
	"time"
)

// machine is a network namespace. It belongs to one thread, which runs the functions that are sent to it.
type machine struct {
	t      *testing.T
	thread string // the thread's ID, by which ip finds the namespace
	work   chan func()
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	m := &machine{t: t, work: make(chan func())}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // The thread is never unlocked, so no other goroutine runs in the namespace.
		m.thread = strconv.Itoa(syscall.Gettid())
		started <- syscall.Unshare(syscall.CLONE_NEWNET)
		for work := range m.work {
			work()
		}
	}()
	t.Cleanup(func() { close(m.work) })
	if err := <-started; err != nil {
		t.Fatalf("a network namespace needs root: %v", err)
	}
	m.must("ip link set lo up")
	return m
}

func (m *machine) do(work func()) {
	done := make(chan struct{})
	m.work <- func() {
		defer close(done)
		work()
	}
	<-done
}

func (m *machine) run(cmd *exec.Cmd) (output string, err error) {
	var said []byte
	m.do(func() { said, err = cmd.CombinedOutput() })
	return string(said), err
}

// must runs a shell script, and returns its output.
func (m *machine) must(script string) string {
	m.t.Helper()
	output, err := m.run(exec.Command("sh", "-ec", script))
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", script, err, output)
	}
	return output
}

func (m *machine) listen(address string) (l net.Listener) {
	m.t.Helper()
	var err error
	m.do(func() { l, err = net.Listen("tcp4", address) })
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { _ = l.Close() })
	return l
}

// serve answers each connection with the address from which it came.
func (m *machine) serve(address string) {
	m.t.Helper()
	l := m.listen(address)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			from, _, _ := net.SplitHostPort(c.RemoteAddr().String())
			_, _ = io.WriteString(c, from)
			_ = c.Close()
		}
	}()
}

// seenAs connects to a server, and returns the address under which the server sees this machine. The result is empty if the
// connection fails.
func (m *machine) seenAs(server string) string {
	var c net.Conn
	var err error
	m.do(func() { c, err = net.DialTimeout("tcp4", server, time.Minute) })
	if err != nil {
		return ""
	}
	defer c.Close()
	answer, _ := io.ReadAll(c)
	return string(answer)
}

// site is a client at 192.0.2.1, which routes everything to a host at 192.0.2.2, and a guest behind the host's bridge. The
// namespaces have no connection to any other network.
type site struct{ client, host, guest *machine }

func newSite(t *testing.T, guestAddress string) site {
	t.Helper()
	s := site{newMachine(t), newMachine(t), newMachine(t)}
	s.host.must(`ip link add eth0 type veth peer name eth0 netns ` + s.client.thread + `
		ip link add vnet0 type veth peer name eth0 netns ` + s.guest.thread + `
		ip link add virbr-routed type bridge
		ip link set vnet0 master virbr-routed up
		ip addr add 192.0.2.2/24 dev eth0
		ip addr add 192.168.100.1/24 dev virbr-routed
		ip link set eth0 up
		ip link set virbr-routed up
		echo 1 >/proc/sys/net/ipv4/ip_forward`)
	s.client.must("ip addr add 192.0.2.1/24 dev eth0; ip link set eth0 up; ip route add default via 192.0.2.2")
	s.guest.must("ip addr add " + guestAddress + "/32 dev eth0; ip link set eth0 up; ip route add default via 192.168.100.1 dev eth0 onlink")
	s.guest.serve(":80")
	return s
}
