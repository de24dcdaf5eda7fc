//go:build lab

package lab

import (
	"bufio"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// psql is the command of a client. It waits for a slow guest, but not for one whose kernel is silent for 15 s.
var psql = []string{
	"client", "psql", "-XAtq", "-vON_ERROR_STOP=1",
	"host=" + realAddress + " user=postgres sslmode=disable connect_timeout=10 keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=15000",
}

func query(statement string) (string, error) {
	return outputOf("./lab", append(slices.Clone(psql), "-c", statement)...)
}

// A commit is a row that the database has acknowledged.
type commit struct {
	id         int
	connection int
	at         time.Time
}

// committer commits up to 20 numbered rows a second, and connects again when it must.
type committer struct {
	stop func()

	mu           sync.Mutex
	acknowledged []commit
}

func startCommitter(t *testing.T) *committer {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	c := &committer{stop: func() { cancel(); running.Wait() }}
	t.Cleanup(c.stop)
	running.Go(func() {
		for id, connection := 0, 1; ctx.Err() == nil; connection++ {
			id = c.commitFrom(ctx, id+1, connection)
			<-time.After(300 * time.Millisecond)
		}
	})
	return c
}

// commitFrom commits rows until its connection breaks, and returns the last id that it has tried.
func (c *committer) commitFrom(ctx context.Context, id, connection int) int {
	cmd := exec.CommandContext(ctx, "./lab", psql...)
	in, _ := cmd.StdinPipe() // Start reports the error
	out, _ := cmd.StdoutPipe()
	if cmd.Start() != nil {
		return id
	}
	defer func() { _ = cmd.Wait() }() // it has lost its connection
	for answers := bufio.NewScanner(out); ; id++ {
		// psql goes on to the echo only when the insert is committed.
		fmt.Fprintf(in, "insert into rows values (%d, repeat(md5('%[1]d'), 8));\n\\echo done\n", id)
		if !answers.Scan() {
			return id
		}
		c.mu.Lock()
		c.acknowledged = append(c.acknowledged, commit{id: id, connection: connection, at: time.Now()})
		c.mu.Unlock()
		<-time.After(commitEvery)
	}
}

const commitEvery = 50 * time.Millisecond

func (c *committer) commits() []commit {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.acknowledged)
}

// connections returns the number of the connection that has made the last commit.
func (c *committer) connections() int {
	all := c.commits()
	return all[len(all)-1].connection
}

// stepResult is what a step was like for the guest's client and its owner.
type stepResult struct {
	name        string
	took        time.Duration
	commits     int
	stall       time.Duration // the longest wait for a commit
	unprotected time.Duration // for how long ftctl status said something else than "protected"
	unanswered  time.Duration // for how long there was no leader, or a new one had not heard all hosts
	unmirrored  time.Duration // for how long no relay had a required replica that answered

	written, resynced uint64 // bytes
}

// measure runs a step, and adds it to the results.
func (g *realGuest) measure(name string, step func()) stepResult {
	g.t.Logf("%s STEP %s", time.Now().Format(time.TimeOnly), name)
	r, began, first := stepResult{name: name}, time.Now(), len(g.client.commits())-1
	ctx, cancel := context.WithCancel(g.t.Context())
	var watcher sync.WaitGroup
	stop := func() { cancel(); watcher.Wait() }
	defer stop()
	watcher.Go(func() { g.watchStatus(ctx, &r) })
	meter := newRelayMeter(ctx)
	watcher.Go(func() {
		for last := began; ctx.Err() == nil; <-time.After(200 * time.Millisecond) {
			if !meter.read(g.t.Context()) {
				r.unmirrored += time.Since(last)
			}
			last = time.Now()
		}
	})
	step()
	g.awaitCommit()
	stop()
	commits := g.client.commits()[first:]
	r.took, r.commits = time.Since(began), len(commits)-1
	for i, c := range commits[1:] {
		r.stall = max(r.stall, c.at.Sub(commits[i].at)-commitEvery)
	}
	r.written, r.resynced = meter.written, meter.resynced
	g.results = append(g.results, r)
	g.t.Logf("\n%s", stepResults{r})
	return r
}

// hearsAllWithin is how long a new leader may take to get the first report of each host.
const hearsAllWithin = 2 * time.Second

// watchStatus logs each change of what ftctl says about the guest, and adds up its times.
func (g *realGuest) watchStatus(ctx context.Context, r *stepResult) {
	var leader ft.HostID
	var elected time.Time
	for was, last := "", time.Now(); ctx.Err() == nil; <-time.After(500 * time.Millisecond) {
		s, err := realStatus()
		if s.Leader != nil {
			if leader != "" && leader != *s.Leader {
				elected = time.Now()
			}
			leader = *s.Leader
		}
		l, _ := realLineIn(s) // one that is not listed is not protected
		switch {
		case l.Protection == overview.ProtectionLevelProtected:
		case err != nil, !s.Settled && time.Since(elected) < hearsAllWithin:
			r.unanswered += time.Since(last)
		default:
			r.unprotected += time.Since(last)
		}
		last = time.Now()
		is := fmt.Sprintf("%s %s %s>%s", l.State, l.Protection, l.Host, l.Replica)
		if err != nil {
			is = err.Error()
		} else if l.Wanted > 1 {
			is += fmt.Sprintf(", %d in sync", ft.CountInSync(l.Replicas))
		}
		if is != was {
			was = is
			g.t.Logf("  %s %s %s", last.Format("15:04:05.0"), is, l.Reason)
		}
	}
}

type stepResults []stepResult

func (all stepResults) String() string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "STEP\tTOOK\tCOMMITS\tLONGEST STALL\tNOT PROTECTED\tNO ANSWER\tNOT MIRRORED\tWRITTEN\tRESYNCED")
	for _, r := range all {
		fmt.Fprintf(table, "%s\t%.0f s\t%d\t%.2f s\t%.1f s\t%.1f s\t%.1f s\t%d MiB\t%d MiB\n", r.name, r.took.Seconds(), r.commits, r.stall.Seconds(),
			r.unprotected.Seconds(), r.unanswered.Seconds(), r.unmirrored.Seconds(), r.written>>20, r.resynced>>20)
	}
	_ = table.Flush() // into a string
	return text.String()
}
