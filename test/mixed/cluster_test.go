//go:build lab

package mixed

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/apitest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/sim/virtsim"
	"ftagent/test/mixed/remote"
)

// previousRelease is the commit of version 0.8, from which a cluster can be upgraded one host at a time.
const previousRelease = "dbff0e50"

// The versions that a host may run.
const (
	older = "released"
	today = "today"
)

const (
	hosts = "abcdef" // two in each of fd1, fd2 and fd3
	// copySpeed lets a guest of 6 GiB move in about two seconds.
	copySpeed = 3072
	// waitMax bounds each wait: for a leader, a plan, a host that is heard.
	waitMax = 40 * time.Second
)

var voters = []string{"a", "c", "e"}

// placement is the patent's Fig. 1: primary and secondary hosts of vm-1 to vm-6.
var placement = [][2]string{{"a", "b"}, {"b", "d"}, {"c", "e"}, {"f", "a"}, {"d", "c"}, {"f", "e"}}

// archive returns a directory with the source tree of a released commit, and today's test/mixed in it.
func archive(t *testing.T, released string) string {
	t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	then := t.TempDir()
	files, err := command(t, root, "git", "archive", released)
	if err != nil {
		t.Fatalf("the released commit %s is not in this clone: %v: fetch the whole history (git fetch --unshallow)", released, err)
	}
	tar := exec.Command("tar", "-x", "-C", then)
	tar.Stdin = strings.NewReader(files)
	if out, err := tar.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	here := filepath.Join(then, "test/mixed")
	if err := errors.Join(os.RemoveAll(here), os.CopyFS(here, os.DirFS("."))); err != nil {
		t.Fatal(err)
	}
	return then
}

// built is the directory with the programs of each version, which all tests share.
var built string

func TestMain(m *testing.M) {
	var err error
	if built, err = os.MkdirTemp("", "mixed-"); err != nil {
		panic(err)
	}
	defer func() { _ = os.RemoveAll(built) }() // a leftover does not change the result
	m.Run()
}

// program returns the path of a program in a version. It builds the version when it is first needed.
func program(t *testing.T, version, name string) string {
	t.Helper()
	path := filepath.Join(built, version, name)
	if _, err := os.Stat(path); err == nil {
		return path
	}
	tree, packages := "../..", []string{"./test/mixed/host", "./cmd/ftctl"}
	if version == older {
		tree = archive(t, previousRelease)
	} else {
		packages = append(packages, "./cmd/ftagent")
	}
	build := []string{"build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", filepath.Dir(path) + "/"}
	if _, err := command(t, tree, "go", append(build, packages...)...); err != nil {
		t.Fatal(err)
	}
	return path
}

func command(t *testing.T, dir, name string, args ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	if err != nil {
		err = fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, stderr.String())
	}
	return stdout.String(), err
}

// cluster is a cluster of six hosts.
type cluster struct {
	t        *testing.T
	dir      string
	sim      *virtsim.Cluster
	machines map[string]*virtsim.Host
	sims     string // address at which the hypervisors are served
	agents   map[string]*exec.Cmd
	versions map[string]string
	began    time.Time
	contact  string // the host on which ftctl runs; it may be empty
	inSite   int    // the number of agents that run in a site
}

// log logs a step of the test, with the time since its start.
func (c *cluster) log(text string) {
	c.t.Helper()
	c.t.Logf("%4.0f s: %s", time.Since(c.began).Seconds(), text)
}

