package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"ftagent/internal/agent"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ctl"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/memnet"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/sim/virtsim"
)

const (
	leaderHost = 0 // It has no guests, so its CPU time is the leader's.
	clientHost = 1 // ftctl, the API's client and the browser connect to it.
	// cellHosts is the number of hosts in a cell. The guests of a cell have their replicas in that cell.
	cellHosts = 6
	lostHost  = cellHosts // the last host of the first cell
	patience  = 5 * time.Minute
)

// world is a cluster of complete agents with mirrored guests, in one process and on a network in memory. The first cell has
// simulated QEMUs, and all changes happen there. The hosts of the other cells only report renamed copies of its guests, which
// costs the leader as much as idle guests do, and this machine much less.
type world struct {
	t        *testing.T
	dir      string
	net      *memnet.Network
	machines *virtsim.Cluster
	hosts    []*virtsim.Host
	stops    map[int]func() // by host, ends its agent
	boots    uint64
	isOff    bool // lostHost has no power
	// originals has, for each host of the first cell, its guests as JSON.
	originals [][]byte
	guests    []string // the names of all guests
	dial      api.Dialer
}

// newWorld starts the leader and the first cell, and protects its guests. The world can grow to maxCells.
func newWorld(t *testing.T, guestsPerHost, maxCells int) *world {
	t.Helper()
	w := &world{t: t, dir: memoryDir(t), net: memnet.New(rand.New(rand.NewPCG(1, 2))), machines: virtsim.NewCluster(copyRate), stops: map[int]func(){}}
	w.must(prepare(w.dir, 1+maxCells*cellHosts, 1))
	w.net.SetAll(memnet.Link{Delay: 100 * time.Microsecond})
	w.machines.World().Started = func(q *qemusim.QEMU) { q.Idle = true } // Simulated writes would only cost time.
	w.dial = w.dialer(clientHost)
	t.Cleanup(w.stopAll)
	w.start(leaderHost, w.addHost())
	for i := 1; i <= cellHosts; i++ {
		h := w.addHost()
		for k := range guestsPerHost {
			name := fmt.Sprintf("vm-c00-%d-%d", i, k)
			h.Start(ft.Guest{UUID: fmt.Sprintf("5ca1e000-0000-4000-8000-%06d%06d", i, k), Name: name, Demand: ft.Resources{CPU: 1, MemoryMiB: 1024, DiskGiB: 1}})
			w.guests = append(w.guests, name)
		}
		w.start(i, h)
	}
	w.awaitCluster(func(c published.Cluster) bool { return c.Guests.Total == len(w.guests) })
	client := w.client(clientHost)
	defer client.Close()
	if lead, _ := client.Leader(t.Context()); lead.Leader != hostName(leaderHost) {
		_, err := client.Transfer(t.Context(), wire.TransferRequest{To: hostName(leaderHost)})
		w.must(err)
	}
	w.awaitCluster(func(c published.Cluster) bool { return c.Leader == string(hostName(leaderHost)) })
	// lostHost has no replicas after a failback. Without the cordon, only the first failover would have to replace some.
	w.ftctl("cordon", string(hostName(lostHost)))
	w.ftctl("protect", "--all", "--kind", "mirror", "--yes")
	w.ftctl("uncordon", string(hostName(lostHost)))
	w.awaitProtected()
	for i := 1; i <= cellHosts; i++ {
		w.originals = append(w.originals, w.reportedGuests(i))
	}
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) addHost() *virtsim.Host {
	h := w.machines.Add(hostName(len(w.hosts)), ft.NodeFacts{Hypervisor: "in memory"})
	h.SetAddress(address(len(w.hosts)))
	w.hosts = append(w.hosts, h)
	return h
}

func (w *world) dialer(i int) api.Dialer {
	w.boots++
	from, err := w.net.Listen(fmt.Sprintf("%s:%d", address(i), 1000+w.boots))
	w.must(err)
	return func(ctx context.Context, _, addr string) (net.Conn, error) { return from.Dial(ctx, addr) }
}

func socketOf(i int) string { return address(i) + ":1" }

func pageOf(i int) string { return address(i) + ":80" }

