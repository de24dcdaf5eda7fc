package agent_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/agent"
	"ftagent/internal/base/tier"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/apitest"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/host/address"
	"ftagent/internal/machine/virt"
	"ftagent/internal/sim/memnet"
	"ftagent/internal/sim/systemdsim"
	"ftagent/internal/sim/virtsim"
)

// placement is the patent's Fig. 1: the hosts of the primaries and secondaries of vm-1 to vm-6. Each of fd1, fd2 and
// fd3 has two hosts. vm-1, vm-5 and vm-6 are not compliant.
var placement = [][2]string{{"a", "b"}, {"b", "d"}, {"c", "e"}, {"f", "a"}, {"d", "c"}, {"f", "e"}}

// everyone lists all machines. The four moves of Fig. 3 start from b, c, d and e.
const everyone = "abcdef"

// oneTry makes a failed move stay failed, which is what most tests are about.
const oneTry = "[policy]\nattempts = 1\nreplan = 0\n"

// copySpeed lets a guest of 6 GiB move in three seconds.
const copySpeed = 2048

// lines is a log that several goroutines write.
type lines struct {
	mu sync.Mutex
	b  bytes.Buffer
	// hook is called with each line before the agent that wrote it continues.
	hook func(line string)
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hook != nil {
		l.hook(string(p))
	}
	return l.b.Write(p)
}

// at calls f when a line with this message is written for the n-th time, before the agent that wrote it continues.
func (l *lines) at(n int, message string, f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hook = func(line string) {
		if !strings.Contains(line, `"message":"`+message+`"`) {
			return
		}
		if n--; n == 0 {
			f()
		}
	}
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// cluster is a set of machines, their network and the agents on them.
type cluster struct {
	t          *testing.T
	net        *memnet.Network
	sim        *virtsim.Cluster
	ca         *apitest.CA
	dir        string
	log        *lines
	voters     string // letters of hosts
	witness    string // letters of hosts without libvirt
	autoVoters bool
	joins      map[string]string       // cluster.join of single machines, by letter
	policy     string                  // [policy] and the rest of the configuration
	memory     string                  // the capacity of each host
	own        map[string]string       // additional configuration of single machines
	cert       apitest.Cert            // of each host
	ends       map[ft.HostID]time.Time // for hosts whose certificate expires at another time
	nodes      map[string]*node
	// deployed means that the test has written the hosts' certificates itself.
	deployed bool
}

// node is a machine. Its hypervisor always runs, its agent may not.
type node struct {
	*virtsim.Host
	letter    string
	name      ft.HostID
	ip        string
	epoch     uint64
	bootID    string // empty until the machine boots for the second time
	version   string // the agent's version; empty means "test"
	rack      string
	key       []byte
	device    *fakeWatchdog
	free      func(dir string) (uint64, error)
	client    *api.Client // the operator's, on that machine
	files     fstest.MapFS
	systemd   systemdsim.System
	fileStats bool // its agent sees the times of images, and so looks after guests that are off
	// addressHooks is nil if the machine has no address hooks.
	addressHooks     address.Hooks
	hasNoLibvirtHook bool
	cancel           context.CancelFunc
	reload           func(*config.Config) error
	end              chan error // receives the result of Run once; nil while no agent runs
}

// inBubble runs f with six machines in fake time. No agent runs yet.
func inBubble(t *testing.T, f func(t *testing.T, c *cluster)) {
	t.Helper()
	tier.Check(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { f(t, newCluster(t)) })
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{
		t: t, net: memnet.New(rand.New(rand.NewPCG(5, 6))), sim: virtsim.NewCluster(copySpeed), dir: t.TempDir(),
		log: &lines{}, voters: "ace", policy: oneTry, memory: "80GiB", nodes: map[string]*node{}, ends: map[ft.HostID]time.Time{},
	}
	c.sim.OnDataLoss(func(host ft.HostID, text string) { t.Errorf("%s: %s", host, text) })
	c.net.SetAll(memnet.Link{Delay: time.Millisecond})
	var err error
	if c.ca, err = apitest.NewCA(c.dir); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		elapse(3*time.Minute, "the last probes, back-offs and idle connections outlive Run")
		if t.Failed() {
			t.Logf("the agents said:\n%s", c.log)
		}
	})
	for i, letter := range strings.Split(everyone, "") {
		c.machine(letter, i)
	}
	return c
}

