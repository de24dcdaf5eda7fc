package agent_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/memnet"
)

// voting waits until exactly these machines vote.
func (c *cluster) voting(at, letters string) wire.Voters {
	c.t.Helper()
	var v wire.Voters
	c.within(2*time.Minute, letters+" vote", func() (err error) {
		if v, err = c.nodes[at].client.Voters(c.t.Context()); err != nil {
			return err
		}
		var hosts []string
		for _, one := range v.Voters {
			if one.Votes {
				hosts = append(hosts, strings.TrimPrefix(string(one.Host), "host-"))
			}
		}
		if got := strings.Join(hosts, ""); got != letters || !v.Settled {
			return fmt.Errorf("%s vote, settled %v: %s", got, v.Settled, v.Doing)
		}
		return nil
	})
	return v
}

func (c *cluster) change(at string, r wire.VotersChange) error {
	_, err := c.nodes[at].client.ChangeVoters(c.t.Context(), r)
	return err
}

func hosts(letters string) (all []ft.HostID) {
	for _, l := range letters {
		all = append(all, hostOf(string(l)))
	}
	return all
}

// The voters change while the cluster serves: one is replaced, then the leader, then a dead one, and the ledger keeps
// all its data. In the end none of the voters is in the configuration.
func TestVotersChange(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.voting("b", "ace")
		c.operate("b", wire.Operation{Do: ledger.EntryCordon, Target: "host-b", Reason: "keep this"})

		if err := c.change("b", wire.VotersChange{Remove: hosts("c"), Add: hosts("d")}); err != nil {
			t.Fatal(err)
		}
		c.voting("b", "ade")
		lead := c.leader("b") // it is removed itself
		to := "f"
		if err := c.change("b", wire.VotersChange{Remove: []ft.HostID{lead.name}, Add: hosts(to)}); err != nil {
			t.Fatal(err)
		}
		c.voting("b", without("adef", lead.letter))

		victim := c.other(c.leader("b"), c.nodes["b"], c.nodes["c"], lead) // a voter that dies
		c.kill(victim)
		c.settledWith("b", func(s overview.Status) bool { return stateIn(s, victim.name) == ft.StateDead })
		if err := c.change("b", wire.VotersChange{Remove: []ft.HostID{victim.name}, Add: hosts("b")}); err != nil {
			t.Fatal(err)
		}
		now := without(without("abdef", lead.letter), victim.letter)
		c.voting("b", now)

		// One of the new voters is lost, and all agents are restarted with the old list in their configurations.
		old := c.leader("b")
		c.isolate(victim, false)
		c.run(victim)
		c.settled("c", 6)
		c.voting("c", now)
		c.kill(old)
		c.settled("c", 5)
		c.isolate(old, false)
		c.run(old)
		for _, l := range everyone {
			c.stop(c.nodes[string(l)])
		}
		c.start(everyone)
		c.settled("c", 6)
		c.voting("c", now)
		s, err := c.nodes["c"].client.Status(t.Context())
		if err != nil || s.Controls == nil || len(s.Controls.Cordons) != 1 || s.Controls.Cordons[0].Reason != "keep this" {
			t.Errorf("%v: %+v, want the cordon of before", err, s.Controls)
		}
		for _, f := range c.findings("b") {
			if strings.Contains(f, "differ") {
				t.Errorf("it is found that %s: the lists in the files are old ones, and say nothing", f)
			}
		}
	})
}

func without(letters, one string) string { return strings.Replace(letters, one, "", 1) }

// A voter that was reinstalled has forgotten its votes. It begins no ledger and votes for nobody, and automatically
// gets a new raft server and the ledger.
func TestAVoterIsInstalledAnew(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.voting("b", "ace")
		victim := c.other(c.leader("b"), c.nodes["b"], c.nodes["d"], c.nodes["f"])
		c.kill(victim)
		if err := os.RemoveAll(filepath.Join(c.dir, victim.ip)); err != nil {
			t.Fatal(err)
		}
		c.isolate(victim, false)
		c.run(victim)
		c.within(time.Minute, "it has a new raft server", func() error {
			b, err := os.ReadFile(filepath.Join(c.dir, victim.ip, "raft", "seat"))
			if err == nil && !strings.HasPrefix(string(b), string(victim.name)+"/") {
				err = fmt.Errorf("its raft server is %q", b)
			}
			return err
		})
		c.voting("b", "ace")
		c.kill(c.leader("b")) // the ledger is complete on it: two of three are enough
		c.settled("b", 5)
	})
}

