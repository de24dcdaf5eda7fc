package sockdiag

import (
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"ftagent/internal/base/tier"
)

// The kernel ends connections to this port of this address, and no others.
func TestKill(t *testing.T) {
	tier.Check(t)
	var ends, others [3]net.Conn
	var ports [3]int
	for i, address := range []string{"127.0.0.1", "127.0.0.1", "127.0.0.2"} {
		port := 0
		if i == 2 { // the same port on another address
			port = ports[0]
		}
		ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", fmt.Sprintf("%s:%d", address, port))
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		ports[i] = ln.Addr().(*net.TCPAddr).Port
		if ends[i], err = new(net.Dialer).DialContext(t.Context(), "tcp", ln.Addr().String()); err != nil {
			t.Fatal(err)
		}
		defer ends[i].Close()
		if err := ends[i].SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
			t.Fatal(err)
		}
		if others[i], err = ln.Accept(); err != nil {
			t.Fatal(err)
		}
		defer others[i].Close()
	}
	may, err := CanKill(t.Context()), Kill("127.0.0.1", ports[0])
	if (may == nil) != (err == nil) {
		t.Errorf("it may: %v; it does: %v", may, err)
	}
	if errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EOPNOTSUPP) {
		t.Skipf("the kernel does not let us: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ends[0].Read(make([]byte, 4)); !errors.Is(err, syscall.ECONNABORTED) {
		t.Errorf("the killed end reads %v", err)
	}
	for i := 1; i < len(ends); i++ {
		if _, err := others[i].Write([]byte("here")); err != nil {
			t.Errorf("connection %d, written to: %v", i, err)
		}
		if _, err := io.ReadFull(ends[i], make([]byte, 4)); err != nil {
			t.Errorf("connection %d, read: %v", i, err)
		}
	}
	if err := Kill("127.0.0.1", ports[0]); err != nil {
		t.Errorf("again: %v", err)
	}
	// The third server has the first one's port, and the second client has a port on which nothing listens.
	for _, port := range []int{ports[0], ends[1].LocalAddr().(*net.TCPAddr).Port} {
		if err := KillAccepted("127.0.0.1", port); err != nil {
			t.Fatal(err)
		}
	}
	for _, unrelated := range []net.Conn{others[2], ends[1]} {
		if _, err := unrelated.Write([]byte("here")); err != nil {
			t.Errorf("a connection that only has the same port: %v", err)
		}
	}
	if err := KillAccepted("127.0.0.1", ports[1]); err != nil {
		t.Fatal(err)
	}
	if _, err := others[1].Write([]byte("gone")); !errors.Is(err, syscall.ECONNABORTED) {
		t.Errorf("the accepted end writes: %v", err)
	}
}

func TestAServerIsFoundOnItsEarlierAddress(t *testing.T) {
	port := 0
	for _, tt := range []struct{ listener, want string }{
		{listener: "127.0.0.2", want: "127.0.0.2"},
		{listener: "127.0.0.3", want: "127.0.0.1"}, // one of the two is another program's
	} {
		ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(tt.listener), Port: port})
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		port = ln.Addr().(*net.TCPAddr).Port
		if got := ServerAddress("127.0.0.1", port); got != tt.want {
			t.Errorf("with a listener on %s: got %s, want %s", tt.listener, got, tt.want)
		}
	}
}
