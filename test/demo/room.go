package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing/fstest"
	"time"

	"ftagent/internal/cluster/api/apitest"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/sim/memnet"
	"ftagent/internal/sim/virtsim"
)

// simCluster is the simulated stage. It consists of the hosts, their power and the network between them. The network is in
// memory, because a host without power must not even refuse connections. The interfaces for users are real: the agents' Unix
// sockets, their metrics and their web UI.
type simCluster struct {
	dir    string
	sim    *virtsim.Cluster
	net    *memnet.Network
	ca     *apitest.CA
	key    []byte // the gossip key
	log    *os.File
	ports  []int            // the metrics port of each host
	page   *net.TCPListener // the web UI's listener, shared by all running agents
	agents []*poweredAgent

	powerMu      sync.Mutex
	socketTarget *poweredAgent // the agent that the link returned by socket points to
}

func newSimCluster(dir string, sim *virtsim.Cluster) (r *simCluster, err error) {
	r = &simCluster{dir: dir, sim: sim, net: memnet.New(mathrand.New(mathrand.NewPCG(1, 1))), key: make([]byte, 32)}
	r.net.SetAll(memnet.Link{Delay: time.Millisecond})
	rand.Read(r.key)
	if err := os.WriteFile(r.file("gossip.key"), []byte(base64.StdEncoding.EncodeToString(r.key)+"\n"), 0o600); err != nil {
		return nil, err
	}
	if err := errors.Join(os.Mkdir(r.file("promote.d"), 0o755), os.WriteFile(r.file("promote.d/default"), []byte(promotion), 0o755)); err != nil {
		return nil, err
	}
	if r.ca, err = apitest.NewCA(dir); err != nil {
		return nil, err
	}
	if r.ports, err = freePorts(len(hosts)); err != nil {
		return nil, err
	}
	if r.page, err = net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}); err != nil {
		return nil, err
	}
	if r.log, err = os.Create(r.file("log")); err != nil {
		return nil, errors.Join(err, r.page.Close())
	}
	return r, nil
}

// close closes the web UI's listener. The log stays open, because an agent's last probe may still write to it after the agent
// has stopped.
func (r *simCluster) close() { _ = r.page.Close() }

func (r *simCluster) file(name string) string { return filepath.Join(r.dir, name) }

// settings is the template for a host's configuration. As in a new cluster, guests are mirrored and fail over automatically,
// but cluster.interval and auto.brake_within are shorter. No verification is scheduled, so the demo is the same at night.
const settings = `
[host]
name = %q
[host.labels]
rack = "fd%d"
[host.capacity]
cpu = 40
memory = "80GiB"
disk = "400GiB"
nic = "4Gbit"
[cluster]
voters = ["host-a", "host-c", "host-e"]
join = ["127.0.0.1:7946", "127.0.0.3:7946", "127.0.0.5:7946"]
data_dir = %q
interval = "2s"
[gossip]
bind = "%s:7946"
key_file = %q
[api]
bind = "%[4]s:7947"
socket = %[6]q
[metrics]
bind = "127.0.0.1:%d"
[page]
bind = %q
[tls]
ca = %q
cert = %q
key = %q
[promotion]
programs = %q
[group]
programs = %q
[verify]
every = "0s"
[auto]
brake_within = "` + brakeWithin + `"
`

// add configures the agent of host number i and adds it to the cluster. The host counts as powered on, and the caller must run
// its agent.
func (r *simCluster) add(name ft.HostID, i int, h *virtsim.Host) error {
	cert, key, err := r.ca.Issue(string(name), apitest.Cert{})
	if err != nil {
		return err
	}
	a := &poweredAgent{cluster: r, host: h, address: fmt.Sprintf("127.0.0.%d", i+1), switched: make(chan powerChange)}
	h.SetAddress(a.address)
	text := fmt.Sprintf(settings, name, i/2+1, r.file(string(name)), a.address, r.file("gossip.key"), r.file(hosts[i:i+1]+".sock"),
		r.ports[i], r.page.Addr(), r.ca.File(), cert, key, r.file("promote.d"), r.file("move.d"))
	if a.config, err = config.Parse("demo of "+string(name), []byte(text)); err != nil {
		return err
	}
	if a.root, err = hostFiles(r.ca.File(), cert, key, r.file("gossip.key")); err != nil {
		return err
	}
	r.agents = append(r.agents, a)
	return r.pointSocket()
}

