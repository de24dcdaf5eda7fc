package scenarios

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/statefile"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/apitest"
	"ftagent/internal/config"
	"ftagent/internal/ctl"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/sim/addresssim"
	"ftagent/internal/sim/memnet"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/sim/virtsim"
)

// simWorld consists of complete agents and the real ftctl, with libvirt, QEMU and the network in memory. It runs in a synctest
// bubble.
type simWorld struct {
	net       *memnet.Network
	tls       simTLS
	gossip    gossipPorts
	raft      *raftServers
	hosts     map[ft.HostID]*simHost
	log       zerolog.Logger
	addresses *addresssim.Network
	copyGiB   int64 // the amount of data that each new guest reports
	stubborn  bool  // guests ignore requests to shut down

	qemus    *qemusim.World // its lock guards the rest
	booting  map[*qemusim.QEMU]time.Time
	accesses map[string][]Access
	damage   error
	archived map[string]string   // has a key for the UUID of each guest
	mixtures map[uint64]bool     // by their versions
	points   map[string]simPoint // by UUID
	isolated map[ft.HostID]bool  // the hosts that the archive cannot reach
}

const simConfig = `
[host]
name = %q
labels = { rack = "fd%d" }
capacity = { cpu = 40, memory = "80GiB", disk = "400GiB", nic = "4Gbit" }
[cluster]
voters = ["host-a", "host-b", "host-c", "host-d", "host-e"]
join = ["10.0.0.1:7946", "10.0.0.3:7946"]
data_dir = %q
[gossip]
bind = "%s:7946"
key_file = "/given/otherwise"
[api]
bind = "%[4]s:7947"
[tls]
ca = %q
cert = %q
key = %q
[failover]
mode = %q
[protect]
on_shutdown = %q
rebuild_after = "60s"
[promotion]
programs = "/nonexistent/promote.d"
[group]
programs = "/nonexistent/move.d"
`

// simPools has the storage pool of each host. A replica keeps its guest's path between host-a and host-b or host-e, finds the pool
// by its name on host-c, and by the setting libvirt.replica_pool on host-d.
var simPools = map[ft.HostID]ft.ImagePool{
	"host-a": {Name: "default", Dir: "/images", Kind: ft.PoolOfFiles},
	"host-b": {Name: "default", Dir: "/images", Kind: ft.PoolOfFiles},
	"host-c": {Name: "default", Dir: "/tank/guests", Kind: ft.PoolOfFiles},
	"host-d": {Name: "nvme", Dir: "/srv/nvme", Kind: ft.PoolOfFiles},
	"host-e": {Name: "vms", Dir: "/images", Kind: ft.PoolOfFiles},
}

// copySpeed lets the copy of a guest take two seconds.
const copySpeed = 1024

func newSimWorld(t *testing.T, list List, log zerolog.Logger) *simWorld {
	machines, dir := virtsim.NewCluster(copySpeed), t.TempDir()
	w := &simWorld{
		net: memnet.New(rand.New(rand.NewPCG(1, 2))), hosts: map[ft.HostID]*simHost{}, log: log,
		qemus: machines.World(), booting: map[*qemusim.QEMU]time.Time{}, accesses: map[string][]Access{},
		archived: map[string]string{}, mixtures: map[uint64]bool{}, points: map[string]simPoint{}, isolated: map[ft.HostID]bool{},
	}
	w.raft = newRaftServers(w.net)
	w.stubborn = list.has(withStubborn)
	machines.Rewritten = w.rewritten
	machines.CheckDisks()
	w.net.SetAll(memnet.Link{Delay: time.Millisecond})
	w.watchGuests()
	w.watchAddresses(machines)
	ca, err := apitest.NewCA(dir)
	must(t, err)
	for i, name := range Hosts {
		root := filepath.Join(dir, string(name))
		h := &simHost{world: w, name: name, ip: fmt.Sprintf("10.0.0.%d", i+1), tmpfs: statefile.Dir(root + "/run")}
		h.Host = machines.Add(name, ft.NodeFacts{Hypervisor: "in memory"})
		h.SetAddress(h.ip)
		h.KVM().Relay().Answers = h.reachesRelay
		cert, key, err := ca.Issue(string(name), apitest.Cert{})
		must(t, err)
		h.config, err = config.Parse(string(name), fmt.Appendf(nil, simConfig, name, i/2+1, root+"/var/lib/ftagent", h.ip, ca.File(), cert, key, list.FailoverMode(), list.OnShutdown()))
		must(t, err)
		h.KVM().Pools = []ft.ImagePool{simPools[name]}
		h.config.Libvirt.ReplicaPool = simPools[name].Name
		h.dial, err = w.tls.dialer(w.net, h.ip)
		must(t, err)
		must(t, prepareData(h.config.Cluster.DataDir, list))
		w.hosts[name] = h
	}
	t.Cleanup(w.close)
	for _, name := range Hosts {
		must(t, w.hosts[name].boot())
	}
	go w.runGuests(t.Context())
	if list.has(withArchive) {
		w.startArchive(t, ca)
	}
	return w
}

func (w *simWorld) close() {
	for _, h := range w.hosts {
		if h.stop != nil {
			go h.stop()
		}
	}
	time.Sleep(time.Minute)
	w.net.Heal()
	time.Sleep(10 * time.Minute) // the last probes, back-offs and idle connections outlive the agents
}

// shortcut returns the host to which a host would forward a query, if it can reach it. The player makes hundreds of queries, and
// each would need a second connection. The operator's commands are forwarded as usual.
func (w *simWorld) shortcut(on ft.HostID) *simHost {
	h := w.hosts[on]
	if leader := w.hosts[h.agent.Leadership().Leader]; leader != nil && leader.isOnline() && h.isOnline() {
		return leader
	}
	return h
}

func (w *simWorld) Status(on ft.HostID) (overview.Status, error) {
	client, err := w.shortcut(on).client(time.Second)
	if err != nil {
		return overview.Status{}, err
	}
	defer client.Close()
	s, _ := client.Status(context.Background()) // Without an answer, the status is empty.
	return s, nil
}

func (w *simWorld) Ftctl(ctx context.Context, process Process, args []string) Result {
	alive, exit := context.WithCancel(context.Background())
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	host := w.hosts[process.On]
	if process.User == "" {
		host = w.shortcut(process.On)
	}
	var mu sync.Mutex
	var conns []net.Conn
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := host.dial(ctx, network, address)
		mu.Lock()
		defer mu.Unlock()
		if err == nil && alive.Err() != nil {
			return nil, errors.Join(net.ErrClosed, conn.Close())
		}
		if err == nil {
			conns = append(conns, conn)
		}
		return conn, err
	}
	// Close the connections before the command is interrupted, so that a killed command sends nothing more.
	defer func() {
		exit()
		mu.Lock()
		defer mu.Unlock()
		for _, conn := range conns {
			conn.Close()
		}
	}()
	var stdout, stderr transcript
	exited := make(chan int, 1)
	go func() {
		exited <- ctl.Run(ctx, ctl.Options{
			Args: args, Stdin: strings.NewReader(""), Stdout: &stdout, Stderr: &stderr, By: process.User, ConfigFile: "/nonexistent",
			Connect: func(target ctl.Target) (ctl.Cluster, error) {
				return api.NewClient(api.Options{Socket: host.socket(), Timeout: target.Timeout, Dial: dial})
			},
		})
	}()
	select {
	case code := <-exited:
		return Result{code, stdout.String(), stderr.String()}
	case <-process.Killed:
		return Result{killed, stdout.String(), stderr.String()}
	}
}