// A damaged log does not end the agent. Its host gets a new one.
func TestAVotersLogIsDamaged(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.voting("b", "ace")
		victim := c.other(c.leader("b"), c.nodes["b"], c.nodes["d"], c.nodes["f"])
		c.stop(victim)
		if err := os.Truncate(filepath.Join(c.dir, victim.ip, "raft", "raft.db"), 20_000); err != nil {
			t.Fatal(err)
		}
		c.run(victim)
		c.settled("b", 6)
		c.voting("b", "ace")
		if !strings.Contains(c.log.String(), "raft.db is truncated") {
			t.Error("the log does not say what was wrong")
		}
	})
}

// A voter whose log is damaged does not get a new one: it takes no orders, because the highest term that it has seen is
// damaged too. status and doctor name it, and the command with which another host votes instead.
func TestAVotersLogStaysDamaged(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.voting("b", "ace")
		victim := c.other(c.leader("b"), c.nodes["b"], c.nodes["d"], c.nodes["f"])
		c.stop(victim)
		c.damage(victim)
		if err := os.WriteFile(filepath.Join(c.dir, victim.ip, "fence.json"), []byte(`{"highest_term": 1000000000000000000}`), 0o600); err != nil {
			t.Fatal(err)
		}
		c.run(victim)
		hurt := func(s overview.Status) bool {
			return slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool {
				return a.Code == ft.AlarmVoters && a.Host == victim.name && strings.Contains(a.Text, "ftctl voters replace "+string(victim.name))
			})
		}
		c.settledWith("b", hurt)
		elapse(time.Minute, "the alarm must last")
		c.settledWith("b", hurt)
		c.finds("b", "warning alarm-voters "+string(victim.name))
		if err := c.change("b", wire.VotersChange{Remove: []ft.HostID{victim.name}, Add: hosts("d")}); err != nil {
			t.Fatal(err)
		}
		c.voting("b", sortedLetters(without("ace", victim.letter)+"d"))
		c.settledWith("b", func(s overview.Status) bool { return !hurt(s) })
	})
}

func TestVoterChangesThatAreRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.voting("b", "ace")
		wantFault(t, "add a voter", c.change("b", wire.VotersChange{Add: hosts("a")}), ft.FaultInput, "host-a is already a voter")
		wantFault(t, "add nobody", c.change("b", wire.VotersChange{Add: hosts("x")}), ft.FaultInput, `"host-x" is not a host`)
		wantFault(t, "remove no voter", c.change("b", wire.VotersChange{Remove: hosts("b")}), ft.FaultInput, "host-b is not a voter")
		wantFault(t, "remove all", c.change("b", wire.VotersChange{Remove: hosts("ace")}), ft.FaultRefused, "there would be no voter left")
		wantFault(t, "six voters", c.change("b", wire.VotersChange{Add: hosts("bdf")}), ft.FaultRefused, "6 hosts would vote")
		victim := c.other(c.leader("b"), c.nodes["b"], c.nodes["d"], c.nodes["f"])
		c.kill(victim)
		c.settledWith("b", func(s overview.Status) bool { return stateIn(s, victim.name) == ft.StateDead })
		rest := slices.DeleteFunc(hosts("ace"), func(h ft.HostID) bool { return h == victim.name || h == c.leader("b").name })
		wantFault(t, "remove one that is needed", c.change("b", wire.VotersChange{Remove: rest}), ft.FaultRefused, "not a majority")
		wantFault(t, "a new raft server for one that is needed", c.change("b", wire.VotersChange{Remove: rest, Add: rest}), ft.FaultRefused, "too few voters would be up")
	})
}

