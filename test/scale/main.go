// Command ftscale starts hundreds of agents on this machine, each with an in-memory hypervisor, kills the leader, and
// prints the time and resources that a cluster of this size needs. Gossip, raft and the API are real and run over
// loopback. Nothing else should use loopback meanwhile, because ftscale counts its bytes.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
)

const (
	// perProcess is the number of agents that share one process. Each voter has its own process, so that it can be measured and
	// killed.
	perProcess   = 50
	guestsEach   = 33 // 10,000 guests on 300 hosts
	settleWithin = 5 * time.Minute
	drainEach    = 200 * time.Millisecond // the wait per host for gossip to calm down after all hosts have joined
	// deaths is the number of times that the leader is killed.
	deaths    = 5
	startEach = 100 * time.Millisecond // the delay between agent starts, because all hosts gossip about each new one, on as few as two cores
	// othersNice is added to the nice value of the agents that are not voters. This keeps the voters from waiting for hundreds
	// of other agents, as they would not on machines of their own.
	othersNice = 10
)

func main() {
	hosts := flag.Int("hosts", 100, "the number of agents")
	from := flag.Int("from", -1, "internal: run agents, starting with this number")
	n := flag.Int("n", 0, "internal: the number of agents to run")
	dir := flag.String("dir", "", "internal: the directory with the agents' files")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	var err error
	if *from >= 0 {
		err = serve(ctx, *dir, *from, *n, *hosts)
	} else {
		err = measure(ctx, os.Stdout, *hosts)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "ftscale: %v\n", err)
		os.Exit(1)
	}
}

// cluster is what the measuring process knows about its agents.
type cluster struct {
	dir    string
	hosts  int
	voters []*exec.Cmd
	client *api.Client // connected to one host; during measurements this is the last host, which is not a voter
	// patience is the timeout of each status request while waiting for a leader, because a host may still forward the request
	// to the dead leader.
	patience time.Duration
}

// memory is the RAM-backed directory for the hosts' files. Otherwise a single disk would have to handle the writes of all
// hosts.
const memory = "/dev/shm"

// measure starts a cluster with the given number of hosts, prints its measurements to out, and removes the cluster.
func measure(ctx context.Context, out io.Writer, hosts int) (err error) {
	if hosts < 2*hostsPerRack || hosts > 3000 {
		return fmt.Errorf("-hosts %d: want %d to 3000", hosts, 2*hostsPerRack)
	}
	at := memory
	if _, err := os.Stat(memory); err != nil {
		at = ""
	}
	dir, err := os.MkdirTemp(at, "ftscale-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := prepare(dir, hosts, hostsPerRack); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	c := &cluster{dir: dir, hosts: hosts, voters: make([]*exec.Cmd, voters), patience: settleWithin}
	var others []*exec.Cmd
	defer func() {
		cancel()
		for _, cmd := range slices.Concat(c.voters, others) {
			if cmd == nil {
				continue // it was not started
			}
			_ = cmd.Wait() // cancel has killed it
		}
	}()
	nice, err := syscall.Getpriority(syscall.PRIO_PROCESS, 0)
	if err != nil {
		return err
	}
	nice = 20 - nice // the raw system call returns 20 minus the nice value; see getpriority(2)
	for from := 0; from < hosts; {
		n := 1
		if from >= voters {
			n = min(perProcess, hosts-from)
		}
		if from == voters {
			first, err := c.connected(0)
			if err != nil {
				return err
			}
			err = first.storeClusterID(ctx)
			first.client.Close()
			if err != nil {
				return err
			}
		}
		cmd, err := start(ctx, dir, from, n, hosts)
		if err != nil {
			return err
		}
		if from < voters {
			c.voters[from] = cmd
		} else {
			others = append(others, cmd)
			if err := syscall.Setpriority(syscall.PRIO_PROCESS, cmd.Process.Pid, min(nice+othersNice, 19)); err != nil {
				return err
			}
		}
		from += n
	}
	begun := time.Now().Add(time.Duration(hosts) * startEach) // when the last agent starts
	last, err := c.connected(hosts - 1)
	if err != nil {
		return err
	}
	defer last.client.Close()
	return last.report(ctx, out, begun)
}

// connected returns a copy of c whose client is connected to the agent of host i.
func (c *cluster) connected(i int) (*cluster, error) {
	out := *c
	var err error
	out.client, err = api.NewClient(api.Options{Socket: socket(c.dir, i), Timeout: 30 * time.Second})
	return &out, err
}

// start starts a process that runs n agents, beginning with number from. Cancelling ctx kills the process.
func start(ctx context.Context, dir string, from, n, hosts int) (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, "-dir", dir, "-from", strconv.Itoa(from), "-n", strconv.Itoa(n), "-hosts", strconv.Itoa(hosts))
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd, cmd.Start()
}

