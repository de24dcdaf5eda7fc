package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"testing/fstest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/agent"
	"ftagent/internal/cluster/api/apitest"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/sim/virtsim"
)

const (
	voters       = 3
	hostsPerRack = 10 // the number of hosts in each rack
	copyRate     = 2048
	// gcPercent replaces GOGC in processes that run many agents. Most collections would be wasted there, because an agent's
	// data is long-lived. The leader runs in its own process, with the normal GOGC.
	gcPercent = 400
)

// prepare writes the configuration of each host: its addresses, certificate and rack. Each rack has perRack hosts.
func prepare(dir string, hosts, perRack int) error {
	ca, err := apitest.NewCA(dir)
	if err != nil {
		return err
	}
	key := make([]byte, 32)
	rand.Read(key)
	if err := os.WriteFile(filepath.Join(dir, "gossip"), key, 0o600); err != nil {
		return err
	}
	for i := range hosts {
		name := string(hostName(i))
		cert, priv, err := ca.Issue(name, apitest.Cert{})
		if err != nil {
			return err
		}
		text := fmt.Sprintf(`
[host]
name = %q
labels = { rack = "r%d" }
capacity = { cpu = 128, memory = "512GiB", disk = "8TiB", nic = "25Gbit" }
[cluster]
voters = [%q, %q, %q]
join = ["%s:17946", "%s:17946", "%s:17946"]
data_dir = %q
[gossip]
bind = "%s:17946"
[api]
bind = "%s:17947"
socket = %q
[tls]
ca = %q
cert = %q
key = %q
`, name, i/perRack, hostName(0), hostName(1), hostName(2), address(0), address(1), address(2), filepath.Join(dir, name),
			address(i), address(i), socket(dir, i), ca.File(), cert, priv)
		if err := os.WriteFile(filepath.Join(dir, name+".toml"), []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// storeClusterID waits until the voters have formed a cluster, and stores the cluster's ID on all other hosts, as if they had
// been members before.
func (c *cluster) storeClusterID(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleWithin)
	defer cancel()
	for {
		v, err := c.client.Version(ctx)
		if v.Cluster != "" {
			for i := voters; i < c.hosts; i++ {
				at := filepath.Join(c.dir, string(hostName(i)))
				if err := errors.Join(os.MkdirAll(at, 0o700), os.WriteFile(filepath.Join(at, "cluster"), []byte(v.Cluster), 0o600)); err != nil {
					return err
				}
			}
			return nil
		}
		if wait(ctx, startEach) != nil {
			return fmt.Errorf("the voters did not form a cluster within %v: %w", settleWithin, err)
		}
	}
}

// address returns the loopback address of a host. Each has its own, so that all can use the same ports.
func address(i int) string { return fmt.Sprintf("127.77.%d.%d", i/250, i%250+1) }

// serve runs n agents, beginning with number from, until ctx is cancelled. The agents start one after the other.
func serve(ctx context.Context, dir string, from, n, hosts int) error {
	key, err := os.ReadFile(filepath.Join(dir, "gossip"))
	if err != nil {
		return err
	}
	log, err := os.Create(filepath.Join(dir, fmt.Sprintf("log-%04d", from)))
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	if n > 1 {
		debug.SetGCPercent(gcPercent)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	sim := virtsim.NewCluster(copyRate)
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		a, err := newAgent(dir, from+i, hosts, sim, key, loopbackOf(from+i), zerolog.New(log).Level(zerolog.InfoLevel).With().Timestamp().Str("host", string(hostName(from+i))).Logger())
		if err != nil {
			return err
		}
		wg.Go(func() {
			if wait(ctx, time.Duration(from+i)*startEach) != nil {
				return
			}
			if errs[i] = a.Run(ctx); errs[i] != nil {
				cancel()
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// newAgent creates the agent of host i and its guests. One third of the guests are primaries, one third are secondaries of
// primaries in the previous rack, and one third are unpaired.
func newAgent(dir string, i, hosts int, sim *virtsim.Cluster, key []byte, net *agent.Network, log zerolog.Logger) (*agent.Agent, error) {
	cfg, err := configOf(dir, i)
	if err != nil {
		return nil, err
	}
	h := sim.Add(hostName(i), ft.NodeFacts{Hypervisor: "in memory"})
	h.SetAddress(address(i))
	demand := ft.Resources{CPU: 2, MemoryMiB: 4096, DiskGiB: 40, NICMbps: 200}
	for k := range guestsEach / 3 {
		for kind, role := range []ft.Role{ft.RolePrimary, ft.RoleSecondary, 0} {
			g := ft.Guest{UUID: fmt.Sprintf("5ca1e000-0000-4000-8000-%06d%05d%d", i, k, kind), Name: fmt.Sprintf("vm-%d-%d-%d", i, k, kind), Demand: demand}
			if kind < 2 {
				of := i
				if role == ft.RoleSecondary {
					of = (i + hosts - hostsPerRack) % hosts
				}
				g.Pair = &ft.PairMetadata{Name: fmt.Sprintf("pair-%d-%d", of, k), Role: role}
			}
			h.Start(g)
		}
	}
	epoch, err := agent.NextEpoch(cfg.Cluster.DataDir, time.Now())
	if err != nil {
		return nil, err
	}
	return agent.New(agent.Options{
		Config: cfg, Hypervisor: h, Keys: [][]byte{key}, Version: "scale", Epoch: epoch, Root: fstest.MapFS{}, Log: log, Net: net,
	})
}

// configOf reads the configuration that prepare has written for host i.
func configOf(dir string, i int) (*config.Config, error) {
	path := filepath.Join(dir, string(hostName(i))+".toml")
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	cfg, err := config.Parse(path, text)
	if err != nil {
		return nil, err
	}
	cfg.Promotion.Programs = filepath.Join(dir, "promote.d")
	return cfg, nil
}

// loopbackOf returns the network of host i, which uses the real loopback interface. Each host connects from its own address,
// because a host accepts only a few simultaneous handshakes from one address.
func loopbackOf(i int) *agent.Network {
	from := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(address(i))}}
	return &agent.Network{Listen: func() (net.Listener, error) { return net.Listen("tcp", apiOf(i)) }, Dial: from.DialContext}
}

// apiOf returns the address of a host's API.
func apiOf(i int) string { return address(i) + ":17947" }
