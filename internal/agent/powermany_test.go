package agent_test

import (
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

// wantSaid types a line, and matches what it says.
func (c *cluster) wantSaid(line string, code int, pattern string) {
	c.t.Helper()
	if got, said := c.types(line); got != code || !regexp.MustCompile("(?s)"+pattern).MatchString(said) {
		c.t.Fatalf("ftctl %s: exit %d, want %d and %q:\n%s", line, got, code, pattern, said)
	}
}

// withThreeMirrored has web on host-f, which starts after db, and db and mail on host-e.
func withThreeMirrored(t *testing.T, f func(*cluster)) {
	t.Helper()
	withWebAs(t, ft.MechanismMirror, "", func(_ *testing.T, c *cluster) {
		for _, name := range []string{"db", "mail"} {
			g := guest(name, ft.RolePrimary)
			g.Name, g.UUID, g.Pair = name, uuidOf(name), nil
			c.nodes["e"].Start(g)
			c.awaitReported(name)
			c.protect(name, ft.MechanismMirror, "host-d")
		}
		c.wantSaid("protect web --after db --yes", 0, "after db")
		f(c)
	})
}

func TestStartAllStartsWhatStopAllHasStopped(t *testing.T) {
	withThreeMirrored(t, func(c *cluster) {
		c.wantSaid("stop mail --yes", 0, "mail is off")
		c.wantSaid("stop --all --dry-run", 0, "web would be shut down.*db would be shut down")
		c.wantSaid("stop --all", exit.Usage, "nothing was done")
		c.wantSaid("start --all", 0, "nothing to do")
		c.wantSaid("stop --all --yes", 0, "not mirrored.*\nweb is off on host-f\ndb is off on host-e\n$")
		c.wantSaid("stop --all --yes", 0, "nothing to do")

		for _, letter := range strings.Split(everyone, "") {
			c.stop(c.nodes[letter])
			c.nodes[letter].Crash()
			c.nodes[letter].bootID = "second"
		}
		c.start("ac") // a script must not take guests that no host has reported yet for started
		c.until(2*time.Minute, "a leader", func() bool { _, err := c.nodes["a"].client.Status(c.t.Context()); return err == nil })
		c.start("b")
		c.until(time.Minute, "host-b finds it", func() bool { code, _ := c.types("status"); return code == 0 })
		c.wantSaid("start --all", exit.Failed, "not started: db, web")
		c.start("def")
		c.settled("a", 6)
		c.wantSaid("status db", 0, "ftctl start --all starts it")
		c.wantSaid("start --all", 0, "^db runs on host-e\nweb is waiting until db is up\nweb runs on host-f\n$")

		c.wantSaid("stop --all --yes", 0, "db is off")
		c.wantSaid("stop db --yes", 0, "already")
		c.wantSaid("start --all", 0, "^web runs on host-f\n$")
		c.wantSaid("start mail db -o json", 0, `"pair": "db".*"pair": "mail"`)
	})
}

func TestAStubbornGuestDoesNotHoldUpStopAll(t *testing.T) {
	withThreeMirrored(t, func(c *cluster) {
		c.nodes["f"].KVM().Stubborn = true
		c.wantSaid("stop --all --wait 10s --yes", exit.Failed, "web is still running.*db is off.*mail is off.*not shut down: web")
		c.wantSaid("stop web --force --yes", 0, "web is off")

		letLeaderLook()
		if err := c.nodes["e"].KVM().Start(c.t.Context(), uuidOf("mail")); err != nil { // a start by the operator clears what stop --all has recorded
			c.t.Fatal(err)
		}
		c.until(time.Minute, "mail is forgotten", func() bool { _, said := c.types("start --all --dry-run"); return !strings.Contains(said, "mail") })
		c.wantSaid("start --all", 0, "db runs.*web runs")
	})
}

func TestStartAllRemembersAGuestThatIsStillShuttingDown(t *testing.T) {
	withThreeMirrored(t, func(c *cluster) {
		c.nodes["f"].KVM().Stubborn = true
		c.wantSaid("stop --all --wait 10s --yes", exit.Failed, "not shut down: web")
		c.wantSaid("start --all --dry-run", 0, "web would be started")
		c.wantSaid("start --all", exit.Failed, "web has not finished the shutdown.*not started: web")

		var shutdown sync.WaitGroup
		shutdown.Go(func() { // the shutdown ends while the next command waits
			<-time.After(20 * time.Second)
			if err := c.nodes["f"].KVM().Quit(c.t.Context(), uuidOf("web")); err != nil {
				c.t.Error(err)
			}
		})
		c.wantSaid("start --all", 0, "^web is still shutting down.*\nweb runs on host-f\n$")
		shutdown.Wait()
		c.wantSaid("start --all", 0, "nothing to do")

		c.wantSaid("stop --all --wait 10s --yes", exit.Failed, "not shut down: web")
		c.wantSaid("start web", 0, "already")
		c.wantSaid("start --all", 0, "^db runs on host-e\nmail runs on host-e\n$")
	})
}

func TestStartAllKeepsTheOrderWhenAHostBootsLate(t *testing.T) {
	withThreeMirrored(t, func(c *cluster) {
		stopAllAndLoseHostOfDB := func(nextBoot string) {
			c.wantSaid("stop --all --yes", 0, "db is off")
			c.stop(c.nodes["e"])
			c.nodes["e"].Crash()
			c.nodes["e"].bootID = nextBoot
			c.awaitGone("a", "e")
			c.awaitLeader("a")
		}
		stopAllAndLoseHostOfDB("second")
		var command sync.WaitGroup
		var code int
		var said string
		command.Go(func() { code, said = c.types("start --all") })
		c.throughout(90*time.Second, func() { c.wantSaid("status web", 0, "ftctl start --all starts it") })
		c.start("e")
		command.Wait()
		if code != 0 || !regexp.MustCompile(`(?s)web is waiting until db is up.*db runs on host-e.*web runs on host-f\n$`).MatchString(said) {
			c.t.Fatalf("got exit %d, want that web starts after db:\n%s", code, said)
		}

		stopAllAndLoseHostOfDB("third")
		c.wantSaid("start --all", exit.Failed, "web no longer waits for db.*web runs on host-f.*not started: db, mail")
	})
}

func TestRebootAndHardwareFromAnotherHost(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.wantSaid("reboot web --dry-run", 0, "web would be rebooted on host-f")
		c.wantSaid("reboot web --yes", 0, "web was asked to reboot on host-f")
		c.wantSaid("status web --exit-code", 0, `processors +\d.*memory +\d.*disk +vda`)
		c.wantSaid("stop web --yes", 0, "web is off")
		c.wantSaid("reboot web --yes", exit.Refused, "web is off.*ftctl start web")
		c.sim.World().Lock()
		defer c.sim.World().Unlock()
		if got := c.nodes["f"].KVM().Domain(uuidOf("web")).Reboots; got != 1 {
			t.Errorf("got %d reboots, want 1", got)
		}
	})
}