// report takes the measurements, and prints each figure as soon as it is known.
func (c *cluster) report(ctx context.Context, out io.Writer, begun time.Time) error {
	say := func(what, format string, args ...any) {
		fmt.Fprintf(out, "%-44s %s\n", what, fmt.Sprintf(format, args...))
	}
	say("hosts, guests", "%d, %d", c.hosts, c.hosts*guestsEach)
	leader, err := c.followed(ctx, "", c.hosts)
	if err != nil {
		return err
	}
	say("all report to a leader, after the last start", "%.1f s", time.Since(begun).Seconds())

	if err := wait(ctx, time.Duration(c.hosts)*drainEach); err != nil {
		return err
	}
	pid := c.voters[number(leader)].Process.Pid
	cpu := cpuTime(pid)
	sent := loopback()
	since := time.Now()
	if err := wait(ctx, idleFor(c.hosts)); err != nil {
		return err
	}
	took := time.Since(since).Seconds()
	say("the idle leader's CPU, of one core", "%.1f %%", 100*(cpuTime(pid)-cpu).Seconds()/took)
	say("its memory", "%d MiB", resident(pid))
	say("sent by each host", "%.1f kbit/s", float64(loopback()-sent)*8/1000/took/float64(c.hosts))
	if err := c.settled(ctx); err != nil {
		return err
	}
	for _, args := range [][]string{{"status"}, {"rebalance", "--dry-run"}} {
		took, err := c.ftctl(ctx, args...)
		if err != nil {
			return err
		}
		say("ftctl "+strings.Join(args, " "), "%.2f s", took.Seconds())
	}

	for range deaths {
		if err := c.lose(ctx, leader, say); err != nil {
			return err
		}
		if leader, err = c.followed(ctx, "", c.hosts); err != nil {
			return err
		}
	}
	return nil
}

// lose kills the leader, measures how long the cluster takes to recover, and restarts the killed agent.
func (c *cluster) lose(ctx context.Context, leader ft.HostID, say func(what, format string, args ...any)) error {
	at := number(leader)
	other, err := c.connected((at + 1) % voters)
	if err != nil {
		return err
	}
	defer other.client.Close()
	killed := time.Now()
	if err := c.voters[at].Process.Kill(); err != nil {
		return err
	}
	if _, err := other.followed(ctx, leader, 1); err != nil {
		return err
	}
	say("a new leader, after its death", "%.1f s", time.Since(killed).Seconds())
	if _, err := c.followed(ctx, leader, c.hosts-1); err != nil {
		return err
	}
	say("all report to it", "%.1f s", time.Since(killed).Seconds())
	if err := c.settled(ctx); err != nil {
		return err
	}
	say("it makes plans", "%.1f s", time.Since(killed).Seconds())
	_ = c.voters[at].Wait() // it was killed
	c.voters[at], err = start(ctx, c.dir, at, 1, c.hosts)
	return err
}

