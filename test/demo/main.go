// Command ftdemo runs the patent's first example with six agents on this machine: real gossip and real raft over
// loopback, each agent with an in-memory hypervisor. It needs no root and no libvirt, and leaves nothing behind. With
// -keep, the agents run until Ctrl-C.
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing/fstest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/agent"
	"ftagent/internal/api/apitest"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/sim/virtsim"
)

func main() {
	keep := flag.Bool("keep", false, "keep the agents until Ctrl-C")
	rules := flag.String("rules", "", "run Prometheus beside the agents, with the alerts of this `FILE`")
	flag.Parse()
	ctx, stop := untilTold()
	defer stop()
	ctx, cut := context.WithCancel(ctx)
	defer cut()
	go func() {
		waitCut(int(os.Stdout.Fd()))
		cut()
	}()
	err := run(ctx, os.Stdout, *keep, *rules)
	if err != nil && ctx.Err() != nil {
		os.Exit(130) // the user ended it, and knows
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "ftdemo: %v\n", err)
		os.Exit(1)
	}
}

// untilTold returns a context that ends with the signals for interrupt, termination and a closed terminal. SIGPIPE is
// ignored, because an agent gets it from each client that disconnects early; waitCut notices when nobody reads stdout.
func untilTold() (context.Context, context.CancelFunc) {
	signal.Ignore(syscall.SIGPIPE)
	return signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
}

// placement is the patent's Fig. 1: primary and secondary hosts of vm-1 to vm-6.
var placement = [][2]string{{"a", "b"}, {"b", "d"}, {"c", "e"}, {"f", "a"}, {"d", "c"}, {"f", "e"}}

const (
	hosts = "abcdef" // two in each of fd1, fd2 and fd3
	// copySpeed lets a guest of 6 GiB migrate in about three seconds.
	copySpeed = 2048
	// readyWithin limits the wait for a leader with a settled view.
	readyWithin = 30 * time.Second
)

func run(ctx context.Context, out io.Writer, keep bool, rules string) (err error) {
	dir, err := os.MkdirTemp("", "ftdemo-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	fmt.Fprintf(out, "Six agents in three racks, each over a hypervisor in memory, with the pairs of the patent's Fig. 1.\n\n")
	agents, page, err := build(dir, len(placement))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	failed := make(chan error, len(agents))
	for _, a := range agents {
		wg.Go(func() {
			if err := a.Run(ctx); err != nil {
				failed <- err
				cancel()
			}
		})
	}
	socket := filepath.Join(dir, "f.sock") // host-f does not vote: it forwards to the leader
	watch := &watch{dir: dir, rules: rules, out: out, wg: &wg}
	err = story(ctx, out, socket, watch)
	if err == nil && keep {
		err = stay(ctx, out, socket, page, watch)
	}
	select {
	case aerr := <-failed:
		return errors.Join(aerr, err)
	default:
		return err
	}
}

// story runs the commands that a user would type.
func story(ctx context.Context, out io.Writer, socket string, watch *watch) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	ftctl := func(show bool, args ...string) (string, error) {
		cmd := exec.CommandContext(ctx, filepath.Join(filepath.Dir(self), "ftctl"), append([]string{"--socket", socket}, args...)...)
		var b strings.Builder
		cmd.Stdout, cmd.Stderr = &b, &b
		if show {
			fmt.Fprintf(out, "$ ftctl %s\n", strings.Join(args, " "))
			cmd.Stdout, cmd.Stderr = io.MultiWriter(out, &b), io.MultiWriter(out, &b)
		}
		err := cmd.Run()
		if show {
			fmt.Fprintln(out)
		}
		return b.String(), err
	}
	if err := ready(ctx, func() (string, error) { return ftctl(false, "status", "-o", "json") }); err != nil {
		return err
	}
	if watch.rules != "" {
		targets, err := ftctl(true, "hosts", "-o", "prometheus-sd")
		if err == nil {
			err = watch.start(ctx, targets)
		}
		if err == nil {
			err = watch.until(ctx, true)
		}
		if err != nil {
			return err
		}
	}
	for _, args := range [][]string{
		{"status"},
		{"rebalance", "--dry-run", "--approach", "swap"},
		{"rebalance", "--approach", "swap", "--yes"},
		{"status", "--exit-code"},
	} {
		if _, err := ftctl(true, args...); err != nil {
			return fmt.Errorf("ftctl %s: %w", strings.Join(args, " "), err)
		}
	}
	if watch.rules != "" {
		if err := watch.until(ctx, false); err != nil {
			return err
		}
	}
	fmt.Fprintln(out, "All pairs are compliant. The same on real libvirt and QEMU: sudo make lab")
	return nil
}

// stay keeps the agents running until ctx ends, and prints commands to try.
func stay(ctx context.Context, out io.Writer, socket, page string, watch *watch) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	fmt.Fprintf(out, tryThis, filepath.Join(filepath.Dir(self), "ftctl"), socket, page)
	if watch.url != "" {
		fmt.Fprintf(out, "\nPrometheus: %s\n", watch.url) // Debian has its alerts at another path than others
	}
	<-ctx.Done()
	return nil
}