// newCluster returns a cluster without pairs, whose agents do not run yet.
func newCluster(t *testing.T) *cluster {
	t.Helper()
	program(t, older, "host")
	program(t, today, "host")
	dir := t.TempDir()
	ca, err := apitest.NewCA(dir)
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{
		t: t, dir: dir, sim: virtsim.NewCluster(copySpeed), machines: map[string]*virtsim.Host{},
		agents: map[string]*exec.Cmd{}, versions: map[string]string{}, began: time.Now(),
	}
	key := make([]byte, 32)
	rand.Read(key)
	c.write("gossip.key", base64.StdEncoding.EncodeToString(key)+"\n")
	ports := freePorts(t, 2*len(hosts))
	all := remote.Hypervisors{}
	for i, h := range strings.Split(hosts, "") {
		name := ft.HostID("host-" + h)
		cert, priv, err := ca.Issue(string(name), apitest.Cert{})
		if err != nil {
			t.Fatal(err)
		}
		c.write(h+".toml", fmt.Sprintf(configuration, name, i/2+1, ports[0], filepath.Join(c.dir, string(name)), c.dir, ports[2*i], ports[2*i+1], c.socket(h), ca.File(), cert, priv, i+1))
		m := c.sim.Add(name, ft.NodeFacts{Hypervisor: "in memory"})
		m.Start(guest("other-"+h, nil, ft.Resources{CPU: 14, MemoryMiB: 28672, DiskGiB: 140, NICMbps: 1400}))
		c.machines[h], all[string(name)] = m, m
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	c.sims = ln.Addr().String()
	go func() { _ = remote.Serve(ln, all) }() // ends with the listener
	t.Cleanup(func() {
		for h := range c.agents {
			c.stop(h, syscall.SIGKILL)
		}
	})
	return c
}

// withPairs starts the guests of placement.
func (c *cluster) withPairs() *cluster {
	for n, p := range placement {
		pair := fmt.Sprintf("vm-%d", n+1)
		for r, role := range []ft.Role{ft.RolePrimary, ft.RoleSecondary} {
			c.machines[p[r]].Start(guest(pair+role.String()[:1], &ft.PairMetadata{Name: pair, Role: role}, ft.Resources{CPU: 3, MemoryMiB: 6144, DiskGiB: 30, NICMbps: 300}))
		}
	}
	return c
}

const configuration = `[host]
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
key_file = "%s/gossip.key"
bind = "127.0.0.1:%d"
[api]
bind = "127.0.0.1:%d"
socket = %q
[tls]
ca = %q
cert = %q
key = %q
[replication]
address = "127.0.0.%d"
`

func guest(name string, meta *ft.PairMetadata, demand ft.Resources) ft.Guest {
	return ft.Guest{UUID: "uuid-" + name, Name: name, Demand: demand, Pair: meta}
}

// freePorts returns ports that nobody uses. Outgoing connections get theirs above 32768 and could take those of an
// agent while it restarts.
func freePorts(t *testing.T, n int) (ports []int) {
	t.Helper()
	for port := 16384 + mathrand.IntN(8192); len(ports) < n; port++ {
		if port >= 32768 {
			t.Fatal("no ports are free")
		}
		if ln, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err == nil {
			_ = ln.Close()
			ports = append(ports, port)
		}
	}
	return ports
}

func (c *cluster) write(name, text string) {
	c.t.Helper()
	if err := os.WriteFile(filepath.Join(c.dir, name), []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) socket(h string) string { return filepath.Join(c.dir, h+".sock") }

// start runs the agents of hosts in a version. Agents that already run are stopped first.
func (c *cluster) start(version string, names ...string) {
	c.t.Helper()
	for _, h := range names {
		again := c.agents[h] != nil
		if again {
			c.stop(h, syscall.SIGTERM)
		}
		c.launch(version, h)
		if again && slices.Contains(voters, h) { // the voters need a majority
			c.settled()
		}
	}
	c.settled()
}

// launch runs the agent of a host, and does not wait for a leader.
func (c *cluster) launch(version, h string) {
	c.t.Helper()
	cmd := exec.Command(program(c.t, version, "host"), "remote", version, c.sims, c.configFile(h))
	c.startLogged(cmd, h)
	c.agents[h], c.versions[h] = cmd, version
}

// startLogged starts a process, and appends its errors to the log of a host.
func (c *cluster) startLogged(cmd *exec.Cmd, h string) {
	c.t.Helper()
	log, err := os.OpenFile(filepath.Join(c.dir, h+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		c.t.Fatal(err)
	}
	cmd.Stderr = log
	if err := errors.Join(cmd.Start(), log.Close()); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) configFile(h string) string { return filepath.Join(c.dir, h+".toml") }

// stop ends the agent of a host. Its guests and running migrations continue.
func (c *cluster) stop(h string, how syscall.Signal) {
	c.t.Helper()
	cmd := c.agents[h]
	delete(c.agents, h)
	if err := cmd.Process.Signal(how); err != nil {
		c.t.Errorf("the agent of host-%s had ended by itself: %s", h, c.logOf(h))
	}
	_ = cmd.Wait() // it was killed, or asked to end
}

// logOf returns the end of an agent's log.
func (c *cluster) logOf(h string) string {
	b, err := os.ReadFile(filepath.Join(c.dir, h+".log"))
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-2000):])
}