// Voters get new copies of the ledger one after the other: the leader does not rely on what a host reported before it gave
// up its own. Otherwise a majority could lose the ledger.
func TestOneVoterAfterTheOtherIsRenewed(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.voting("b", "ace")
		rest := slices.DeleteFunc(hosts("ace"), func(h ft.HostID) bool { return h == c.leader("b").name })
		for i, h := range rest {
			err := c.change("b", wire.VotersChange{Remove: []ft.HostID{h}, Add: []ft.HostID{h}})
			if i == 0 && err != nil {
				t.Fatal(err)
			}
			if i == 1 {
				wantFault(t, "the second one at once", err, ft.FaultRefused, "too few voters would be up")
			}
		}
		c.voting("b", "ace")
		if err := c.change("b", wire.VotersChange{Remove: rest[1:], Add: rest[1:]}); err != nil {
			t.Fatal(err)
		}
		c.voting("b", "ace")
		lead := []ft.HostID{c.leader("b").name} // it hands over first, and ftctl asks again
		wantFault(t, "the leader", c.change("b", wire.VotersChange{Remove: lead, Add: lead}), ft.FaultUnavailable, "has handed leadership over")
		c.catch(time.Minute, 10*time.Millisecond, "the next leader does it", func() bool { // the new leader has not heard all hosts yet
			err := c.change("b", wire.VotersChange{Remove: lead, Add: lead})
			if f := new(ft.Fault); err != nil && (!errors.As(err, &f) || f.Code != ft.FaultUnavailable || !f.NotApplied) {
				t.Errorf("ftctl would not ask again after %v", err)
			}
			return err == nil
		})
		c.voting("b", "ace")
	})
}

// A voter is lost, and the leader does not know it yet. Another one keeps its copy of the ledger: otherwise the cluster would have
// no majority for as long as the first one is away.
func TestNoVoterIsRenewedWhileAnotherOneIsLost(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.voting("b", "ace")
		rest := slices.DeleteFunc(hosts("ace"), func(h ft.HostID) bool { return h == c.leader("b").name })
		c.kill(c.nodes[strings.TrimPrefix(string(rest[0]), "host-")])
		if err := c.change("b", wire.VotersChange{Remove: rest[1:], Add: rest[1:]}); err == nil {
			t.Error("a voter stopped its raft server while another one was lost")
		}
		c.settled("b", 5)
	})
}

// Hosts that ran alone before they were configured into a cluster join it, whether they are to vote or not. If one of
// them has data in its ledger, the cluster continues with that ledger, and takes over who is to vote.
func TestHostsThatWereAlone(t *testing.T) {
	for _, used := range []bool{false, true} {
		t.Run(fmt.Sprintf("used %v", used), func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				for _, l := range "acf" {
					n := c.nodes[string(l)]
					c.isolate(n, true)
					c.voters = n.letter
					c.run(n)
					c.within(time.Minute, "it leads itself", func() error { _, err := n.client.Status(t.Context()); return err })
					if used && l == 'a' {
						c.operate("a", wire.Operation{Do: ledger.EntryCordon, Target: "host-a", Reason: "keep this"})
					}
					elapse(5*time.Second, "the host leads a ledger of its own")
					c.stop(n)
				}
				for _, l := range "acf" {
					c.isolate(c.nodes[string(l)], false)
				}
				c.voters = "ace"
				c.start(everyone)
				s := c.settled("f", 6)
				c.voting("f", "ace")
				if got := s.Controls != nil && len(s.Controls.Cordons) == 1; got != used {
					t.Errorf("the cordon of host-a is there: %v, want %v", got, used)
				}
				c.within(30*time.Second, "each host has heard of the one cluster", func() error {
					for _, f := range c.findings("f") {
						if strings.HasPrefix(f, "error") {
							return fmt.Errorf("it is found that %s", f)
						}
					}
					return nil
				})
			})
		})
	}
}

