//go:build lab

package mixed

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/sim/virtsim"
)

// A cluster of the previous release plans and migrates, and is upgraded host by host. It loses a new leader to an old one and an
// old leader to a new one, and is rolled back. Then it is upgraded again, and the upgrade is finished. Throughout, each guest runs
// exactly once, and the ledger continues.
func TestMixedVersions(t *testing.T) {
	c := newCluster(t).withPairs()
	c.start(older, "a", "b", "c", "d", "e", "f")
	c.must(older, "rebalance", "--yes")
	c.whole()
	c.must(older, "cordon", "host-d", "--reason", "from the first day")
	released := c.answers(older)

	c.log("a new leader among old hosts")
	c.start(today, "b", "a")
	c.lead("a")
	if alarms := c.status().Alarms; slices.ContainsFunc(alarms, func(a ft.Alarm) bool { return a.Code == ft.AlarmVersion }) {
		t.Errorf("got the alarms %+v, although nothing needs newer voters", alarms)
	}
	c.must(older, "config", "set", "failover.mode", "off")
	c.reach()
	c.drain(older)
	c.log("it is lost in the middle of a plan: an old one goes on")
	c.lose("a")

	c.log("an old leader is lost: a new one goes on")
	c.start(today, "e")
	c.lead("c")
	c.lose("c")
	c.start(today, "d", "f")

	c.log("all are new")
	c.must(today, "rebalance", "--yes", "--even")
	required := requiredKeys(t)
	for _, version := range []string{today, older} {
		for command, answer := range c.answers(version) {
			if lost := lacks(required, "", released[command], answer); len(lost) > 0 {
				t.Errorf("ftctl %s of %s does not print %v any more", command, version, lost)
			}
		}
	}
	c.pairs()

	c.log("and back, host by host")
	c.start(older, "f", "e", "d")
	c.log("an old leader")
	c.lead("e")
	c.drain(today)
	c.log("a new leader")
	c.lead("c")
	c.drain(older)
	c.log("all are old")
	c.start(older, "c", "b", "a")
	c.drain(older)

	c.log("the upgrade is finished")
	c.start(today, "d", "f", "a", "c", "e")
	c.refuses("has not been upgraded: host-b", "cluster", "finish-upgrade", "--yes")
	if c.status().CanFinishUpgrade {
		t.Error("the status advises to finish the upgrade, although host-b is not upgraded")
	}
	c.start(today, "b")
	c.awaitLedger(ft.LedgerMinimum)
	for _, advisor := range []string{"status", "doctor"} {
		c.until(advisor+" advises to finish the upgrade", func() bool {
			out, _ := c.ask(today, advisor) // The exit code is about other findings.
			return strings.Contains(out, "finish-upgrade")
		})
	}
	c.pauses("does not end automatically")
	c.must(today, "cluster", "finish-upgrade", "--yes")
	c.awaitLedger(ft.LedgerNewest)
	c.pauses("ends after two hours")
	c.drain(today)
	if out := c.must(today, "operations"); !strings.Contains(out, "drain") {
		t.Errorf("the operations after the upgrade are:\n%s", out)
	}
	c.drain(older)
	s := c.status()
	if s.Controls == nil || len(s.Controls.Cordons) != 1 || s.Controls.Cordons[0].Reason != "from the first day" {
		t.Errorf("the cordon of the first day is now %+v", s.Controls)
	}
	if s.Failover.Mode != "off" {
		t.Errorf("failover.mode is %s, want off", s.Failover.Mode)
	}
}

// A new cluster does not get the newest ledger if a voter could not read it. Once it has that ledger, such a host gets no vote.
func TestANewClusterWithAnOlderVoter(t *testing.T) {
	c := newCluster(t)
	c.launch(older, "e")
	c.start(today, "a")
	c.start(today, "c")
	c.lead("a")
	c.awaitLedger(ft.LedgerMinimum)
	c.refuses("has not been upgraded: host-e", "cluster", "finish-upgrade", "--yes")
	c.start(today, "e")
	c.must(today, "cluster", "finish-upgrade", "--yes")
	c.awaitLedger(ft.LedgerNewest)

	c.start(older, "b")
	c.refuses("must be upgraded", "voters", "replace", "host-e", "host-b", "--yes")
}

