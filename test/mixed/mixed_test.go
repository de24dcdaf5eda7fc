//go:build lab

package mixed

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/sim/virtsim"
)

// A cluster of each released version plans and migrates, and is upgraded host by host. It loses a new leader to an old
// one and an old leader to a new one, and is rolled back. Throughout, each guest runs exactly once, and the ledger
// continues. A second cluster of each version with an older ledger has its upgrade finished.
func TestMixedVersions(t *testing.T) {
	now := programs(t, "../..")
	for _, release := range releases {
		then := programs(t, archive(t, release)) // before any cluster runs: the compiler would starve its timers
		t.Run(release, func(t *testing.T) {
			t.Parallel() // they mostly wait
			newCluster(t, map[string]string{older: then, today: now}, copySpeed).upgradeAndRollBack(release)
		})
		if hasOwnership(release) {
			continue // see TestSettingsAfterAnUpgrade
		}
		t.Run(release+" is finished", func(t *testing.T) {
			t.Parallel()
			newCluster(t, map[string]string{older: then, today: now}, copySpeed).finishUpgrade()
		})
	}
}

func (c *cluster) upgradeAndRollBack(release string) {
	c.start(older, "a", "b", "c", "d", "e", "f")
	c.must(older, "rebalance", "--yes")
	c.whole()
	c.must(older, "cordon", "host-d", "--reason", "from the first day")

	c.log("a new leader among old hosts")
	c.start(today, "b", "a")
	c.lead("a")
	if !hasSets(release) {
		c.refusesTwo("c")
	}
	if release != releases[0] && c.alarmsOfVersion() {
		c.t.Errorf("got the alarms %+v, although no guest needs newer voters", c.status().Alarms)
	}
	c.reach()
	c.drain(older)
	c.log("it is lost in the middle of a plan: an old one goes on")
	c.lose("a")

	c.log("an old leader is lost: a new one goes on")
	c.start(today, "e")
	c.lead("c")
	if !hasSets(release) {
		c.refusesTwo("c")
	}
	c.lose("c")
	c.start(today, "d", "f")

	c.log("all are new")
	c.must(today, "rebalance", "--yes", "--even")
	if hasOwnership(release) {
		c.awaitLedger(ft.LedgerOwnership)
	}
	c.answers()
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
	if !hasSets(release) {
		c.rollBackFromSets()
	}

	s := c.status()
	if s.Controls == nil || len(s.Controls.Cordons) != 1 || s.Controls.Cordons[0].Reason != "from the first day" {
		c.t.Errorf("the cordon of the first day is now %+v", s.Controls)
	}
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

// answers runs ftctl of both versions while a plan runs, and checks that it still prints every key that the released one
// printed with released agents, in the same form. So today's API has all that the released ftctl reads.
func (c *cluster) answers() {
	c.t.Helper()
	n, h := c.migrations(), c.busiest()
	c.must(today, "drain", h, "--yes", "--wait=false")
	c.until("a migration begins", func() bool { return c.migrations() > n })
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(answers))) { // migrations early, before they end
		then, err := os.ReadFile("testdata/released/answers/" + name + ".json")
		if err != nil {
			c.t.Fatal(err)
		}
		for _, version := range []string{today, older} {
			var out string
			c.until("an answer that has each secondary", func() bool { // at the end of a migration, no host reports it for an instant
				out, err = c.ask(version, append(strings.Fields(answers[name]), "-o", "json")...)
				return name != "explain" || !strings.Contains(out, `"secondary": null`)
			})
			var was, is any
			if err := errors.Join(json.NewDecoder(bytes.NewReader(then)).Decode(&was), json.NewDecoder(strings.NewReader(out)).Decode(&is)); err != nil {
				c.t.Errorf("%s, by ftctl of %s: %v", name, version, err)
			}
			if lost := lacks(name, was, is); len(lost) > 0 {
				c.t.Errorf("ftctl %s of %s lacks %v, %v:\n%s", answers[name], version, lost, err, out)
			}
		}
	}
	c.until("the plan ends", func() bool { s := c.status(); return s.Run != nil && s.Run.Outcome == ft.RunDone })
	c.must(today, "uncordon", "host-f")
	c.must(today, "drain", "--abort", h)
	c.whole()
}

// pairs makes a pair of two guests and ends it, with the released ftctl and today's agents.
func (c *cluster) pairs() {
	c.t.Helper()
	has := func() bool {
		return slices.ContainsFunc(c.status().Pairs, func(p ft.PairStatus) bool {
			return p.Name == "extra" && len(p.Secondaries) > 0 && p.FirstSecondary().Host == "host-c"
		})
	}
	c.must(older, "pair", "set", "extra", "--primary", "host-a/other-a", "--secondary", "host-c/other-c", "--pinned", "--bandwidth", "200MiB/s")
	c.until("extra is a pair", has)
	c.must(older, "pair", "unset", "extra")
	c.until("extra is no pair", func() bool { return !has() })
	c.whole()
}

// optional are keys that are left out when they have no value: see docs/formats.md.
var optional = []string{"switches", "held", "unsettled", "reason", "detail", "code", "follows", "with", "until", "by", "why"}

// lacks lists what an answer had and no longer has. Of a list, it compares the first elements.
func lacks(at string, was, is any) (lost []string) {
	switch was := was.(type) {
	case map[string]any:
		now, ok := is.(map[string]any)
		if !ok {
			return []string{at}
		}
		for key, value := range was {
			if got, ok := now[key]; ok {
				lost = append(lost, lacks(at+"."+key, value, got)...)
			} else if !slices.Contains(optional, key) {
				lost = append(lost, at+"."+key)
			}
		}
	case []any:
		now, ok := is.([]any)
		if !ok && is != nil {
			return []string{at}
		}
		if len(was) > 0 && len(now) > 0 {
			return lacks(at+"[]", was[0], now[0])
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
	var s ft.Status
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
