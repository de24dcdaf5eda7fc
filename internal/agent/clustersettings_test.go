package agent_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

// awaitActivityLog waits until replication.activity_log has a value on some hosts, according to each host itself.
func (c *cluster) awaitActivityLog(letters, want string) {
	c.t.Helper()
	for _, letter := range strings.Split(letters, "") {
		c.within(10*time.Second, "the setting on host-"+letter, func() error {
			got, err := c.nodes[letter].client.Checkup(c.t.Context(), nil)
			if err != nil || got.ActivityLog != want {
				return cmp.Or(err, fmt.Errorf("got %s, want %s", got.ActivityLog, want))
			}
			return nil
		})
	}
}

// policyAt returns the policy with which the leader plans.
func (c *cluster) policyAt(letter string) ft.Policy {
	c.t.Helper()
	s, err := c.nodes[letter].client.Snapshot(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	return s.Policy
}

func TestConfigCommands(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		before := c.state()
		c.onA("config set policy.attempts 5 --dry-run", 0, "would be 5 for the whole cluster, instead of 1 from ftagent.toml")
		c.onA("config set policy.separation rack,power --dry-run", 0, "missing a label of policy.separation: host-a")
		c.onA("config set policy.separation rack,power --dry-run", 0, "protected guests keep their replicas")
		c.onA("config set protect.replicas -1", exit.Usage, "-1 is not a flag")
		c.onA("config set protect.replicas 99999999999999999999", exit.Usage, "99999999999999999999 is out of range")
		c.onA("config set failover.mode bad", exit.Usage, `failover.mode: "bad" is not one of off, confirm, auto`)
		c.onA("config set policy.attempts 5 protect.replicas 9", exit.Usage, "out of range")
		c.onA("config set policy.weights.cpu 0 policy.weights.memory 0 policy.weights.disk 0 policy.weights.nic 0", exit.Usage, "all weights are 0")
		c.onA("config set failover.fence_after 20s", exit.Usage, "without a leader")
		c.onA("config set failover.mode", exit.Usage, "is missing")
		c.onA("config get failover.mod", exit.Usage, "did you mean failover.mode?")
		c.onA("config unset policy.attempts -o json", 0, `"changed": false`)
		if after := c.state(); after != before {
			t.Fatalf("the cluster has changed from\n%s\nto\n%s", before, after)
		}

		c.onA("config set policy.attempts 5 policy.separation host protect.kind mirror protect.replicas 2 --reason trial", 0, "policy.attempts is 5")
		s := c.settled("b", 6)
		if s.Level != ft.LevelHost || s.DefaultKind != ft.MechanismMirror || s.DefaultReplicas != 2 {
			t.Errorf("got the level %v, the kind %v and %d replicas", s.Level, s.DefaultKind, s.DefaultReplicas)
		}
		c.onA("config set policy.attempts 5", 0, "(already)")
		if got := c.onA("config get policy.attempts", 0, ""); got != "5\n" {
			t.Errorf("got %q, want only the value", got)
		}
		list := strings.Join(strings.Fields(c.onA("config list", 0, "")), " ")
		for _, want := range []string{"policy.attempts 5 cluster", "policy.replan 0 file", "policy.mode manual default"} {
			if !strings.Contains(list, want) {
				t.Errorf("the list has no %q", want)
			}
		}
		c.onA("events", 0, `the cluster setting policy.separation is set to "host"`)
		c.onA("audit", 0, "protect.replicas=2 (trial)")
		c.onA("config set replication.activity_log never", 0, "")
		c.awaitActivityLog(everyone, "never")
		_, doctor := c.types("doctor")
		if !strings.Contains(strings.Join(strings.Fields(doctor), " "), "policy.attempts is 5 for the whole cluster, which overrides 1 in ftagent.toml on host-a") {
			t.Errorf("the doctor does not name the overridden value:\n%s", doctor)
		}

		c.onA("config unset policy.attempts replication.activity_log", 0, "policy.attempts is 1 from ftagent.toml, instead of 5")
		c.onA("audit", 0, "config unset policy.attempts")
		c.awaitActivityLog(everyone, "auto")
	})
}

func TestTheLeaderActsOnASettingWithoutARestart(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "[failover]\nmode = \"off\"\n", func(t *testing.T, c *cluster) {
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		c.onA("config set failover.mode auto", 0, "")
		c.kill(c.nodes["f"])
		c.nodes["f"].Crash()
		c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
	})
}

func TestSettingsSurviveTheLossOfVoters(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		c.stop(c.nodes["d"])
		c.onA("config set replication.activity_log never policy.limits.cluster 7", 0, "")
		c.awaitActivityLog("abcef", "never")

		t.Log("the leader is lost, and a host that has missed the change starts")
		first := c.leader("b")
		c.kill(first)
		c.start("d")
		c.settled("b", 5)
		c.awaitActivityLog("d", "never")
		if got := c.policyAt("b").Limits.Cluster; got != 7 {
			t.Errorf("the next leader has the limit %d, want 7", got)
		}

		t.Log("a host restarts without a leader")
		second := c.leader("b")
		c.kill(second)
		c.stop(c.nodes["b"])
		c.start("b")
		c.awaitActivityLog("b", "never")

		t.Log("the last voter is recovered")
		elapse(20*time.Second, "gossip gives the hosts up")
		last := c.other(first, second, c.nodes["b"], c.nodes["d"], c.nodes["f"])
		if err := last.client.Recover(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.settled(last.letter, 4)
		c.expectsOf(t.Context(), last.client, "config get policy.limits.cluster -o json", 0, `"source": "cluster"`)
	})
}

func TestSettingsSurviveTheLossOfTheClusterState(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		c.onA("config set replication.activity_log never", 0, "")
		c.awaitActivityLog(everyone, "never")
		for _, n := range c.nodes {
			c.stop(n)
			if err := os.RemoveAll(filepath.Join(c.dir, n.ip, "raft")); err != nil {
				t.Fatal(err)
			}
		}
		c.start(everyone)
		c.settled("a", 6)
		c.awaitLedgerVersion("ace", ft.LedgerMinimum)
		c.onA("config get replication.activity_log", 0, "never")
		c.onA("config unset replication.activity_log", 0, "instead of never for the whole cluster")
		c.awaitActivityLog(everyone, "auto")
	})
}
