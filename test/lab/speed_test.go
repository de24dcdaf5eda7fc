//go:build lab

package lab

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"ftagent/internal/ft"
)

// These tests log figures for docs/benchmarks.md. None fails because it is slow.

// A guest with UEFI, two disks and an I/O thread is switched to and fro, and its client keeps its connection.
//
//test:long
func TestSwitchoversInARow(t *testing.T) {
	p := newProtectedGuest(t, "host-b", false, "--uefi", "--threads", "1", "--memory", "192")
	w := probe(t)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	for _, to := range []ft.HostID{"host-c", "host-b", "host-c", "host-b"} {
		p.switches(t, w, to)
	}
}

// pgbench runs against the real guest before, while and after it is protected, and no transaction fails.
//
//test:long
func TestPgbench(t *testing.T) {
	g := newRealGuest(t)
	g.client.stop()
	g.pgbench("--initialize --scale=2 --quiet")
	g.pgbench("--time=5") // the emulator translates its code
	clients := []int{1, 4}
	plain, protected := map[int][]float64{}, map[int][]float64{}
	measure := func(into map[int][]float64, rounds int) {
		for _, n := range slices.Repeat(clients, rounds) {
			into[n] = append(into[n], g.transactions(n))
		}
	}
	measure(plain, 1)
	g.protect()
	g.awaitProtection()
	g.keepsReplica(func() { measure(protected, 2) })
	g.ftctl("unprotect", realName, "--yes")
	measure(plain, 1)
	for _, n := range clients {
		with, without := protected[n], plain[n]
		t.Logf("%d clients: unprotected %.0f, protected %.0f transactions a second: %.2f", n, without, with, (with[0]+with[1])/(without[0]+without[1]))
	}
}

func (g *realGuest) pgbench(args string) string {
	g.t.Helper()
	return g.ssh("cd /; runuser -u postgres -- /usr/lib/postgresql/15/bin/pgbench " + args)
}

// transactions returns how many so many clients commit in a second.
func (g *realGuest) transactions(clients int) float64 {
	g.t.Helper()
	out := g.pgbench(fmt.Sprint("--time=8 --protocol=prepared --client=", clients))
	found := regexp.MustCompile(`(?s)failed transactions: 0 .*tps = (\d+\.\d+)`).FindStringSubmatch(out)
	if found == nil {
		fatalf(g.t, "pgbench: %s", out)
	}
	rate, _ := strconv.ParseFloat(found[1], 64) // it has matched
	return rate
}
