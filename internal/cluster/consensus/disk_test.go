package consensus_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft/ledger"
)

var errFull = errors.New("the disk is full")

func disk(full *atomic.Bool) func() error {
	return func() error {
		if full.Load() {
			return errFull
		}
		return nil
	}
}

// A voter whose disk is full, and whose reserve is used up, continues without a vote, whether it is the leader or a follower, and the others elect a leader.
// When the disk has free space again, the voter votes with its old Raft server and receives the entries that it has missed.
func TestFullDisk(t *testing.T) {
	for _, leads := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			voters := c.startAll()
			old, term := c.leader(voters)
			if err := old.Propose(t.Context(), run("p-1", term)); err != nil {
				t.Fatal(err)
			}
			c.allHave(voters, "p-1/waiting")
			victim := old
			if !leads {
				victim = others(voters, old)[0]
			}
			server := victim.ServerID()
			c.full[victim.host].Store(true)
			if leads {
				if err := old.Propose(t.Context(), intent(old, term)); err == nil {
					t.Error("a leader accepts an entry that it cannot write")
				}
			} else if err := old.Transfer(t.Context(), others(voters, old)[1].host); err != nil {
				t.Fatal(err)
			}
			rest := others(voters, victim)
			lead, term := c.leader(rest)
			if err := lead.Propose(t.Context(), intent(lead, term)); err != nil {
				t.Fatal(err)
			}
			c.within(time.Second, "the host knows why it does not vote", func() bool { return errors.Is(victim.LogError(), errFull) })
			time.Sleep(time.Minute)
			if victim.LogError() == nil || victim.HasMajority() || victim.ServerID() != server {
				t.Errorf("after a minute: %v, majority %v, server %q", victim.LogError(), victim.HasMajority(), victim.ServerID())
			}

			c.full[victim.host].Store(false)
			c.within(15*time.Second, "it votes again", func() bool { return victim.LogError() == nil && victim.HasMajority() })
			c.leader(voters)
			c.allHave(voters, "p-1/intent")
			if victim.ServerID() != server {
				t.Errorf("its server is %q, was %q", victim.ServerID(), server)
			}
		})
	}
}

// A voter has lost its snapshots, without which its log has no beginning. It goes on without a vote, and gets a new raft server.
func TestLostSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.timing.SnapshotAfter = 4
		voters := c.startAll()
		lead, term := c.leader(voters)
		for i := range 20 {
			if err := lead.Propose(t.Context(), ledger.Entry{Kind: ledger.EntryCordon, Term: term, Target: fmt.Sprintf("host-%d", i)}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Minute) // until raft has taken a snapshot
		victim := others(voters, lead)[0]
		victim.stop()
		dir := filepath.Join(c.dir, string(victim.host), "snapshots")
		if files, _ := filepath.Glob(filepath.Join(dir, "*")); len(files) == 0 {
			t.Fatal("no snapshot was taken: the test is too short")
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		var log bytes.Buffer
		c.log = zerolog.SyncWriter(&log)
		again := c.start(victim.host)
		c.within(time.Second, "it says what is wrong", func() bool { return again.LogError() != nil })
		time.Sleep(5 * time.Minute)
		synctest.Wait()
		if n := strings.Count(log.String(), "be used"); n != 1 {
			t.Errorf("it says so %d times:\n%s", n, log.String())
		}
		if server, err := again.Join(t.Context(), "c-1"); err != nil || server == "" || again.LogError() != nil {
			t.Errorf("a new server: %q, %v; hurt %v", server, err, again.LogError())
		}
	})
}
