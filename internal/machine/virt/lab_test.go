//go:build lab

package virt

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
	"github.com/digitalocean/go-libvirt/socket/dialers"
)

// labPlace is the real daemon at FTLAB_SOCKET. The tests' guests have their own names and are removed at the end.
func labPlace(t testing.TB, driverName, uri string) place {
	t.Helper()
	socket := os.Getenv("FTLAB_SOCKET")
	if socket == "" || os.Geteuid() != 0 {
		t.Fatal("FTLAB_SOCKET is not set: make lab-test RUN=Virt sets it to the socket of a libvirtd to try things on")
	}
	p := place{
		o:    Options{Driver: driverName, Socket: socket, SharedPaths: []string{"/srv/shared"}, uri: uri},
		mock: strings.HasPrefix(uri, "test"),
		hand: handOn(socket, uri),
	}
	if p.mock && driverName == daemon.DriverNative {
		p.o.uri = "test+unix:///default" // through the daemon, not in this process
	}
	return p
}

// handOn returns go-libvirt, whichever driver the client under test has.
func handOn(socket, uri string) func(testing.TB) hand {
	return func(t testing.TB) hand {
		lv := libvirt.NewWithDialer(dialers.NewLocal(dialers.WithSocket(socket)))
		if err := lv.ConnectToURI(libvirt.ConnectURI(uri)); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = lv.Disconnect() })
		return lv
	}
}

// Every driver of this build, with QEMU and with libvirt's test driver.
func TestLabConform(t *testing.T) {
	for _, driver := range daemon.Drivers() {
		for _, uri := range []string{"qemu:///system", "test:///default"} {
			t.Run(driver+" "+strings.TrimSuffix(uri, ":///system"), func(t *testing.T) { conform(t, labPlace(t, driver, uri)) })
		}
	}
}

// A live migration to another host with its progress, and refused ones.
func TestLabMigrate(t *testing.T) {
	for _, driverName := range daemon.Drivers() {
		t.Run(driverName, func(t *testing.T) {
			here := labPlace(t, driverName, "qemu:///system")
			there := here
			there.o.Socket = os.Getenv("FTLAB_DEST_SOCKET")
			there.hand = handOn(there.o.Socket, "qemu:///system")
			c, dest, lv := here.client(t), there.client(t), here.hand(t)
			d := here.define(t, lv, "virt-test-move")
			uuid := driver.FormatUUID(d.UUID)
			if err := lv.DomainCreate(d); err != nil {
				t.Fatal(err)
			}
			err := c.Migrate(t.Context(), ft.Migration{UUID: uuid, DestURI: "qemu+tls://nowhere.invalid/system"})
			if !errors.As(err, new(*daemon.Error)) || errors.Is(err, ErrUnknownOutcome) {
				t.Errorf("to nowhere: %v, want libvirt's own no", err)
			}
			m := ft.Migration{
				UUID: uuid, DestURI: os.Getenv("FTLAB_DEST_URI"), BandwidthMiB: 200,
				DowntimeMax: 200 * time.Millisecond, AutoConverge: true,
			}
			if err := c.Migrate(t.Context(), m); err != nil {
				t.Fatal(err)
			}
			far := there.hand(t)
			defer func() {
				if err := far.DomainDestroy(d); err != nil {
					t.Error(err)
				}
				if err := far.DomainUndefine(d); err != nil {
					t.Error(err)
				}
			}()
			if _, err := c.Guest(t.Context(), uuid); !errors.Is(err, daemon.ErrNoGuest) {
				t.Errorf("on the source: %v", err)
			}
			if g, err := dest.Guest(t.Context(), uuid); err != nil || g.State != ft.GuestRunning {
				t.Errorf("on the destination: %+v, %v", g, err)
			}
			p, err := dest.CompletedJob(t.Context(), uuid)
			if err != nil || p.TotalBytes == 0 || p.Elapsed == 0 || p.Downtime == 0 {
				t.Errorf("CompletedJob: %+v, %v", p, err)
			}
			t.Logf("%+v", p)
		})
	}
}

// BenchmarkLabGuests measures what a poll of the guests costs this process, with 100 more guests than there are. With
// one poll in 5 s, each ms in cpu-ms/op is 0.02 % of a core.
func BenchmarkLabGuests(b *testing.B) {
	for _, driver := range daemon.Drivers() {
		b.Run(driver, func(b *testing.B) {
			p := labPlace(b, driver, "qemu:///system")
			c, lv := p.client(b), p.hand(b)
			for i := range 100 {
				p.define(b, lv, fmt.Sprintf("virt-bench-%03d", i))
			}
			if _, err := c.Guests(b.Context()); err != nil {
				b.Fatal(err)
			}
			var before, after syscall.Rusage
			_ = syscall.Getrusage(syscall.RUSAGE_SELF, &before)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := c.Guests(b.Context()); err != nil {
					b.Fatal(err)
				}
			}
			_ = syscall.Getrusage(syscall.RUSAGE_SELF, &after)
			cpu := after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()
			b.ReportMetric(float64(cpu)/1e6/float64(b.N), "cpu-ms/op")
		})
	}
}