// start starts the agent of a host. Only the hosts of the first cell accept guests and replicas.
func (w *world) start(i int, hypervisor agent.Hypervisor) {
	cfg, err := configOf(w.dir, i)
	w.must(err)
	cfg.Host.Cordoned = i == leaderHost || i > cellHosts
	cfg.Protect.RebuildAfter = 10 * time.Second
	cfg.Verify.Every = 0
	if i == clientHost {
		cfg.Page.Bind = "127.0.0.1:80"
	}
	gossip, err := w.net.Listen(address(i) + ":17946")
	w.must(err)
	dial := w.dialer(i)
	a, err := agent.New(agent.Options{
		Config: cfg, Hypervisor: hypervisor, Keys: [][]byte{bytes.Repeat([]byte("k"), 32)}, Version: "scale", Log: zerolog.Nop(),
		Epoch: w.boots, BootID: strconv.FormatUint(w.boots, 10), Root: fstest.MapFS{"etc/libvirt/hooks/qemu.d/50-ftagent": {Mode: 0o755}},
		Net: &agent.Network{
			Gossip: gossip, Dial: dial,
			Listen:      func() (net.Listener, error) { return w.net.Listen(apiOf(i)) },
			ListenLocal: func() (net.Listener, error) { return w.net.Listen(socketOf(i)) },
			ListenPage:  func() (net.Listener, error) { return w.net.Listen(pageOf(i)) },
		},
	})
	w.must(err)
	ctx, cancel := context.WithCancel(context.Background())
	var run sync.WaitGroup
	run.Go(func() {
		pprof.Do(ctx, pprof.Labels("host", string(hostName(i))), func(ctx context.Context) {
			if err := a.Run(ctx); err != nil {
				w.t.Errorf("%s: %v", hostName(i), err)
			}
		})
	})
	w.stops[i] = func() { cancel(); run.Wait() }
}

func (w *world) stopAll() {
	var all sync.WaitGroup
	for _, stop := range w.stops {
		all.Go(stop)
	}
	all.Wait()
}

// reportedGuests returns the guests of a host with their health, as JSON.
func (w *world) reportedGuests(i int) []byte {
	client := w.client(i)
	defer client.Close()
	guests, err := w.hosts[i].Guests(w.t.Context())
	w.must(err)
	for k := range guests {
		guests[k], err = client.Guest(w.t.Context(), guests[k].UUID)
		w.must(err)
	}
	text, err := json.Marshal(guests)
	w.must(err)
	return text
}

// fixedGuests is a hypervisor whose guests never change.
type fixedGuests struct {
	agent.Hypervisor
	guests []ft.Guest
}

func (h fixedGuests) Guests(context.Context) ([]ft.Guest, error) { return slices.Clone(h.guests), nil }

// growTo adds copies of the first cell until the world has the given number of cells.
func (w *world) growTo(cells int) {
	var added []fixedGuests
	first := len(w.hosts)
	for cell := len(w.hosts) / cellHosts; cell < cells; cell++ {
		names := []string{"vm-c00", fmt.Sprintf("vm-c%02d", cell), "5ca1e000", fmt.Sprintf("5ca1e%03d", cell)}
		for i := 1; i <= cellHosts; i++ {
			names = append(names, string(hostName(i)), string(hostName(cell*cellHosts+i)), address(i), address(cell*cellHosts+i))
		}
		for _, original := range w.originals {
			var guests []ft.Guest
			w.must(json.Unmarshal([]byte(strings.NewReplacer(names...).Replace(string(original))), &guests))
			for k := range guests {
				if !guests[k].IsReplica() {
					w.guests = append(w.guests, guests[k].Name)
				}
			}
			i := len(w.hosts)
			added = append(added, fixedGuests{w.addHost(), guests})
			w.start(i, added[i-first])
			time.Sleep(startEach)
		}
	}
	w.awaitCluster(func(c published.Cluster) bool { return c.Guests.Total == len(w.guests) })
	var all errgroup.Group
	for k, h := range added {
		dial := w.dialer(first + k)
		all.Go(func() error { return w.requestLeases(first+k, h.guests, dial) })
	}
	w.must(all.Wait())
	w.awaitProtected()
}

// requestLeases asks the leader for a lease for each primary of host i, which gives the guest its records in the ledger.
func (w *world) requestLeases(i int, guests []ft.Guest, dial api.Dialer) error {
	cfg, err := configOf(w.dir, i)
	if err != nil {
		return err
	}
	_, identity, err := api.NewTLS(api.TLSOptions{CA: cfg.TLS.CA, Cert: cfg.TLS.Cert, Key: cfg.TLS.Key, Host: hostName(i)})
	if err != nil {
		return err
	}
	client, err := api.NewClient(api.Options{Addr: apiOf(leaderHost), Host: hostName(leaderHost), TLS: identity, Dial: dial, Timeout: time.Minute})
	if err != nil {
		return err
	}
	defer client.Close()
	for k := range guests {
		if g := &guests[k]; !g.IsReplica() {
			holder := ft.LeaseHolder{Pair: g.Pair.Name, UUID: g.UUID, Host: hostName(i), Generation: g.Pair.Replication.Generation}
			if _, err := client.MayServe(w.t.Context(), wire.LeaseRequest{Instance: holder}); err != nil {
				return err
			}
		}
	}
	return nil
}

