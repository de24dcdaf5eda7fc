package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/rs/zerolog"

	"ftagent/internal/cluster/consensus"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/sim/memnet"
)

var trio = []ft.HostID{"host-a", "host-b", "host-c"}

// layer is a memnet endpoint that knows the hosts by name and counts its open streams.
type layer struct {
	*memnet.Endpoint
	at   map[ft.HostID]string
	open *atomic.Int64
}

type counted struct {
	net.Conn
	close func()
}

func (c counted) Close() error {
	c.close()
	return c.Conn.Close()
}

func (l layer) count(c net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	l.open.Add(1)
	return counted{c, sync.OnceFunc(func() { l.open.Add(-1) })}, nil
}

func (l layer) Accept() (net.Conn, error) { return l.count(l.Endpoint.Accept()) }

func (l layer) Dial(ctx context.Context, host ft.HostID) (net.Conn, error) {
	addr, ok := l.at[host]
	if !ok {
		return nil, fmt.Errorf("no host %q", host)
	}
	return l.count(l.Endpoint.Dial(ctx, addr))
}

type voter struct {
	*consensus.Consensus
	host ft.HostID
	ip   string
	open *atomic.Int64
	stop func() // ends Run and waits for it
}

type cluster struct {
	t      *testing.T
	net    *memnet.Network
	dir    string
	timing consensus.Timing
	at     map[ft.HostID]string
	full   map[ft.HostID]*atomic.Bool // the disk of a host is full
	slow   sync.Map                   // how long each write takes, by host
	log    io.Writer                  // of the voters that start from now on
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, net: memnet.New(rand.New(rand.NewPCG(3, 4))), dir: t.TempDir(), at: map[ft.HostID]string{}, full: map[ft.HostID]*atomic.Bool{}, log: io.Discard}
	c.net.SetAll(memnet.Link{Delay: time.Millisecond})
	for i, h := range trio {
		c.at[h], c.full[h] = fmt.Sprintf("10.0.0.%d:7947", i+1), new(atomic.Bool)
	}
	t.Cleanup(func() { time.Sleep(time.Minute) }) // raft's last dials and back-offs outlive Run by seconds
	return c
}

func (c *cluster) start(host ft.HostID) *voter {
	c.t.Helper()
	ep, err := c.net.Listen(c.at[host])
	if err != nil {
		c.t.Fatal(err)
	}
	open := new(atomic.Int64)
	v, err := consensus.New(consensus.Options{
		Host: host, Voters: trio, Dir: filepath.Join(c.dir, string(host)), Stream: layer{ep, c.at, open}, Full: c.diskOf(host), Reserve: 1, Timing: c.timing, Log: zerolog.New(c.log),
	})
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := v.Run(ctx); err != nil {
			c.t.Errorf("%s: %v", host, err)
		}
	})
	stop := func() { cancel(); wg.Wait() }
	c.t.Cleanup(stop)
	ip, _, _ := net.SplitHostPort(c.at[host]) // it is one of ours
	return &voter{v, host, ip, open, stop}
}

func (c *cluster) diskOf(host ft.HostID) func() error {
	space := disk(c.full[host])
	return func() error {
		if d, is := c.slow.Load(host); is {
			time.Sleep(d.(time.Duration))
		}
		return space()
	}
}

func (c *cluster) startAll() []*voter {
	var out []*voter
	for _, h := range trio {
		out = append(out, c.start(h))
	}
	return out
}

func (c *cluster) within(limit time.Duration, what string, ok func() bool) time.Duration {
	c.t.Helper()
	start := time.Now()
	for !ok() {
		if time.Since(start) > limit {
			c.t.Fatalf("not within %v: %s", limit, what)
		}
		time.Sleep(10 * time.Millisecond) // fake time
	}
	return time.Since(start)
}

