//go:build lab

package mixed

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
)

// Cluster settings are refused until the upgrade from 0.6 is finished, and until then every host can be rolled back.
func TestSettingsAfterAnUpgrade(t *testing.T) {
	const release = "7afa955b"
	c := newCluster(t, map[string]string{older: programs(t, archive(t, release)), today: programs(t, "../..")}, copySpeed)
	c.start(older, "a", "b", "c", "d", "e", "f")
	c.awaitLedger(ft.LedgerOwnership)
	c.must(older, "rebalance", "--yes")
	c.start(today, "f")
	c.refusesSetting("too old for cluster settings")

	c.log("the upgrade, but for one voter")
	c.start(today, "b", "d", "a", "c")
	c.lead("a")
	c.refusesSetting("ftctl cluster finish-upgrade")
	c.refusesToFinish("older agent: host-e")
	if c.alarmsOfVersion() {
		t.Errorf("got the alarms %+v, although nothing needs newer voters", c.status().Alarms)
	}

	c.log("all are new")
	c.start(today, "e")
	c.until("the status asks to finish the upgrade", func() bool { return c.status().CanFinishUpgrade })
	c.refusesSetting("ftctl cluster finish-upgrade")
	c.must(today, "cordon", "host-d", "--reason", "before the rollback")

	c.log("the rollback")
	c.start(older, "f", "e", "d", "c", "b", "a")
	c.awaitLedger(ft.LedgerOwnership)
	if s := c.status(); s.Controls == nil || len(s.Controls.Cordons) != 1 {
		t.Errorf("the cordon from before the rollback is %+v", s.Controls)
	}
	c.must(older, "uncordon", "host-d")
	c.whole()

	c.log("the upgrade is finished, with host-b left behind")
	c.start(today, "f", "d", "a", "c", "e")
	c.must(today, "cluster", "finish-upgrade", "--yes")
	c.awaitLedger(ft.LedgerSettings)
	if got := c.must(today, "config", "set", "failover.mode", "off", "-o", "json"); !strings.Contains(got, "its own ftagent.toml: host-b") {
		t.Errorf("there is no warning about host-b: %s", got)
	}
	c.lead("e")
	if got := c.status().Failover.Mode; got != "off" {
		t.Errorf("failover.mode is %s, want off", got)
	}
	c.whole()
}

// refusesSetting requires that a cluster setting is refused, with a message that contains the given text.
func (c *cluster) refusesSetting(words string) {
	c.t.Helper()
	c.until("config set is refused with "+words, func() bool {
		_, err := c.ask(today, "config", "set", "failover.mode", "off")
		if err == nil {
			c.t.Fatalf("the setting was accepted with the agents %v", c.versions)
		}
		return strings.Contains(err.Error(), words)
	})
}
