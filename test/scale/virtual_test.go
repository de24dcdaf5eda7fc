package main

import (
	"bytes"
	"context"
	"flag"
	"math/rand/v2"
	"net"
	"os"
	"runtime/debug"
	"runtime/pprof"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/agent"
	"ftagent/internal/base/tier"
	"ftagent/internal/cluster/api"
	"ftagent/internal/sim/memnet"
	"ftagent/internal/sim/virtsim"
)

var (
	size = flag.Int("hosts", 20, "how many agents TestNewLeaderIsFollowed runs")
	idle = flag.String("idle", "", "write a CPU profile of the idle agents to this `file`: go tool pprof -tags shows the time of each host")
)

const (
	// startSoon is the time between two starts. While hosts join, gossip fills every packet, so the test's CPU time grows
	// with this and the square of the number of hosts.
	startSoon = 5 * time.Millisecond
	// idleMax is up to how many hosts the test measures what idle hosts send. After a thousand have joined, gossip takes
	// minutes to become idle. They lose their leader while it is busy, which is harder.
	idleMax   = 300
	memoryMax = 12 << 30 // a thousand agents need some GiB
	// followedWithin is the longest time from a leader's death until all hosts report to the next one.
	followedWithin = 3 * time.Second
)

// memoryDir returns a directory in memory, removed after the test. A disk would have to do the writes of all hosts.
func memoryDir(t *testing.T) string {
	t.Helper()
	at := memory
	if _, err := os.Stat(at); err != nil {
		at = ""
	}
	dir, err := os.MkdirTemp(at, "ftscale-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// profiler writes the profile of the idle agents, if it was asked for. It runs outside of the bubble, whose time would stand
// still otherwise. Each call of the result begins or ends the profile.
func profiler(t *testing.T) (turn func()) {
	t.Helper()
	if *idle == "" {
		return func() {}
	}
	f, err := os.Create(*idle)
	if err != nil {
		t.Fatal(err)
	}
	asked, done := make(chan bool), make(chan error)
	go func() {
		<-asked
		done <- pprof.StartCPUProfile(f)
		<-asked
		pprof.StopCPUProfile()
		done <- f.Close()
	}()
	return func() {
		asked <- true
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

// All hosts report to a new leader at once, even those that are just reporting to the dead one. Time is virtual, so the
// figures do not depend on this machine: each host has as much CPU as it needs.
func TestNewLeaderIsFollowed(t *testing.T) {
	tier.Check(t)
	defer debug.SetGCPercent(debug.SetGCPercent(gcPercent))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(memoryMax))
	profile := profiler(t)
	synctest.Test(t, func(t *testing.T) {
		dir, hosts := memoryDir(t), *size
		if err := prepare(dir, hosts, hostsPerRack); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { time.Sleep(3 * time.Minute) }) // the last probes and idle connections outlive Run
		wire := memnet.New(rand.New(rand.NewPCG(1, 2)))
		wire.SetAll(memnet.Link{Delay: time.Millisecond})
		listen := func(addr string) *memnet.Endpoint {
			ep, err := wire.Listen(addr)
			if err != nil {
				t.Fatal(err)
			}
			return ep
		}
		sim, key := virtsim.NewCluster(copyRate), bytes.Repeat([]byte("k"), 32)
		operator := func(i int) *cluster {
			from := listen(address(i) + ":0")
			client, err := api.NewClient(api.Options{
				Socket: address(i) + ":1", Timeout: 30 * time.Second,
				Dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return from.Dial(ctx, addr) },
			})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(client.Close)
			return &cluster{dir: dir, hosts: hosts, client: client, patience: 200 * time.Millisecond}
		}
		for i := range hosts {
			if i == voters { // the others have been in the cluster before, as after a power cut
				if err := operator(0).storeClusterID(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			dial := listen(address(i) + ":0")
			a, err := newAgent(dir, i, hosts, sim, key, &agent.Network{
				Gossip:      listen(address(i) + ":17946"),
				Listen:      func() (net.Listener, error) { return wire.Listen(apiOf(i)) },
				ListenLocal: func() (net.Listener, error) { return wire.Listen(address(i) + ":1") },
				Dial:        func(ctx context.Context, _, addr string) (net.Conn, error) { return dial.Dial(ctx, addr) },
			}, zerolog.Nop())
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			var run sync.WaitGroup
			run.Go(func() {
				pprof.Do(ctx, pprof.Labels("host", string(hostName(i))), func(ctx context.Context) {
					if err := a.Run(ctx); err != nil {
						t.Errorf("%s: %v", hostName(i), err)
					}
				})
			})
			t.Cleanup(func() { cancel(); run.Wait() })
			time.Sleep(startSoon)
		}
		began := time.Now()
		c := operator(hosts - 1)
		leader, err := c.followed(t.Context(), "", hosts)
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%d hosts report to a leader, after the last start: %v", hosts, time.Since(began))
		if hosts <= idleMax {
			time.Sleep(time.Minute)
			profile()
			sent := wire.Sent()
			time.Sleep(idleFor(hosts))
			profile()
			t.Logf("%s leads; sent by each idle host: %.1f kbit/s", leader, float64(wire.Sent()-sent)*8/1000/idleFor(hosts).Seconds()/float64(hosts))
		}

		// So that the hosts' next reports go to the dead leader. Many hosts take that long to start, and report at any time.
		time.Sleep(4*time.Second - time.Duration(hosts)*startSoon)
		at := number(leader)
		for i := range hosts {
			wire.SetLink(address(at), address(i), memnet.Link{Cut: true})
			wire.SetLink(address(i), address(at), memnet.Link{Cut: true})
		}
		died := time.Now()
		if _, err := operator((at+1)%voters).followed(t.Context(), leader, 1); err != nil {
			t.Fatal(err)
		}
		elected := time.Now()
		if _, err := c.followed(t.Context(), leader, hosts-1); err != nil {
			t.Fatal(err)
		}
		took := time.Since(died)
		t.Logf("all report to a new leader, after the old one's death: %v", took)
		if took > followedWithin {
			t.Errorf("all of %d hosts report to a new leader only after %v, want %v", hosts, took, followedWithin)
		}
		if took := time.Since(elected); took > time.Second {
			t.Errorf("all of %d hosts report to a new leader only %v after its election", hosts, took)
		}
	})
}