// Two hypervisors and a witness. A host without libvirt votes, takes no guests and delays nobody. With it, the loss of
// one hypervisor leaves a leader.
func TestTwoHypervisorsAndAWitness(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.voters = "ace"
		c.witness = "e"
		c.start("ace")
		s := c.settled("a", 3)
		if len(s.Alarms) > 0 {
			t.Errorf("alarms: %+v", s.Alarms)
		}
		c.finds("a")
		p, err := c.nodes["a"].client.Propose(t.Context(), wire.PlanRequest{})
		if err != nil || slices.ContainsFunc(p.Moves, func(m ft.Move) bool { return m.To == "host-e" }) {
			t.Errorf("%v: moves %v, want none to the witness", err, p.Moves)
		}
		c.kill(c.nodes["c"])
		c.settledWith("a", func(s overview.Status) bool { return s.Settled && stateIn(s, "host-c") == ft.StateDead })
	})
}

// A cluster begun by one host has three voters as soon as three hosts are there, in different racks. A voter that stays
// away is replaced.
func TestTheLeaderKeepsTheVoters(t *testing.T) {
	tier.Long(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		c.voters = "a"
		c.autoVoters = true
		c.start("a")
		c.settled("a", 1)
		c.start("bcde")
		c.settled("b", 5)
		c.voting("b", "ace")
		c.kill(c.nodes["c"])
		elapse(9*time.Minute, "a dead voter keeps its vote for ten minutes")
		if v, err := c.nodes["b"].client.Voters(t.Context()); err != nil || !v.Auto || !slices.ContainsFunc(v.Voters, func(v wire.Voter) bool { return v.Host == "host-c" && v.Votes }) {
			t.Errorf("%v: %+v, want host-c waited for", err, v)
		}
		elapse(2*time.Minute, "those ten minutes run out")
		c.voting("b", "ade")
		if err := c.change("b", wire.VotersChange{Add: hosts("b")}); err != nil {
			t.Fatal(err)
		}
		if v := c.voting("b", "abde"); v.Auto {
			t.Error("an operator has chosen, and the leader goes on to choose")
		}
	})
}

// The majority of the voters is lost for good. An operator makes a remaining one the only voter, and it keeps all that
// it knows. If the others come back after all, nobody follows them.
func TestRecover(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.voting("b", "ace")
		c.operate("b", wire.Operation{Do: ledger.EntryCordon, Target: "host-b", Reason: "keep this"})
		c.awaitClusterID(everyone)
		c.awaitNextReports()
		wantFault(t, "recover with a leader", c.nodes["a"].client.Recover(t.Context()), ft.FaultRefused, "is the leader: there is nothing to recover")
		c.kill(c.nodes["c"])
		c.awaitDead("a", "c")
		wantFault(t, "recover with a majority", c.nodes["a"].client.Recover(t.Context()), ft.FaultRefused, "is the leader: there is nothing to recover")
		wantFault(t, "recover on no voter", c.nodes["b"].client.Recover(t.Context()), ft.FaultRefused, "host-b is not a voter")
		c.kill(c.nodes["e"])
		c.awaitRecoverable("a", "ce")
		if _, err := c.nodes["b"].client.Status(t.Context()); err == nil {
			t.Fatal("there is a leader: the test shows nothing")
		}
		if r, err := c.nodes["a"].client.Recovery(t.Context()); err != nil || r.Refused != "" || !slices.Equal(r.Missing, hosts("ce")) {
			t.Fatalf("%v: %+v", err, r)
		}
		if err := c.nodes["a"].client.Recover(t.Context()); err != nil {
			t.Fatal(err)
		}
		s := c.settled("b", 4)
		if s.Controls == nil || len(s.Controls.Cordons) != 1 {
			t.Errorf("%+v: want the cordon of before", s.Controls)
		}
		if err := c.change("b", wire.VotersChange{Add: hosts("df")}); err != nil {
			t.Fatal(err)
		}
		c.voting("b", "adf")
		for _, l := range "ce" { // two of the three old ones
			c.isolate(c.nodes[string(l)], false)
			c.run(c.nodes[string(l)])
		}
		elapse(time.Minute, "the old ledger has the time to win hosts over")
		if now, err := c.nodes["b"].client.Status(t.Context()); err != nil || !strings.Contains("host-a host-d host-f", string(*now.Leader)) {
			t.Errorf("%v: host-b follows %v", err, now.Leader)
		}
	})
}