// idleFor returns how long the idle cluster is measured. Most idle traffic comes from gossip's full state exchanges between two
// hosts. Each host starts one every 10 s, or less often with more than 32 hosts, according to memberlist's pushPullScale.
func idleFor(hosts int) time.Duration {
	return time.Duration(max(3, 1+math.Ceil(math.Log2(float64(hosts)/32)))) * 10 * time.Second
}

// settled waits until the leader can make plans.
func (c *cluster) settled(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleWithin)
	defer cancel()
	why := "no status has arrived"
	for {
		switch s, err := c.client.Status(ctx); {
		case err == nil && s.Settled:
			return nil
		case err == nil:
			why = s.Unsettled
		case ctx.Err() == nil: // otherwise the error is only our own timeout, which explains nothing
			why = err.Error()
		}
		if wait(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("no plan could be made within %v: %s", settleWithin, why)
		}
	}
}

// followed waits until a leader other than last has received reports from the given number of hosts, and returns that leader.
func (c *cluster) followed(ctx context.Context, last ft.HostID, hosts int) (ft.HostID, error) {
	ctx, cancel := context.WithTimeout(ctx, settleWithin)
	defer cancel()
	var reporting int
	var why string
	for {
		requestCtx, cancelRequest := context.WithTimeout(ctx, c.patience)
		s, err := c.client.Status(requestCtx)
		cancelRequest()
		if err != nil {
			why = err.Error()
		} else {
			reporting, why = 0, s.Unsettled
			for i := range s.Hosts {
				if h := &s.Hosts[i]; h.State == ft.StateAlive && h.Name != last {
					reporting++
				}
			}
			for _, a := range s.Alarms {
				if a.Code == ft.AlarmSilent && a.Host != last {
					reporting--
				}
			}
			if s.Leader != nil && *s.Leader != last && reporting >= hosts {
				return *s.Leader, nil
			}
		}
		if wait(ctx, 100*time.Millisecond) != nil {
			return "", fmt.Errorf("%d of %d hosts reported within %v: %s", reporting, hosts, settleWithin, why)
		}
	}
}

// ftctl runs one command on a host that is not the leader, and returns how long it took.
func (c *cluster) ftctl(ctx context.Context, args ...string) (time.Duration, error) {
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(filepath.Dir(self), "ftctl"), append([]string{"--socket", socket(c.dir, c.hosts-1)}, args...)...)
	begun := time.Now()
	text, err := cmd.CombinedOutput()
	if err != nil {
		return 0, fmt.Errorf("ftctl %s: %w: %s", strings.Join(args, " "), err, text)
	}
	return time.Since(begun), nil
}

func wait(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// cpuTime returns the CPU time that a process has used. proc(5) counts it in hundredths of a second.
func cpuTime(pid int) time.Duration {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	f := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	if len(f) < 13 {
		return 0
	}
	user, _ := strconv.Atoi(f[11])
	system, _ := strconv.Atoi(f[12])
	return time.Duration(user+system) * 10 * time.Millisecond
}

// resident returns the resident memory of a process in MiB.
func resident(pid int) int {
	return field(fmt.Sprintf("/proc/%d/status", pid), "VmRSS:", 0) >> 10
}

// loopback returns the number of bytes that were sent over loopback.
func loopback() int { return field("/proc/net/dev", "lo:", 8) }

// field finds the line that begins with name in a /proc file, and returns the number at index at among the following fields. It
// returns 0 if there is none.
func field(path, name string, at int) int {
	file, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer func() { _ = file.Close() }()
	for lines := bufio.NewScanner(file); lines.Scan(); {
		if f := strings.Fields(lines.Text()); len(f) > at+1 && f[0] == name {
			n, _ := strconv.Atoi(f[at+1])
			return n
		}
	}
	return 0
}

// number returns the number of a voter.
func number(voter ft.HostID) (i int) {
	for hostName(i) != voter {
		i++
	}
	return i
}

func hostName(i int) ft.HostID { return ft.HostID(fmt.Sprintf("host-%04d", i)) }

func socket(dir string, i int) string { return filepath.Join(dir, fmt.Sprintf("%04d.sock", i)) }