// machine adds a machine with the guests that placement assigns to it.
func (c *cluster) machine(letter string, i int) *node {
	n := &node{
		letter: letter, name: hostOf(letter), ip: fmt.Sprintf("10.0.0.%d", i+1), rack: fmt.Sprintf("fd%d", i/2+1),
		key: bytes.Repeat([]byte("k"), 32), files: fstest.MapFS{},
	}
	n.device = &fakeWatchdog{n: n}
	n.Host = c.sim.Add(n.name, ft.NodeFacts{Hypervisor: "in memory"})
	n.SetAddress(n.ip)
	for p, instances := range placement {
		for r, role := range []ft.Role{ft.RolePrimary, ft.RoleSecondary} {
			if instances[r] == letter {
				n.Start(guest(fmt.Sprintf("vm-%d", p+1), role))
			}
		}
	}
	c.nodes[letter] = n
	return n
}

func hostOf(letter string) ft.HostID { return ft.HostID("host-" + letter) }

func guest(pair string, role ft.Role) ft.Guest {
	name := pair + role.String()[:1]
	return ft.Guest{
		UUID: uuidOf(name), Name: name, Pair: &ft.PairMetadata{Name: pair, Role: role},
		Demand: ft.Resources{CPU: 3, MemoryMiB: 6144, DiskGiB: 30, NICMbps: 300},
	}
}

func uuidOf(name string) string { return "uuid-" + name }

// start runs the agents of these machines. If one ran before, this is a restart.
func (c *cluster) start(letters string) {
	c.t.Helper()
	for _, letter := range strings.Split(letters, "") {
		c.run(c.nodes[letter])
	}
}

// parseConfig replaces the default directories for programs, which are those of the machine that runs the test.
func (c *cluster) parseConfig(n *node, text string) (*config.Config, error) {
	cfg, err := config.Parse(string(n.name), []byte(text))
	if err != nil {
		return nil, err
	}
	if cfg.Promotion.Programs == config.Default().Promotion.Programs {
		cfg.Promotion.Programs = filepath.Join(c.dir, "no-promote.d")
	}
	if cfg.Group.Programs == config.Default().Group.Programs {
		cfg.Group.Programs = filepath.Join(c.dir, "no-move.d")
	}
	return cfg, nil
}

func (c *cluster) run(n *node) {
	c.t.Helper()
	cfg, err := c.parseConfig(n, c.configOf(n))
	if err != nil {
		c.t.Fatal(err)
	}
	n.epoch++
	dialer := c.listen(n.ip + ":0")
	var hypervisor agent.Hypervisor = n.Host
	if n.fileStats {
		hypervisor = stampingHost{n.Host}
	}
	if strings.Contains(c.witness, n.letter) {
		hypervisor = virt.None{}
	}
	if n.hasNoLibvirtHook {
		hypervisor = hookless{n.Host}
	}
	a, err := agent.New(agent.Options{
		Config: cfg, Hypervisor: hypervisor, Keys: [][]byte{n.key}, Version: cmp.Or(n.version, "test"), Epoch: n.epoch, BootID: n.bootID, Root: n.files, Watchdog: n.watchdog, Free: n.free,
		AddressHooks: n.addressHooks,
		Systemd:      &n.systemd,
		Log:          zerolog.New(c.log).With().Timestamp().Str("host", n.letter).Uint64("epoch", n.epoch).Logger(),
		Net: &agent.Network{
			Gossip:        c.listen(n.ip + ":7946"),
			Listen:        func() (net.Listener, error) { return c.net.Listen(n.ip + ":7947") },
			ListenLocal:   func() (net.Listener, error) { return c.net.Listen(socketOf(n)) },
			ListenPage:    func() (net.Listener, error) { return c.net.Listen(n.ip + ":7949") },
			ListenMetrics: func() (net.Listener, error) { return c.net.Listen(metricsOf(n)) },
			Dial:          func(ctx context.Context, _, addr string) (net.Conn, error) { return dialer.Dial(ctx, addr) },
		},
	})
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	end := make(chan error, 1)
	go func() { end <- a.Run(ctx) }()
	n.cancel, n.end, n.reload = cancel, end, a.Reload
	c.t.Cleanup(func() { c.stop(n) })
	if n.client == nil {
		n.client = c.operator(n)
	}
}

