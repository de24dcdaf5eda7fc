//go:build lab

package mirror

import (
	"flag"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

// These benchmarks print the figures of docs/benchmarks.md.

var rounds = flag.Int("rounds", 7, "how often a benchmark measures each disk, in turn")

// The latencies of the simulated disks.
var (
	inMemory  = latency{}
	fastDisks = latency{200 * time.Microsecond, 200 * time.Microsecond}
	slowDisks = latency{5 * time.Millisecond, 5 * time.Millisecond}
)

// BenchmarkDisks applies each load to each kind of disk, in turn.
func BenchmarkDisks(b *testing.B) {
	for _, tt := range []struct {
		name   string
		takes  latency
		guests int
		loads  []load
	}{
		{"fast", fastDisks, 1, slices.Concat(readLoads, writeLoads, commitLoads, []load{unevenLoad, largeLoad})},
		{"slow", slowDisks, 1, slices.Concat(writeLoads, commitLoads, []load{unevenLoad})},
		{"slow-flushes", latency{time.Millisecond, 5 * time.Millisecond}, 1, []load{commitLoads[0], commitLoads[1], unevenLoad}},
		{"many-in-memory", inMemory, 20, []load{writeLoads[0], commitLoads[0]}},
		{"many-slow", slowDisks, 20, []load{writeLoads[0], commitLoads[0]}},
	} {
		b.Run(tt.name, func(b *testing.B) {
			p := newBench(b, tt.takes)
			var plain, quorum, job, peer []drive
			for range tt.guests {
				plain, peer = append(plain, p.plain()), append(peer, p.blockCopied())
				quorum, job = append(quorum, p.mirrored(1)), append(job, p.mirroredByJob())
			}
			table := heading("Write, flush", "Load", "Queue depth", "Unprotected, IOPS", "Physical limit", "One replica", "On RHEL", "Block copy")
			for _, l := range tt.loads {
				all := inRounds(func() []float64 {
					return []float64{p.rate(l, plain...), p.rate(l, quorum...), p.rate(l, job...), p.rate(l, peer...)}
				})
				table += fmt.Sprintf("| %v | %s | %d | %.0f | %.0f%% | %.0f%% | %.0f%% | %.0f%% |\n", tt.takes, l.name, l.depth,
					all.median(0), 100*p.physicalLimit(l), 100*all.share(1, 0), 100*all.share(2, 0), 100*all.share(3, 0))
			}
			b.Log(table)
		})
	}
}

// physicalLimit returns the share of a plain disk's rate that any synchronous replication could keep, with unlimited processors and
// bandwidth. A write must reach the replica's host, which can overlap with the local write. A commit must also be stored there.
func (p *bench) physicalLimit(l load) float64 {
	if p.takes == inMemory || l.pattern == "r" {
		return 1
	}
	writes := 1.0
	if l == unevenLoad {
		writes = 1.5
	}
	plain := writes * p.takes.write.Seconds()
	mirrored := writes * max(p.takes.write, p.roundTrip).Seconds()
	if strings.HasSuffix(l.pattern, "f") {
		plain += p.takes.flush.Seconds()
		mirrored += (p.takes.flush + p.roundTrip).Seconds()
	}
	return plain / mirrored
}

// BenchmarkLargeWrites writes sequentially to a disk whose replica has TLS, and to one whose replica has not, in turn.
func BenchmarkLargeWrites(b *testing.B) {
	p := newBench(b, inMemory)
	encrypted := p.meter(p.mirrored(1))
	p.unencrypted = true
	unencrypted := p.meter(p.mirrored(1))
	all := inRounds(func() []float64 { return append(encrypted(largeLoad), unencrypted(largeLoad)...) })
	table := heading("Connection", "MiB/s", "Ratio to TLS", "Limit of the cores, MiB/s", "The guest's QEMU, µs for each MiB", "The relay", "The replica")
	for i, connection := range []string{"TLS", "unencrypted"} {
		n := 4 * i
		guest, relay, replica := all.median(n+1), all.median(n+2), all.median(n+3)
		limit := float64(runtime.NumCPU()) * 1e6 / (guest + relay + replica)
		table += fmt.Sprintf("| %s | %.0f | %.2f | %.0f | %.0f | %.0f | %.0f |\n", connection, all.median(n), all.share(n, 0), limit, guest, relay, replica)
	}
	b.Log(table)
}

// BenchmarkReplicas writes to a disk with one replica and to one with two, in turn.
func BenchmarkReplicas(b *testing.B) {
	for _, takes := range []latency{fastDisks, slowDisks} {
		b.Run(takes.write.String(), func(b *testing.B) {
			p := newBench(b, takes)
			one := p.meter(p.mirrored(1))
			two := p.meter(p.mirrored(2))
			table := heading("Write, flush", "Load", "Queue depth", "One replica, IOPS", "Two replicas", "The guest's QEMU, µs", "The relay, µs", "Each replica, µs")
			for _, l := range slices.Concat(writeLoads, commitLoads[:1]) {
				all := inRounds(func() []float64 { return append(one(l), two(l)...) })
				table += fmt.Sprintf("| %v | %s | %d | %.0f | %.2f | %.0f; %.0f | %.0f; %.0f | %.0f; %.0f |\n", takes, l.name, l.depth,
					all.median(0), all.share(4, 0), all.median(1), all.median(5), all.median(2), all.median(6), all.median(3), all.median(7))
			}
			b.Log(table)
		})
	}
}

// BenchmarkVerify writes with and without a verification.
func BenchmarkVerify(b *testing.B) {
	p := newBench(b, inMemory)
	d := p.mirroredLarge()
	table := heading("Load", "Queue depth", "Mirrored, IOPS", "During a verification at 50 MiB/s")
	for _, l := range slices.Concat(writeLoads[:2], commitLoads[:2]) {
		all := inRounds(func() []float64 {
			alone := p.rate(l, d)
			defer p.verifying(50 << 20)()
			return []float64{alone, p.rate(l, d)}
		})
		table += fmt.Sprintf("| %s | %d | %.0f | %.2f |\n", l.name, l.depth, all.median(0), all.share(1, 0))
	}
	b.Log(table)
}

// BenchmarkHop writes to a replica directly, and through the relay.
func BenchmarkHop(b *testing.B) {
	p := newBench(b, inMemory)
	direct := p.replicaOnly()
	relayed := p.meter(p.relayOnly())
	table := heading("Queue depth", "To the replica", "Through the relay", "The hop", "The relay's CPU time")
	for _, l := range writeLoads {
		all := inRounds(func() []float64 {
			metered := relayed(l)
			near, far := 1e6/p.rate(l, direct), 1e6/metered[0]
			return []float64{near, far, far - near, metered[2]}
		})
		table += fmt.Sprintf("| %d | %.0f µs | %.0f µs | %.0f µs | %.0f µs |\n", l.depth, all.median(0), all.median(1), all.median(2), all.median(3))
	}
	b.Log(table)
}

func heading(columns ...string) string {
	return "\n| " + strings.Join(columns, " | ") + " |\n" + strings.Repeat("| --- ", len(columns)) + "|\n"
}

// figures has the same few figures for each round.
type figures [][]float64

func inRounds(measure func() []float64) (all figures) {
	for range *rounds {
		all = append(all, measure())
	}
	return all
}

func (all figures) median(n int) float64 {
	return medianOf(all, func(round []float64) float64 { return round[n] })
}

func (all figures) share(n, of int) float64 {
	return medianOf(all, func(round []float64) float64 { return round[n] / round[of] })
}

// medianOf returns the median of a figure over the rounds.
func medianOf(rounds [][]float64, figure func([]float64) float64) float64 {
	var all []float64
	for _, round := range rounds {
		all = append(all, figure(round))
	}
	slices.Sort(all)
	return all[len(all)/2]
}