// pauses checks what ftctl of both versions says about the end of a pause, and resumes the cluster.
func (c *cluster) pauses(message string) {
	c.t.Helper()
	for _, version := range []string{older, today} {
		if out := c.must(version, "pause"); !strings.Contains(out, message) {
			c.t.Errorf("ftctl pause of %s says %q, want %q", version, out, message)
		}
		c.must(version, "resume")
	}
}

// refuses waits until today's ftctl refuses a command with a message. Other errors occur while leaders change.
func (c *cluster) refuses(message string, args ...string) {
	c.t.Helper()
	c.until(fmt.Sprintf("%s is refused with %q", args, message), func() bool {
		out, err := c.ask(today, args...)
		if err == nil {
			c.t.Fatalf("%s was not refused: %s", args, out)
		}
		exit, _ := errors.AsType[*exec.ExitError](err)
		return exit != nil && exit.ExitCode() == exitRefused && strings.Contains(err.Error(), message)
	})
}

// reach asks every host whether it would take each secondary. No host may refuse because of something it does not know.
func (c *cluster) reach() {
	c.t.Helper()
	for _, p := range c.status().Pairs {
		for _, h := range strings.Split(hosts, "") {
			if ft.HostID("host-"+h) == p.FirstSecondary().Host {
				continue
			}
			out, err := "", error(nil)
			c.until("preflight", func() bool { // fails while leaders change
				out, err = c.ask(today, "preflight", p.Name, "host-"+h, "-o", "json")
				return out != ""
			})
			if strings.Contains(out, "unknown") || strings.Contains(out, "unreachable") {
				c.t.Errorf("%s from %s (%s) to host-%s (%s): %v\n%s", p.Name, p.FirstSecondary().Host, c.versions[strings.TrimPrefix(string(p.FirstSecondary().Host), "host-")], h, c.versions[h], err, out)
			}
		}
	}
}

// drain drains the host with the most secondaries with ftctl of the given version, and opens the host again.
func (c *cluster) drain(version string) {
	c.t.Helper()
	h := c.busiest()
	c.must(version, "drain", h, "--yes")
	c.must(version, "drain", "--abort", h)
	c.whole()
}

// questions are the commands whose answers are compared. The first needs a running migration.
var questions = []string{
	"migrations", "status", "hosts", "pairs", "matrix", "events", "history", "leader", "version", "plan list", "plan show", "explain vm-1",
	"drill rack=fd2", "drill --all", "place --cpu 2 --memory 4GiB", "preflight vm-2 host-e", "cordon host-f",
}

// answers returns the JSON that ftctl of the given version prints for each of the questions while a plan runs.
func (c *cluster) answers(version string) map[string]any {
	c.t.Helper()
	n, h := c.migrations(), c.busiest()
	c.must(version, "drain", h, "--yes", "--wait=false")
	c.until("a migration begins", func() bool { return c.migrations() > n })
	all := map[string]any{}
	for _, question := range questions {
		var out string
		c.until("an answer to "+question, func() bool {
			out, _ = c.ask(version, append(strings.Fields(question), "-o", "json")...) // Some answers come with an exit code.
			// At the end of a migration, no host reports the secondary for an instant.
			return out != "" && (question != "explain vm-1" || !strings.Contains(out, `"secondary": null`))
		})
		var answer any
		if err := json.NewDecoder(strings.NewReader(out)).Decode(&answer); err != nil {
			c.t.Fatalf("ftctl %s of %s: %v", question, version, err)
		}
		all[question] = answer
	}
	c.until("the plan ends", func() bool { s := c.status(); return s.Run != nil && s.Run.Outcome == ft.RunDone })
	c.must(version, "uncordon", "host-f")
	c.must(version, "drain", "--abort", h)
	c.whole()
	return all
}

// pairs makes a pair of two guests and ends it, with the released ftctl and today's agents.
func (c *cluster) pairs() {
	c.t.Helper()
	has := func() bool {
		return slices.ContainsFunc(c.status().Pairs, func(p overview.PairStatus) bool {
			return p.Name == "extra" && len(p.Secondaries) > 0 && p.FirstSecondary().Host == "host-c"
		})
	}
	c.must(older, "pair", "set", "extra", "--primary", "host-a/other-a", "--secondary", "host-c/other-c", "--pinned", "--bandwidth", "200MiB/s")
	c.until("extra is a pair", has)
	c.must(older, "pair", "unset", "extra")
	c.until("extra is no pair", func() bool { return !has() })
	c.whole()
}