// hostFiles returns the file system of a simulated host. It contains copies of the given real files, and a stub for the libvirt
// hook.
func hostFiles(paths ...string) (fstest.MapFS, error) {
	root := fstest.MapFS{"etc/libvirt/hooks/qemu.d/50-ftagent": {Data: []byte("#!/bin/sh\n"), Mode: 0o755}}
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		root[strings.TrimPrefix(path, "/")] = &fstest.MapFile{Data: data, Mode: 0o600}
	}
	return root, nil
}

// socket returns the path of a symbolic link to the socket of a running agent.
func (r *simCluster) socket() string { return r.file("ftagent.sock") }

// pointSocket points the link returned by socket to a running agent. It changes the link only if the current agent's host is
// off, because an agent that has just started does not know the leader yet.
func (r *simCluster) pointSocket() error {
	i := slices.IndexFunc(r.agents, func(a *poweredAgent) bool { return !a.off })
	if i < 0 || r.socketTarget != nil && !r.socketTarget.off {
		return nil
	}
	r.socketTarget = r.agents[i]
	next := r.socket() + ".next"
	return errors.Join(os.Symlink(r.socketTarget.config.API.Socket, next), os.Rename(next, r.socket()))
}

// power switches one host, or all hosts of rack=NAME simultaneously, on or off. It returns once their agents have started or
// stopped.
func (r *simCluster) power(ctx context.Context, target string, on bool) error {
	r.powerMu.Lock()
	defer r.powerMu.Unlock()
	named := slices.DeleteFunc(slices.Clone(r.agents), func(a *poweredAgent) bool {
		return target != string(a.config.Host.Name) && target != "rack="+a.config.Host.Labels.Rack
	})
	if len(named) == 0 {
		return fmt.Errorf("there is no %q. Use host-a to host-f, or rack=fd1 to rack=fd3", target)
	}
	changed := slices.DeleteFunc(named, func(a *poweredAgent) bool { return a.off != on })
	for _, a := range changed {
		a.off = !on
		if on {
			a.host.PowerOn()
		} else {
			a.host.PowerOff()
		}
	}
	var isolated [][]string
	for _, a := range r.agents {
		if a.off {
			isolated = append(isolated, []string{a.address})
		}
	}
	r.net.Partition(isolated...)
	for _, a := range changed {
		if err := a.notifyPowerChange(ctx); err != nil {
			return err
		}
	}
	return r.pointSocket()
}

func (r *simCluster) cut(ctx context.Context) error { return r.power(ctx, "rack="+shopRack, false) }

func (r *simCluster) restore(ctx context.Context) error { return r.power(ctx, "rack="+shopRack, true) }

func (r *simCluster) startShop(context.Context) error {
	i := slices.IndexFunc(r.agents, func(a *poweredAgent) bool { return a.config.Host.Name == shopHost })
	r.agents[i].host.Install(smallGuest(shop))
	return nil
}

// visit reports the host on which the shop's simulated QEMU would answer clients. It fails unless there is exactly one such
// host.
func (r *simCluster) visit(context.Context) (string, error) {
	at := r.sim.Serving(smallGuest(shop).UUID)
	if len(at) != 1 {
		return "", fmt.Errorf("%s serves on %d hosts", shop, len(at))
	}
	return fmt.Sprintf("# %s is serving clients on %s.\n", shop, at[0]), nil
}

// buy only calls visit, because a simulated guest writes to its disk all the time anyway.
func (r *simCluster) buy(ctx context.Context) (string, error) { return r.visit(ctx) }

// freePorts returns n unused TCP ports on the loopback interface. It stays below 32768, where the ports of outgoing connections
// begin.
func freePorts(n int) (ports []int, err error) {
	for port := 16384 + mathrand.IntN(8192); len(ports) < n; port++ {
		if port >= 32768 {
			return nil, errors.New("no ports are free on loopback")
		}
		if ln, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err == nil {
			_ = ln.Close()
			ports = append(ports, port)
		}
	}
	return ports, nil
}