// leader waits until these voters agree on a leader that has settled.
func (c *cluster) leader(voters []*voter) (lead *voter, term ft.Term) {
	c.t.Helper()
	c.within(5*time.Second, "a leader", func() bool {
		lead = nil
		for _, v := range voters {
			if ok, t := v.IsLeader(); ok {
				lead, term = v, t
			}
		}
		if lead == nil {
			return false
		}
		for _, v := range voters {
			if v.Leadership() != (ft.Leadership{Leader: lead.host, Term: term}) || !v.HasMajority() {
				return false
			}
		}
		return true
	})
	if err := lead.Settle(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	return lead, term
}

func others(voters []*voter, without *voter) []*voter {
	var out []*voter
	for _, v := range voters {
		if v != without {
			out = append(out, v)
		}
	}
	return out
}

func run(plan string, term ft.Term) ledger.Entry {
	return ledger.Entry{Kind: ledger.EntryRun, Term: term, Run: &ft.Run{
		By: "test", Plan: ft.Plan{ID: plan, Matrix: ft.PlanMatrix{Level: ft.LevelRack}, Moves: []ft.Move{{ID: 1, Pair: "vm-1", From: "host-a", To: "host-b", Kind: ft.KindMove}}},
	}}
}

// intent returns the intent for the first move of a voter's current run.
func intent(v interface{ Ledger() ledger.Ledger }, term ft.Term) ledger.Entry {
	return ledger.Entry{Kind: ledger.EntryIntent, Term: term, RunName: v.Ledger().Run.Name(), Move: 1, Attempt: 1}
}

func planOf(v *voter) string {
	l := v.Ledger()
	if l.Run == nil {
		return ""
	}
	return l.Run.Plan.ID + "/" + l.Run.Moves[0].Phase.String()
}

func (c *cluster) allHave(voters []*voter, want string) {
	c.t.Helper()
	c.within(5*time.Second, "all have "+want, func() bool {
		for _, v := range voters {
			if planOf(v) != want {
				return false
			}
		}
		return true
	})
}

func TestEntryReachesAllVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		voters := c.startAll()
		lead, term := c.leader(voters)
		if err := lead.Propose(t.Context(), run("p-1", term)); err != nil {
			t.Fatal(err)
		}
		if got := planOf(lead); got != "p-1/waiting" {
			t.Errorf("the leader has %q at once", got)
		}
		c.allHave(voters, "p-1/waiting")
		for _, tt := range []struct {
			name string
			by   *voter
			e    ledger.Entry
			want error
		}{
			{"by a follower", others(voters, lead)[0], intent(lead, term), consensus.ErrNotLeader},
			{"of an older term", lead, intent(lead, term-1), ledger.ErrStaleTerm},
			{"of a term to come", lead, intent(lead, term+1), ledger.ErrStaleTerm},
			{"a second plan", lead, run("p-2", term), ledger.ErrBusy},
		} {
			if err := tt.by.Propose(t.Context(), tt.e); !errors.Is(err, tt.want) {
				t.Errorf("%s: got %v, want %v", tt.name, err, tt.want)
			}
		}
		if err := lead.Propose(t.Context(), ledger.Entry{Kind: ledger.EntryRun, Term: term, Run: &ft.Run{}}); err == nil || !strings.Contains(err.Error(), "is incomplete") {
			t.Errorf("an entry that nobody can read: %v", err)
		}
		if err := others(voters, lead)[1].Settle(t.Context()); !errors.Is(err, consensus.ErrNotLeader) {
			t.Errorf("a follower settles: %v", err)
		}
		if err := lead.Propose(t.Context(), intent(lead, term)); err != nil {
			t.Fatal(err)
		}
		c.allHave(voters, "p-1/intent")
	})
}

func TestLeaderCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		voters := c.startAll()
		old, term := c.leader(voters)
		if err := old.Propose(t.Context(), run("p-1", term)); err != nil {
			t.Fatal(err)
		}
		// The others have the entry in their logs, but may not have applied it: settling does.
		c.net.Partition([]string{old.ip})
		start := time.Now()
		err := old.Propose(t.Context(), intent(old, term)) // it does not know yet that it is cut off
		if !errors.Is(err, consensus.ErrUnknown) {
			t.Errorf("propose without a majority: got %v, want ErrUnknown", err)
		}
		if d := time.Since(start); d > 2*time.Second {
			t.Errorf("the old leader took %v to resign", d)
		}
		if leads, _ := old.IsLeader(); leads || old.HasMajority() {
			t.Error("the old leader still leads, by itself")
		}
		if err := old.Propose(t.Context(), intent(old, term)); !errors.Is(err, consensus.ErrNotLeader) {
			t.Errorf("propose after resigning: got %v, want ErrNotLeader", err)
		}
		rest := others(voters, old)
		lead, newTerm := c.leader(rest)
		if newTerm <= term {
			t.Errorf("term %d after %d", newTerm, term)
		}
		t.Logf("new leader in %v", time.Since(start))
		if got := planOf(lead); got != "p-1/waiting" {
			t.Errorf("the new leader has %q", got)
		}
		if err := lead.Propose(t.Context(), intent(lead, newTerm)); err != nil {
			t.Fatal(err)
		}

		c.net.Heal()
		c.within(10*time.Second, "the old leader follows", func() bool { return old.Leadership().Leader == lead.host })
		c.allHave(voters, "p-1/intent")
		for _, v := range voters {
			if l := v.Ledger(); l.Run.Moves[0].Term != newTerm {
				t.Errorf("%s has the intent of term %d, want %d", v.host, l.Run.Moves[0].Term, newTerm)
			}
		}
		if now := lead.Leadership(); now.Term != newTerm {
			t.Errorf("the return of the old leader cost an election: term %d after %d", now.Term, newTerm)
		}
	})
}