// metricsOf returns the address for the metrics of a machine.
func metricsOf(n *node) string { return n.ip + ":7950" }

// socketOf returns the address that replaces the unix socket of a machine.
func socketOf(n *node) string { return n.ip + ":1" }

func (c *cluster) listen(addr string) *memnet.Endpoint {
	c.t.Helper()
	ep, err := c.net.Listen(addr)
	if err != nil {
		c.t.Fatal(err)
	}
	return ep
}

// stop ends the agent of a machine cleanly, if one runs.
func (c *cluster) stop(n *node) {
	c.t.Helper()
	if n.end == nil {
		return
	}
	n.cancel()
	if err := <-n.end; err != nil {
		c.t.Errorf("%s: run: %v", n.name, err)
	}
	n.end = nil
}

// kill ends an agent without letting it send anything more. The machine's guests and their migrations continue.
func (c *cluster) kill(n *node) {
	c.t.Helper()
	c.isolate(n, true)
	n.cancel()
	if err := <-n.end; err != nil {
		c.t.Errorf("%s: run: %v", n.name, err)
	}
	n.end = nil
}

// isolate cuts a machine's agent off from all others, or reconnects it.
func (c *cluster) isolate(n *node, on bool) {
	for _, o := range c.nodes {
		if o != n {
			c.net.SetLink(n.ip, o.ip, memnet.Link{Delay: time.Millisecond, Cut: on})
			c.net.SetLink(o.ip, n.ip, memnet.Link{Delay: time.Millisecond, Cut: on})
		}
	}
}

func (c *cluster) configOf(n *node) string {
	what := c.cert
	if end, ok := c.ends[n.name]; ok {
		what.NotAfter = end
	}
	cert, key := c.ca.Paths(string(n.name))
	if !c.deployed {
		if _, _, err := c.ca.Issue(string(n.name), what); err != nil {
			c.t.Fatal(err)
		}
	}
	var voters []string
	for _, v := range c.voters {
		voters = append(voters, fmt.Sprintf("%q", hostOf(string(v))))
	}
	join := fmt.Sprintf("%q, %q", "10.0.0.1:7946", "10.0.0.3:7946")
	if own, ok := c.joins[n.letter]; ok {
		join = own
	}
	return fmt.Sprintf(`
[host]
name = %q
[host.labels]
rack = %q
[host.capacity]
cpu = 40
memory = %q
disk = "400GiB"
nic = "4Gbit"
[cluster]
voters = [%s]
auto_voters = %v
join = [%s]
data_dir = %q
interval = "2s"
[gossip]
bind = "%s:7946"
key_file = "/given/otherwise"
[api]
bind = "%s:7947"
[tls]
ca = %q
cert = %q
key = %q
%s
`, n.name, n.rack, c.memory, strings.Join(voters, ", "), c.autoVoters, join, filepath.Join(c.dir, n.ip), n.ip, n.ip, c.ca.File(), cert, key, c.policy+c.own[n.letter])
}

// operator returns a client on a machine that uses its agent's socket.
func (c *cluster) operator(n *node) *api.Client {
	c.t.Helper()
	ep := c.listen(n.ip + ":0")
	client, err := api.NewClient(api.Options{
		Socket: socketOf(n), Timeout: 30 * time.Second,
		Dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return ep.Dial(ctx, addr) },
	})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(client.Close)
	return client
}