// powerOff cuts the power of lostHost.
func (w *world) powerOff() {
	w.isOff = true
	w.hosts[lostHost].PowerOff()
	w.net.Partition([]string{address(lostHost)})
	w.stops[lostHost]()
}

func (w *world) powerOn() {
	w.isOff = false
	w.net.Reset(address(lostHost))
	w.net.Partition()
	w.hosts[lostHost].PowerOn()
	w.start(lostHost, w.hosts[lostHost])
}

// await polls until a condition holds.
func (w *world) await(interval time.Duration, holds func() (isMet bool, state any)) {
	w.t.Helper()
	for began := time.Now(); ; time.Sleep(interval) {
		isMet, state := holds()
		if isMet {
			return
		}
		if time.Since(began) > patience {
			w.t.Fatalf("still waiting after %v: %.2000s", patience, fmt.Sprintf("%+v", state))
		}
	}
}

func (w *world) awaitCluster(holds func(published.Cluster) bool) {
	w.t.Helper()
	w.await(2*time.Second, func() (bool, any) {
		var c published.Cluster
		body, err := w.request("GET", socketOf(clientHost), "/v1/cluster", "")
		if err != nil {
			return false, err
		}
		w.must(json.Unmarshal(body, &c))
		return c.Settled && holds(c), c
	})
}

func (w *world) awaitProtected() {
	w.t.Helper()
	w.awaitCluster(func(c published.Cluster) bool { return c.Guests.Protected == len(w.guests) })
}

// awaitReplacements waits until each guest of the first cell runs and has a replica without lostHost. It asks the
// hypervisors, so that the wait costs the leader nothing.
func (w *world) awaitReplacements(guests int) {
	w.t.Helper()
	w.await(time.Second, func() (bool, any) {
		ready := 0
		for _, h := range w.hosts[1:lostHost] {
			all, err := h.Guests(w.t.Context())
			w.must(err)
			for i := range all {
				g := &all[i]
				if g.IsReplica() && g.Pair.State().CanTakeOver() && g.Pair.Replication.Peer.Host != hostName(lostHost) {
					ready++
				}
			}
		}
		return ready == guests, ready
	})
}

func (w *world) client(i int) *api.Client {
	client, err := api.NewClient(api.Options{Socket: socketOf(i), Timeout: time.Minute, Dial: w.dial})
	w.must(err)
	return client
}

// ftctl runs a command, which must succeed.
func (w *world) ftctl(args ...string) { w.t.Helper(); w.ftctlWithInput("", args...) }

func (w *world) ftctlWithInput(input string, args ...string) {
	w.t.Helper()
	var stderr bytes.Buffer
	client := w.client(clientHost)
	defer client.Close()
	code := ctl.Run(w.t.Context(), ctl.Options{
		Args: args, Stdin: strings.NewReader(input), Stdout: io.Discard, Stderr: &stderr, By: "operator",
		Connect: func(ctl.Target) (ctl.Cluster, error) { return client, nil },
	})
	if code != 0 {
		w.t.Fatalf("ftctl %s: exit code %d: %s", strings.Join(args, " "), code, stderr.Bytes()[max(0, stderr.Len()-2000):])
	}
}

// request sends an HTTP request to an address, and returns the body of a successful response.
func (w *world) request(method, addr, path, body string) ([]byte, error) {
	transport := &http.Transport{DialContext: w.dial, DisableKeepAlives: true}
	request, err := http.NewRequestWithContext(w.t.Context(), method, "http://"+addr+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Host = "localhost"
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s: %.2000s", method, path, response.Status, text)
	}
	return text, err
}

// api sends a request of the published API, which must succeed, as must its task.
func (w *world) api(method, path, body string) {
	w.t.Helper()
	if method == http.MethodGet {
		_, err := w.request(method, socketOf(clientHost), "/v1/cluster"+path, "")
		w.must(err)
		return
	}
	text, err := w.request(method, socketOf(clientHost), "/v1/cluster"+path+"?wait_s=600", body)
	w.must(err)
	var task published.Task
	w.must(json.Unmarshal(text, &task))
	if task.State != published.TaskDone {
		w.t.Fatalf("%s %s: %s", method, path, text)
	}
}

// page loads a view of the web UI.
func (w *world) page(query string) {
	w.t.Helper()
	_, err := w.request("GET", pageOf(clientHost), "/"+query, "")
	w.must(err)
}