func TestMinorityNeverAccepts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		voters := c.startAll()
		lead, term := c.leader(voters)
		c.net.Partition([]string{voters[0].ip}, []string{voters[1].ip}, []string{voters[2].ip})
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if err := lead.Propose(ctx, run("p-1", term)); !errors.Is(err, consensus.ErrUnknown) {
			t.Errorf("propose: got %v, want ErrUnknown", err)
		}
		for range 600 {
			time.Sleep(100 * time.Millisecond)
			for _, v := range voters {
				leads, now := v.IsLeader()
				if leads && now != term {
					t.Fatalf("%s leads alone in term %d", v.host, now)
				}
				if err := v.Propose(t.Context(), run("p-2", now)); err == nil || planOf(v) != "" {
					t.Fatalf("%s accepts alone: %v, %q", v.host, err, planOf(v))
				}
			}
		}
		c.net.Heal()
		c.leader(voters)
	})
}

func TestRestartKeepsTheLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.timing.SnapshotAfter = 4 // so that there are snapshots
		voters := c.startAll()
		lead, term := c.leader(voters)
		for i := range 8 {
			id := fmt.Sprintf("p-%d", i)
			name := (&ft.Run{Plan: ft.Plan{ID: id}, Term: term, Number: uint64(i + 1)}).Name()
			end := ledger.Entry{Kind: ledger.EntryEnd, Term: term, RunName: name, Outcome: ft.RunDone}
			skip := ledger.Entry{Kind: ledger.EntryResult, Term: term, RunName: name, Move: 1, Phase: ft.MoveSkipped}
			for _, e := range []ledger.Entry{run(id, term), skip, end} {
				if err := lead.Propose(t.Context(), e); err != nil {
					t.Fatal(err)
				}
			}
		}
		time.Sleep(10 * time.Minute) // until raft has taken a snapshot
		if err := lead.Propose(t.Context(), run("p-last", term)); err != nil {
			t.Fatal(err)
		}
		c.allHave(voters, "p-last/waiting")
		want := lead.Ledger()
		if len(want.History) != 8 {
			t.Fatalf("%d runs in the history, want 8", len(want.History))
		}
		for _, v := range voters {
			v.stop()
			if v.Leadership() != (ft.Leadership{}) {
				t.Errorf("%s knows a leader after Run", v.host)
			}
		}
		if files, _ := filepath.Glob(filepath.Join(c.dir, "*", "snapshots", "*")); len(files) == 0 {
			t.Error("no snapshot was taken: the test is too short")
		}
		voters = c.startAll()
		lead, again := c.leader(voters)
		if again <= term {
			t.Errorf("term %d after %d", again, term)
		}
		c.allHave(voters, "p-last/waiting")
		for _, v := range voters {
			if d := cmp.Diff(v.Ledger(), want); d != "" {
				t.Errorf("%s, got, want:\n%s", v.host, d)
			}
		}
		if err := lead.Propose(t.Context(), intent(lead, again)); err != nil {
			t.Error(err)
		}
	})
}

func TestTransfer(t *testing.T) {
	for _, named := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			voters := c.startAll()
			old, term := c.leader(voters)
			var to ft.HostID
			rest := others(voters, old)
			if named {
				to = rest[1].host
			}
			if err := rest[0].Transfer(t.Context(), to); !errors.Is(err, consensus.ErrNotLeader) {
				t.Errorf("asked of a follower: %v, want %v", err, consensus.ErrNotLeader)
			}
			if err := old.Transfer(t.Context(), "host-x"); !errors.Is(err, consensus.ErrNoVoter) {
				t.Errorf("to a host that does not vote: %v, want %v", err, consensus.ErrNoVoter)
			}
			if err := old.Transfer(t.Context(), old.host); err != nil {
				t.Errorf("to the leader itself: %v", err)
			}
			if leads, now := old.IsLeader(); !leads || now != term {
				t.Fatalf("refusals have changed the leader: leads %v in term %d, was %d", leads, now, term)
			}
			if err := old.Transfer(t.Context(), to); err != nil {
				t.Fatal(err)
			}
			took := c.within(time.Second, "another leads", func() bool {
				l := old.Leadership()
				return l.Leader != "" && l.Leader != old.host && l.Term > term && (to == "" || l.Leader == to)
			})
			t.Logf("handed over in %v", took)
		})
	}
}

func TestRunClosesItsStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		voters := c.startAll()
		lead, _ := c.leader(voters)
		for _, v := range append(others(voters, lead), lead) { // the others still run, and keep their ends open
			if v.open.Load() == 0 {
				t.Errorf("%s has no stream to close", v.host)
			}
			v.stop()
			if n := v.open.Load(); n != 0 {
				t.Errorf("%s leaves %d streams open", v.host, n)
			}
		}
	})
}

func TestIdleIsQuiet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		voters := c.startAll()
		lead, _ := c.leader(voters)
		for len(lead.Changed()) > 0 {
			<-lead.Changed()
		}
		select {
		case <-lead.Changed():
			t.Error("a change, though nothing happens")
		case <-time.After(time.Minute):
		}
	})
}