// ask runs ftctl of the given version on the host c.contact, or else on any host that has an agent.
func (c *cluster) ask(version string, args ...string) (string, error) {
	c.t.Helper()
	for _, h := range slices.Backward(strings.Split(hosts, "")) {
		if c.agents[h] != nil && (c.contact == "" || c.contact == h) {
			return command(c.t, c.dir, program(c.t, version, "ftctl"), append([]string{"--socket", c.socket(h)}, args...)...)
		}
	}
	return "", errors.New("no agent runs")
}

// must runs ftctl and requires success. If the exit code says that a retry may help, must tries again: on a busy
// machine, leaders come and go.
func (c *cluster) must(version string, args ...string) (out string) {
	c.t.Helper()
	var logged string
	c.until(strings.Join(args, " "), func() bool {
		var err error
		out, err = c.ask(version, args...)
		if err != nil && err.Error() != logged {
			logged = err.Error()
			c.log(logged)
		}
		exit := new(exec.ExitError)
		if err != nil && !(errors.As(err, &exit) && (exit.ExitCode() == exitRetry || exit.ExitCode() == exitRefused)) {
			c.t.Fatalf("%s with %v: %v\n%s\n%s", version, c.versions, err, out, c.ends())
		}
		return err == nil
	})
	return out
}

// The exit codes of ftctl after which a retry may help.
const (
	exitRetry   = 4
	exitRefused = 5
)

func (c *cluster) ends() string {
	var all strings.Builder
	for _, h := range strings.Split(hosts, "") {
		fmt.Fprintf(&all, "--- host-%s, %s:\n%s\n", h, c.versions[h], c.logOf(h))
	}
	return all.String()
}

// until waits until a condition is true.
func (c *cluster) until(what string, is func() bool) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), waitMax)
	defer cancel()
	again := time.NewTicker(50 * time.Millisecond)
	defer again.Stop()
	for !is() {
		select {
		case <-ctx.Done():
			out, err := c.ask(today, "status")
			c.t.Fatalf("not within %v: %s\n%s%v\n%s", waitMax, what, out, err, c.ends())
		case <-again.C:
		}
	}
}

func (c *cluster) status() (s overview.Status) {
	out, err := c.ask(today, "status", "-o", "json")
	if err != nil || json.Unmarshal([]byte(out), &s) != nil {
		return overview.Status{}
	}
	return s
}

// settled waits for a leader that has heard from every running agent.
func (c *cluster) settled() {
	c.t.Helper()
	c.until("a settled leader", func() bool {
		s := c.status()
		alive := 0
		for _, h := range s.Hosts {
			if h.State == ft.StateAlive {
				alive++
			}
		}
		return s.Settled && alive == len(c.agents)+c.inSite
	})
}

// lead makes a host the leader.
func (c *cluster) lead(h string) {
	c.t.Helper()
	c.until("host-"+h+" leads", func() bool {
		_, _ = c.ask(today, "leader", "transfer", "host-"+h) // repeated if it was refused
		s := c.status()
		return s.Settled && s.Leader != nil && *s.Leader == ft.HostID("host-"+h)
	})
}

// awaitLedger waits until the ledger of each voter has a version.
func (c *cluster) awaitLedger(version int) {
	c.t.Helper()
	for _, h := range voters {
		client, err := api.NewClient(api.Options{Socket: c.socket(h)})
		if err != nil {
			c.t.Fatal(err)
		}
		c.until(fmt.Sprintf("the ledger of host-%s has version %d", h, version), func() bool {
			answer, err := client.Version(c.t.Context())
			return err == nil && answer.Ledger.Has == version
		})
		client.Close()
	}
}

// migrations returns the number of migrations that were started.
func (c *cluster) migrations() (n int) {
	for _, m := range c.machines {
		n += m.Starts()
	}
	return n
}