// requiredKeys returns the keys that no object leaves out when they have no value, according to the schema of the JSON formats.
func requiredKeys(t *testing.T) map[string]bool {
	t.Helper()
	var schema struct {
		Types map[string]struct {
			Properties map[string]any
			Required   []string
		} `json:"$defs"`
	}
	text, err := os.ReadFile(filepath.Join(archive(t, previousRelease), "docs/formats.schema.json"))
	if err := errors.Join(err, json.Unmarshal(text, &schema)); err != nil {
		t.Fatal(err)
	}
	required := map[string]bool{}
	for _, object := range schema.Types {
		for key := range object.Properties {
			elsewhere, seen := required[key]
			required[key] = slices.Contains(object.Required, key) && (elsewhere || !seen)
		}
	}
	return required
}

// lacks lists the required keys that an answer had and no longer has, and the values whose type has changed.
// Of a list, it compares the first elements.
func lacks(required map[string]bool, at string, was, is any) (lost []string) {
	switch was := was.(type) {
	case map[string]any:
		now, ok := is.(map[string]any)
		if !ok {
			return []string{at}
		}
		for key, value := range was {
			if got, ok := now[key]; ok {
				lost = append(lost, lacks(required, at+"."+key, value, got)...)
			} else if required[key] {
				lost = append(lost, at+"."+key)
			}
		}
	case []any:
		now, ok := is.([]any)
		if !ok && is != nil {
			return []string{at}
		}
		if len(was) > 0 && len(now) > 0 {
			return lacks(required, at+"[]", was[0], now[0])
		}
	case nil:
	default:
		if is != nil && reflect.TypeOf(was) != reflect.TypeOf(is) {
			return []string{at}
		}
	}
	return lost
}

// lose starts a plan and kills the leader during a migration: another leader completes the plan. The killed agent comes
// back in today's version.
func (c *cluster) lose(leader string) {
	c.t.Helper()
	n, h := c.migrations(), c.busiest()
	c.must(older, "drain", h, "--yes", "--wait=false")
	c.until("a migration begins", func() bool { return c.migrations() > n })
	for _, p := range c.status().Pairs { // a move does not begin without an answer from its primary's host
		if p.Primary.Host == ft.HostID("host-"+leader) && len(p.Secondaries) > 0 && p.FirstSecondary().Host == ft.HostID(h) {
			c.until(p.Name+" migrates", func() bool {
				_, running, err := c.machines[strings.TrimPrefix(h, "host-")].Job(c.t.Context(), guest(p.Name+"s", nil, ft.Resources{}).UUID)
				return running || errors.Is(err, virtsim.ErrNoGuest)
			})
		}
	}
	c.stop(leader, syscall.SIGKILL)
	c.until("the plan ends under another leader", func() bool {
		s := c.status()
		return s.Leader != nil && *s.Leader != ft.HostID("host-"+leader) && s.Run != nil && s.Run.Outcome == ft.RunDone
	})
	c.must(older, "drain", "--abort", h)
	c.start(today, leader)
	c.whole()
}

// busiest returns the host with the most secondaries, except the leader.
func (c *cluster) busiest() string {
	c.t.Helper()
	var s overview.Status
	c.until("a settled leader", func() bool { s = c.status(); return s.Settled }) // on a busy machine, leaders come and go
	n, most := map[ft.HostID]int{}, ft.HostID("")
	for _, p := range s.Pairs {
		if h := p.FirstSecondary().Host; h != *s.Leader {
			if n[h]++; n[h] > n[most] {
				most = h
			}
		}
	}
	return string(most)
}

// whole checks that every guest runs exactly once, that every pair is compliant, and that no event is missing.
func (c *cluster) whole() {
	c.t.Helper()
	for n := range placement {
		for _, instance := range "ps" {
			g := guest(fmt.Sprintf("vm-%d%c", n+1, instance), nil, ft.Resources{})
			if at := c.sim.Where(g.UUID); len(at) != 1 {
				c.t.Errorf("%s runs on %v", g.Name, at)
			}
		}
	}
	c.until("six pairs are compliant", func() bool { s := c.status(); return s.Summary.Pairs == 6 && s.Summary.Compliant == 6 })
	var seqs []uint64
	for line := range strings.Lines(c.must(today, "events", "-o", "json")) {
		var e ft.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			c.t.Fatalf("%s: %v", line, err)
		}
		seqs = append(seqs, e.Seq)
	}
	for i, n := range seqs {
		if n != uint64(i+1) {
			c.t.Fatalf("of the events there are %v", seqs)
		}
	}
}
