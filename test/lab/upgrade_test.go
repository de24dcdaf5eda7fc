//go:build lab

package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// The released commits, with which every later version must work.
const (
	firstRelease  = "1b37d48"
	secondRelease = "99d470b"  // has mirrored guests
	thirdRelease  = "4385de97" // has the relay
	fourthRelease = "766b3a25" // has several replicas
	fifthRelease  = "5e5d5052" // has activity logs
	sixthRelease  = "7afa955b" // has rollbacks
)

// A cluster of the released version is upgraded host by host, and rolled back. In between it loses a new leader to an old one
// and an old leader to a new one, each in the middle of a plan. No guest notices, and the ledger continues.
//
//test:long
func TestUpgradeAndRollback(t *testing.T) {
	u := &upgrade{t: t, released: build(t, firstRelease), began: time.Now()}
	lab(t, "mend")
	stand(t)
	lab(t, "agent", "all", "stop")
	for _, h := range hosts {
		lab(t, "exec", string(h), "sh", "-c", "rm -rf /var/lib/ftagent/*")
	}
	t.Cleanup(func() { lab(t, "agent", "all", "restart") }) // in today's version
	t.Cleanup(func() { tell(t) })
	u.log("all are old")
	u.start(u.released, hosts...)
	lab(t, "guests", "swap")
	u.compliant(3)
	must(t, "rebalance", "--yes")
	must(t, "cordon", "host-d", "--reason", "from the first day")
	u.whole()

	u.log("a new leader among old hosts")
	u.replace("", "host-a")
	lead(u.t, "host-a")
	u.log("it is lost in the middle of a plan: an old one goes on")
	u.loseLeader()
	u.replace("", "host-c")
	lead(u.t, "host-e")
	u.log("an old leader is lost in the middle of a plan: a new one goes on")
	u.loseLeader()
	u.replace("", "host-b", "host-d", "host-f")
	u.log("all are new")
	u.drain()

	u.log("and back, host by host")
	u.replace(u.released, "host-f", "host-d", "host-b", "host-e")
	lead(u.t, "host-e")
	u.drain()
	u.replace(u.released, "host-c", "host-a")
	u.log("all are old")
	u.drain()
	if s := settled(t, "host-b"); s.Controls == nil || len(s.Controls.Cordons) != 1 || s.Controls.Cordons[0].Reason != "from the first day" {
		t.Errorf("the cordon of the first day is now %+v", s.Controls)
	}
	must(t, "uncordon", "host-d")
	t.Logf("\n%s", lab(t, "verify"))
}

type upgrade struct {
	t        *testing.T
	released string // the directory of its programs
	began    time.Time
}

func (u *upgrade) log(text string) {
	u.t.Helper()
	u.t.Logf("%4.0f s: %s", time.Since(u.began).Seconds(), text)
}

// start starts agents with the programs of a directory; empty: today's.
func (u *upgrade) start(programs string, hosts ...ft.HostID) {
	u.t.Helper()
	if programs == "" {
		programs = bin("")
	}
	for _, h := range hosts {
		cmd := exec.Command("./lab", "agent", string(h), "start")
		cmd.Env = append(cmd.Environ(), "FTLAB_BIN="+programs)
		if out, err := cmd.CombinedOutput(); err != nil {
			fatalf(u.t, "%s: %v: %s", h, err, out)
		}
	}
}

// replace installs another version on one host after the other.
func (u *upgrade) replace(programs string, hosts ...ft.HostID) {
	u.t.Helper()
	for _, h := range hosts {
		lab(u.t, "agent", string(h), "stop")
		u.start(programs, h)
		settled(u.t, h)
	}
}

// lead makes a host the leader.
func lead(t *testing.T, h ft.HostID) {
	t.Helper()
	eventually(t, time.Minute, string(h)+" leads", func() error {
		out, errs, _ := ftctl(t, "host-b", "leader", "transfer", string(h))
		if s, err := status(t, "host-b"); err != nil || !s.Settled || s.Leader == nil || *s.Leader != h {
			return errors.New(out + errs)
		}
		return nil
	})
}

// loseLeader kills the leader's agent while a secondary migrates: another leader ends the plan. The agent comes back in
// today's version.
func (u *upgrade) loseLeader() {
	u.t.Helper()
	leader, from := leaderOf(u.t, "host-b"), u.busiest()
	must(u.t, "drain", string(from), "--yes", "--wait=false")
	eventually(u.t, time.Minute, "a migration runs", migrates)
	lab(u.t, "agent", string(leader), "kill")
	eventually(u.t, 2*time.Minute, "the end of the plan under another leader", func() error {
		s, err := status(u.t, "host-b")
		if err == nil && (s.Leader == nil || *s.Leader == leader || s.Run == nil || s.Run.Outcome != ft.RunDone) {
			err = fmt.Errorf("%+v", s.Run)
		}
		return err
	})
	must(u.t, "drain", "--abort", string(from))
	u.start("", leader)
	u.whole()
}

// drain moves the secondaries off the host that has the most.
func (u *upgrade) drain() {
	u.t.Helper()
	from := string(u.busiest())
	must(u.t, "drain", from, "--yes")
	must(u.t, "drain", "--abort", from)
	u.whole()
}

// busiest returns the host with the most secondaries, except the leader.
func (u *upgrade) busiest() ft.HostID {
	u.t.Helper()
	s := settled(u.t, "host-b")
	n := map[ft.HostID]int{}
	for _, p := range s.Pairs {
		n[p.FirstSecondary().Host]++
	}
	n[*s.Leader] = 0
	return slices.MaxFunc(hosts, func(a, b ft.HostID) int { return n[a] - n[b] })
}

func (u *upgrade) compliant(want int) {
	u.t.Helper()
	eventually(u.t, time.Minute, "the pairs", func() error {
		s, err := status(u.t, "host-b")
		if err == nil && (s.Summary.Pairs != 6 || s.Summary.Compliant != want) {
			err = fmt.Errorf("%+v, want %d compliant", s.Summary, want)
		}
		return err
	})
}

// whole checks that every pair is compliant, that every guest runs on one host, and that no event is missing.
func (u *upgrade) whole() {
	u.t.Helper()
	settled(u.t, "host-b")
	u.compliant(6)
	at := places(u.t)
	for guest, hosts := range at {
		if len(hosts) != 1 {
			u.t.Errorf("%s runs on %v", guest, hosts)
		}
	}
	if len(at) != 12 {
		u.t.Errorf("%d guests run, want 12: %v", len(at), at)
	}
	seq := uint64(0)
	for line := range strings.Lines(must(u.t, "events", "-o", "json")) {
		var e ft.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			u.t.Fatalf("%s: %v", line, err)
		}
		if seq++; e.Seq != seq {
			u.t.Fatalf("event %d is followed by event %d", seq-1, e.Seq)
		}
	}
}

// build builds a released commit from the repository's history, and returns the directory of its programs.
func build(t testing.TB, commit string) string {
	t.Helper()
	source, out := t.TempDir(), bin(commit) // hosts with another system do not see the temporary directory
	t.Cleanup(func() { _ = os.RemoveAll(out) })
	for _, c := range []string{
		"git -C ../.. archive " + commit + " | tar -x -C " + source,
		"cd " + source + " && CGO_ENABLED=0 go build -trimpath -buildvcs=false -o " + out + "/ ./cmd/ftagent ./cmd/ftctl",
	} {
		if log, err := exec.CommandContext(t.Context(), "bash", "-o", "pipefail", "-c", c).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", c, err, log)
		}
	}
	return out
}