const tryThis = `
The six agents go on until Ctrl-C. In another terminal:

  alias ftctl='%s --socket %s'

  ftctl hosts                          what is free where
  ftctl explain vm-1                   why its secondary is where it is, and where it could be
  ftctl drill --all                    what the loss of each rack would do
  ftctl protect --all                  have the guests that are in no pair survive their hosts, too
  ftctl drain rack=fd3 --yes           empty a rack for work; then ftctl status, and
  ftctl drain --abort rack=fd3
  ftctl rebalance --even=10%%           even out the hosts after that
  ftctl pause --for 10m; ftctl resume  hold every move
  ftctl events                         all that has happened

In a browser: http://%s
`

// ready waits for a leader that has heard from all six hosts.
func ready(ctx context.Context, status func() (string, error)) error {
	ctx, cancel := context.WithTimeout(ctx, readyWithin)
	defer cancel()
	again := time.NewTicker(200 * time.Millisecond)
	defer again.Stop()
	for {
		out, err := status()
		var s ft.Status
		if err == nil {
			err = json.Unmarshal([]byte(out), &s)
		}
		if err == nil && s.Settled && len(s.Hosts) == len(hosts) {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("no settled leader within %v: %s", readyWithin, out)
		case <-again.C:
		}
	}
}

// build makes the agents, with the given number of pairs: placement is repeated as often as needed. It also returns the
// address of the page that the last agent serves.
func build(dir string, pairs int) ([]*agent.Agent, string, error) {
	ca, err := apitest.NewCA(dir)
	if err != nil {
		return nil, "", err
	}
	ports, err := freePorts(3*len(hosts) + 1)
	if err != nil {
		return nil, "", err
	}
	page := fmt.Sprintf("127.0.0.1:%d", ports[3*len(hosts)])
	key := make([]byte, 32)
	rand.Read(key)
	sim := virtsim.NewCluster(copySpeed)
	var agents []*agent.Agent
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		return nil, "", err
	}
	for i, c := range hosts {
		name := ft.HostID("host-" + string(c))
		cert, priv, err := ca.Issue(string(name), apitest.Cert{})
		if err != nil {
			return nil, "", err
		}
		address := fmt.Sprintf("127.0.0.%d", i+1) // of its simulated QEMUs
		text := fmt.Sprintf(`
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
join = ["127.0.0.1:%d"]
data_dir = %q
interval = "2s"
[gossip]
bind = "127.0.0.1:%d"
[api]
bind = "127.0.0.1:%d"
socket = %q
[metrics]
bind = "127.0.0.1:%d"
[colo]
address = %q
[tls]
ca = %q
cert = %q
key = %q
`, name, i/2+1, ports[0], filepath.Join(dir, string(name)), ports[2*i], ports[2*i+1], filepath.Join(dir, string(c)+".sock"), ports[2*len(hosts)+i], address, ca.File(), cert, priv)
		if i == len(hosts)-1 {
			text += fmt.Sprintf("[page]\nbind = %q\n", page)
		}
		cfg, err := config.Parse("demo of "+string(name), []byte(text))
		if err != nil {
			return nil, "", err
		}
		h := sim.Add(name, ft.NodeFacts{Hypervisor: "in memory"})
		h.SetAddress(address)
		// Guests without a pair take half of each host: a large one and a small one.
		h.Start(guest("other-"+string(c), nil, ft.Resources{CPU: 12, MemoryMiB: 24576, DiskGiB: 120, NICMbps: 1200}))
		h.Start(guest("web-"+string(c), nil, ft.Resources{CPU: 2, MemoryMiB: 4096, DiskGiB: 20, NICMbps: 200}))
		for n := range pairs {
			p, pair := placement[n%len(placement)], fmt.Sprintf("vm-%d", n+1)
			for r, role := range []ft.Role{ft.RolePrimary, ft.RoleSecondary} {
				if p[r] == string(c) {
					h.Start(guest(pair+role.String()[:1], &ft.PairMark{Name: pair, Role: role}, ft.Resources{CPU: 3, MemoryMiB: 6144, DiskGiB: 30, NICMbps: 300}))
				}
			}
		}
		a, err := agent.New(agent.Options{
			Config: cfg, Hypervisor: h, Keys: [][]byte{key}, Version: "demo", Epoch: 1, Root: fstest.MapFS{},
			Log: zerolog.New(log).With().Timestamp().Str("host", string(name)).Logger(),
		})
		if err != nil {
			return nil, "", err
		}
		agents = append(agents, a)
	}
	return agents, page, nil
}

func guest(name string, mark *ft.PairMark, demand ft.Resources) ft.Guest {
	id := fmt.Sprintf("%012x", name) // the ends of the names differ
	return ft.Guest{UUID: "5ab00000-0000-4000-8000-" + id[len(id)-12:], Name: name, Demand: demand, Pair: mark}
}

// freePorts returns TCP ports on loopback that nobody uses. Outgoing connections get theirs above 32768.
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
