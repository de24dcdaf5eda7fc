package main

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/apitest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// heard is a leader that only takes reports.
type heard struct{ api.Backend }

func (heard) TakeReport(context.Context, ft.HostID, ft.Report) (wire.ReportAnswer, error) {
	return wire.ReportAnswer{Settings: &ft.SettingsState{}}, nil
}

// BenchmarkFirstReport measures the CPU time of a new leader for each host that turns to it: the handshake and the first
// report. Both sides run here, and each does about half of the work.
func BenchmarkFirstReport(b *testing.B) {
	ca, err := apitest.NewCA(b.TempDir())
	if err != nil {
		b.Fatal(err)
	}
	identity := func(h ft.HostID) (server, client api.TLSOptions) {
		cert, key, err := ca.Issue(string(h), apitest.Cert{})
		if err != nil {
			b.Fatal(err)
		}
		o := api.TLSOptions{CA: ca.File(), Cert: cert, Key: key, Host: h}
		return o, o
	}
	own, _ := identity("host-a")
	serverTLS, ownTLS, err := api.NewTLS(own)
	if err != nil {
		b.Fatal(err)
	}
	other, _ := identity("host-b")
	_, clientTLS, err := api.NewTLS(other)
	if err != nil {
		b.Fatal(err)
	}
	port, err := api.Listen(api.ListenOptions{Addr: "127.0.0.1:0", TLS: serverTLS, Log: zerolog.Nop()})
	if err != nil {
		b.Fatal(err)
	}
	s, err := api.NewServer(api.ServerOptions{
		Host: "host-a", Backend: heard{}, TLS: ownTLS, Log: zerolog.Nop(),
		Leader: func(context.Context) (string, ft.HostID, bool, error) { return "", "host-a", true, nil },
	})
	if err != nil {
		b.Fatal(err)
	}
	unix, err := net.Listen("unix", filepath.Join(b.TempDir(), "s"))
	if err != nil {
		b.Fatal(err)
	}
	ctx, cancel := context.WithCancel(b.Context())
	ended := make(chan error, 2)
	go func() { ended <- port.Run(ctx) }()
	go func() { ended <- s.Serve(ctx, unix, port.HTTP()) }()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			b.Error(err)
		}
		if err := <-ended; err != nil {
			b.Error(err)
		}
	}()

	r := ft.Report{
		Availability: ft.Availability{Host: "host-b", ReportVersion: ft.ReportVersion{Epoch: 1, Seq: 1}, Capacity: ft.Resources{CPU: 128, MemoryMiB: 512 << 10}},
		GuestsKnown:  true, Version: "scale",
	}
	for i := range guestsEach {
		r.Guests = append(r.Guests, ft.Guest{
			UUID: fmt.Sprintf("5ca1e000-0000-4000-8000-%012d", i), Name: fmt.Sprintf("vm-%d", i),
			Demand: ft.Resources{CPU: 2, MemoryMiB: 4096, DiskGiB: 40, NICMbps: 200}, Pair: &ft.PairMetadata{Name: fmt.Sprintf("pair-%d", i), Role: ft.RolePrimary},
		})
	}
	before := used(b)
	for b.Loop() {
		c, err := api.NewClient(api.Options{Addr: port.Addr().String(), Host: "host-a", TLS: clientTLS})
		if err != nil {
			b.Fatal(err)
		}
		if _, err := c.Report(b.Context(), r); err != nil {
			b.Fatal(err)
		}
		c.Close()
	}
	b.ReportMetric(float64((used(b)-before).Microseconds())/float64(b.N)/2, "µs-leader-cpu/host")
}

// used returns the CPU time of this process.
func used(b *testing.B) time.Duration {
	b.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
