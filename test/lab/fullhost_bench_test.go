//go:build lab

package lab

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/worker"
)

// benchedRelease is the version beside which today's is measured.
const benchedRelease = "5e5d5052"

// inBothVersions runs a benchmark on three new hosts with each version.
func inBothVersions(b *testing.B, released string, bench func(*testing.B, *manyGuests)) {
	for _, v := range []struct{ name, programs string }{{"today", bin("")}, {benchedRelease, released}} {
		b.Run(v.name, func(b *testing.B) {
			b.Setenv("FTLAB_BIN", v.programs)
			onlyHosts(b, 3, "")
			spaceForAll(b)
			for _, h := range hosts {
				if err := os.WriteFile(filepath.Join(dir, "capacity", string(h)), []byte("256 65536 1000 100000\n"), 0o644); err != nil {
					b.Fatal(err)
				}
			}
			lab(b, "agent", "all", "restart")
			settled(b, "host-a")
			bench(b, &manyGuests{t: b, bootSector: idleSector(b), boots: map[string]int{}})
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkIdleGuests measures how much processor time the protection of an idle guest adds on all hosts together, in percent of a core.
func BenchmarkIdleGuests(b *testing.B) {
	released := build(b, benchedRelease)
	for _, guests := range []int{10, 100} {
		b.Run(strconv.Itoa(guests), func(b *testing.B) {
			inBothVersions(b, released, func(b *testing.B, m *manyGuests) {
				for i := range guests {
					m.start(hosts[i%len(hosts)])
				}
				plain := loadOfHosts(b, 30*time.Second)
				m.protect()
				total := 0.0
				for program, load := range loadOfHosts(b, worker.SweepEvery) {
					added := 100 * (load - plain[program]) / float64(guests)
					total += added
					b.ReportMetric(added, "%"+program)
				}
				b.ReportMetric(total, "%core/guest")
				if err := m.protected(); err != nil {
					b.Logf("not all guests have stayed protected: %v", err)
				}
			})
		})
	}
}

// loadOfHosts lets the hosts calm down, and returns how many cores each program then uses on all of them.
func loadOfHosts(b *testing.B, span time.Duration) map[string]float64 {
	var networks []string
	for _, h := range hosts {
		networks = append(networks, strings.TrimSpace(lab(b, "exec", string(h), "readlink", "/proc/self/ns/net")))
	}
	<-time.After(span / 4)
	before, load := cpuTimes(b, networks), map[string]float64{}
	<-time.After(span)
	for program, used := range cpuTimes(b, networks) {
		load[program] = (used - before[program]).Seconds() / span.Seconds()
	}
	return load
}

// cpuTimes adds up the processor time of each program in some network namespaces.
func cpuTimes(b *testing.B, networks []string) map[string]time.Duration {
	programs := map[string]string{"ftagent\x00run": "agent", "ftagent\x00relay": "relay", "libvirtd": "libvirtd", "qemu-system-x86_64\x00": "qemu"}
	all := map[string]time.Duration{}
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, p := range processes {
		network, _ := os.Readlink(p + "/ns/net") // the process may have ended
		line, _ := os.ReadFile(p + "/cmdline")
		stat, err := os.ReadFile(p + "/stat")
		for part, program := range programs {
			if err == nil && slices.Contains(networks, network) && strings.Contains(string(line), part) {
				all[program] += cpuTimeIn(b, string(stat))
			}
		}
	}
	return all
}

// BenchmarkLossOfAFullHost cuts the power of a host with one guest, and then with 19, of which one has a priority. The limit is the wait of
// a takeover, and then virsh start of the same guests on the same hosts, all at once and without agents.
func BenchmarkLossOfAFullHost(b *testing.B) {
	const lost, guests, important = ft.HostID("host-c"), 19, "many10"
	inBothVersions(b, build(b, benchedRelease), func(b *testing.B, m *manyGuests) {
		m.start(lost)
		m.protect()
		single := m.lose(lost)["many00"]
		m.returns(lost)
		m.start(slices.Repeat([]ft.HostID{lost}, guests)...)
		m.protect()
		must(b, "protect", important, "--priority", "10", "--yes")
		took := m.lose(lost)
		limit := ft.DefaultTolerance.StartDelay() + m.startByHand(slices.Sorted(maps.Keys(took)))
		last := slices.Max(slices.Collect(maps.Values(took)))
		for unit, d := range map[string]time.Duration{"s/single": single, "s/important": took[important], "s/last": last, "s/limit": limit} {
			b.ReportMetric(d.Seconds(), unit)
		}
		b.ReportMetric(took[important].Seconds()/single.Seconds(), "important/single")
		b.ReportMetric(last.Seconds()/limit.Seconds(), "last/limit")
	})
}

// startByHand ends the agents and the guests of two hosts, and returns how long virsh needs to boot some of these guests again.
func (m *manyGuests) startByHand(names []string) time.Duration {
	for _, h := range hosts[:2] {
		lab(m.t, "agent", string(h), "kill")
	}
	for _, h := range hosts[:2] {
		lab(m.t, "exec", string(h), "sh", "-c", "for guest in $(virsh list --name); do virsh -q destroy $guest; done; true")
	}
	for _, h := range hosts[:2] {
		lab(m.t, append([]string{"exec", string(h), "sh", "-ec", `for guest; do ftagent allow-start "$guest"; done`, "sh"}, names...)...)
	}
	var starts sync.WaitGroup
	defer starts.Wait()
	took := m.bootsAfter(names, func() {
		for _, name := range names {
			at := hosts[0]
			if printed, _ := os.ReadFile(outside(at, consoleOf(name))); len(printed) == 0 { // it has not booted there
				at = hosts[1]
			}
			starts.Go(func() {
				uri := fmt.Sprintf("qemu:///system?socket=%s/run/%s/libvirt/libvirt-sock", dir, at)
				if _, err := outputOf("virsh", "-c", uri, "start", name); err != nil {
					m.t.Error(err)
				}
			})
		}
	})
	return slices.Max(slices.Collect(maps.Values(took)))
}
