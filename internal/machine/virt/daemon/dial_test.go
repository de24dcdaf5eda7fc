package daemon

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/machine/virt/driver"
	. "ftagent/internal/machine/virt/virttest"

	"github.com/digitalocean/go-libvirt"
)

func TestAConfiguredSocketOfVirtproxydIsBypassed(t *testing.T) {
	for _, tt := range []struct {
		name, configured string
		listening        []string
		want             string
	}{
		{name: "libvirtd", configured: "libvirt-sock", listening: []string{"libvirt-sock"}, want: "libvirt-sock"},
		{name: "virtproxyd", configured: "libvirt-sock", listening: []string{"libvirt-sock", "virtqemud-sock"}, want: "virtqemud-sock"},
		{name: "another socket", configured: "other-sock", listening: []string{"other-sock", "virtqemud-sock"}, want: "other-sock"},
	} {
		dir, err := os.MkdirTemp("", "virt") // The path of t.TempDir may be too long for a socket.
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = os.RemoveAll(dir) })
		for _, name := range tt.listening {
			l, err := net.Listen("unix", filepath.Join(dir, name))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = l.Close() })
		}
		c, err := New(Options{Socket: filepath.Join(dir, tt.configured)})
		if err != nil {
			t.Fatal(err)
		}
		nc, got, err := c.dial(t.Context())
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		_ = nc.Close()
		if filepath.Base(got) != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

// When virtqemud exits, virtproxyd keeps its clients connected, and fails all of their calls from then on.
func TestAProxyThatHasLostItsDaemonIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewFake()
		c := start(t, d)
		first, err := c.MainConn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		d.Set(ProcGetLibVersion, func([]byte) Reply {
			return Reply{Code: uint32(libvirt.ErrInternalError), Message: "internal error: client socket is closed"}
		})
		select {
		case <-first.dead:
		case <-time.After(time.Minute):
			t.Fatal("the client has kept the connection")
		}
		d.Set(ProcGetLibVersion, func([]byte) Reply { return Reply{Payload: U64(nil, 9000000)} })
		AwaitPing(t, c)
		if err := ping(t.Context(), first); !errors.Is(err, driver.ErrNotConnected) {
			t.Errorf("a call on the old connection: got %v, want %v", err, driver.ErrNotConnected)
		}
	})
}
