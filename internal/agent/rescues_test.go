package agent_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// withPager is withRequired with a receiver. told returns its messages about failovers and restarts.
func withPager(t *testing.T, f func(t *testing.T, c *cluster, told func() []string)) {
	t.Helper()
	folder := t.TempDir()
	pager, out := filepath.Join(folder, "pager"), filepath.Join(folder, "out")
	if err := os.WriteFile(pager, []byte("#!/bin/sh\ncat >> "+out+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	told := func() (all []string) {
		b, _ := os.ReadFile(out) // there is none before the first message
		for line := range strings.Lines(string(b)) {
			if strings.Contains(line, `"kind":"failover"`) {
				all = append(all, line)
			}
		}
		return all
	}
	settings := fmt.Sprintf("[failover]\nmode = \"auto\"\n[[notify]]\nname = \"pager\"\nprogram = %q\n", pager)
	withWebAs(t, ft.MechanismMirror, settings, func(t *testing.T, c *cluster) { f(t, c, told) })
}

func (c *cluster) wantOnce(in, text string) {
	c.t.Helper()
	if n := strings.Count(in, text); n != 1 {
		c.t.Errorf("got %q %d times, want it once in:\n%s", text, n, in)
	}
}

func TestTheFailoversOfALostLeaderAreNotifiedOnce(t *testing.T) {
	withPager(t, func(t *testing.T, c *cluster, told func() []string) {
		desk, lost := c.nodes["b"], c.nodes["e"]
		for _, name := range []string{"db", "mail"} {
			g := guest(name, ft.RolePrimary)
			g.Name, g.UUID, g.Pair = name, uuidOf(name), nil
			lost.Start(g)
			c.awaitReported(name)
			c.protect(name, ft.MechanismMirror, "host-d")
		}
		c.ftctl(desk, "leader", "transfer", "host-e")
		letLeaderLook()
		c.kill(lost)
		lost.Crash()
		c.until(15*time.Second, "the pager is told", func() bool { return len(told()) > 0 })
		letLeaderLook()
		c.wantOnce(strings.Join(told(), ""), `"title":"2 failovers from host-e: db to host-d`)
		first := c.leader("b")
		if got := c.scrape(first).sum("ftagent_failovers_total", ""); got != 2 {
			t.Errorf("got %v failovers, want 2", got)
		}
		c.ftctl(desk, "leader", "transfer", map[string]string{"a": "host-c", "c": "host-a"}[first.letter])
		c.settledWith("b", func(s overview.Status) bool { return *s.Leader != first.name })
		c.throughout(30*time.Second, func() {
			if got := told(); len(got) != 1 || c.leader("b") == first {
				t.Errorf("got %q, want one message, and another leader than %s", got, first.name)
			}
		})
	})
}

func TestARestartALostReplicaAndAStopAreEvents(t *testing.T) {
	withPager(t, func(t *testing.T, c *cluster, told func() []string) {
		const restart = "web crashed on host-f, and is being restarted there"
		desk := c.nodes["a"]
		c.nodes["f"].Kill(uuidOf("web"))
		c.until(8*time.Second, "the pager is told", func() bool { return len(told()) > 0 })
		letLeaderLook()
		c.wantOnce(strings.Join(told(), ""), `"title":"`+restart)
		if got := c.scrape(c.leader("a"))["ftagent_guest_restarts_total"]; got != 1 {
			t.Errorf("got %v restarts, want 1", got)
		}
		c.again("a", "f")

		c.kill(c.nodes["b"])
		c.nodes["b"].Crash()
		c.awaitSaid(time.Minute, "events", "host-b is lost")
		c.ftctl(desk, "leader", "transfer")
		letLeaderLook()
		c.isolate(c.nodes["b"], false)
		c.start("b")
		c.awaitSaid(time.Minute, "events", "host-b is online again")
		c.again("a", "f")
		letLeaderLook()
		c.ftctl(desk, "stop", "web", "--force", "--dry-run")
		c.ftctl(desk, "stop", "web", "--force", "--yes")
		events := c.ftctl(desk, "events")
		for _, want := range []string{restart, "host-b is lost, and ran vm-2 and had a replica of vm-1, web", "host-b is online again", "web is switched off on host-f ("} {
			c.wantOnce(events, want)
		}
	})
}