// Two of three voters live, but cannot elect a leader: the network lets only others reach both. Nothing is recovered.
func TestNoRecoveryWhileAMajorityIsAlive(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.voting("b", "ace")
		lead := c.leader("b")
		c.kill(lead)
		left := without("ace", lead.letter)
		one, other := c.nodes[left[:1]], c.nodes[left[1:]]
		cut := func(on bool) {
			c.net.SetLink(one.ip, other.ip, memnet.Link{Delay: time.Millisecond, Cut: on})
			c.net.SetLink(other.ip, one.ip, memnet.Link{Delay: time.Millisecond, Cut: on})
		}
		cut(true)
		elapse(time.Minute, "the voters try to elect a leader")
		if _, err := c.nodes["b"].client.Status(t.Context()); err == nil {
			t.Fatal("there is a leader: the test shows nothing")
		}
		for _, n := range []*node{one, other} {
			wantFault(t, "recover "+left, n.client.Recover(t.Context()), ft.FaultRefused, "which is a majority of the 3 voters")
		}
		cut(false)
		c.settled("b", 5)
	})
}

// A voter that was never heard can be replaced too.
func TestAVoterThatWasNeverThere(t *testing.T) {
	tier.Long(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		c.start("abcd")
		c.settled("b", 4)
		if err := c.change("b", wire.VotersChange{Remove: hosts("e"), Add: hosts("d")}); err != nil {
			t.Fatal(err)
		}
		c.voting("b", "acd")
	})
}

// A voter, and then the leader, is replaced while guests migrate. The plan is completed.
func TestVotersChangeUnderWay(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.voting("b", "ace")
		c.guard()
		p := c.begin("b")
		c.migrating()
		lead := c.leader("b")
		if err := c.change("b", wire.VotersChange{Remove: []ft.HostID{lead.name}, Add: hosts("d")}); err != nil {
			t.Fatal(err)
		}
		rv := c.ended("b", 3*time.Minute)
		if rv.Run.Outcome != ft.RunDone {
			t.Errorf("the plan ended as %v: %+v", rv.Run.Outcome, rv.Run.Moves)
		}
		c.once(p)
		c.voting("b", sortedLetters(without("ace", lead.letter)+"d"))
	})
}

func sortedLetters(s string) string {
	all := strings.Split(s, "")
	slices.Sort(all)
	return strings.Join(all, "")
}

// A host was alone for a long time, and has seen a higher term than the cluster that it joins. It takes the leader's
// orders.
func TestAHostWithAHigherTermJoins(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		e := c.nodes["e"]
		c.isolate(e, true)
		c.voters = "e"
		for range 12 { // each start is an election
			c.start("e")
			elapse(10*time.Second, "host-e leads for a term")
			c.stop(e)
		}
		if err := os.RemoveAll(filepath.Join(c.dir, e.ip, "raft")); err != nil { // ftctl join does this
			t.Fatal(err)
		}
		c.isolate(e, false)
		c.voters = "acd"
		c.start(everyone)
		c.settled("b", 6)
		elapse(time.Minute, "the high term of host-e has the time to spread")
		p := c.begin("b")
		if rv := c.ended("b", 3*time.Minute); rv.Run.Outcome != ft.RunDone {
			t.Errorf("the plan ended as %v: %+v", rv.Run.Outcome, rv.Run.Moves)
		}
		c.once(p)
	})
}

// After a crash, small files of a host may be empty. Its agent starts, and the host takes orders.
func TestEmptyFiles(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		for _, l := range "abcdef" {
			n := c.nodes[string(l)]
			c.stop(n)
			for _, name := range []string{"fence.json", "cluster", "peers", "contacts.json", "credentials.json"} {
				if err := os.WriteFile(filepath.Join(c.dir, n.ip, name), nil, 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}
		c.up()
		p := c.begin("b")
		if rv := c.ended("b", 3*time.Minute); rv.Run.Outcome != ft.RunDone {
			t.Errorf("the plan ended as %v: %+v", rv.Run.Outcome, rv.Run.Moves)
		}
		c.once(p)
	})
}
