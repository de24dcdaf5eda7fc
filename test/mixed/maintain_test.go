//go:build lab

package mixed

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// upgradeProgram asks the test to upgrade a host, and waits until the test has removed the request.
const upgradeProgram = `: >"upgrade-$1"
while [ -e "upgrade-$1" ]; do sleep 0.1; done
`

// roundMax bounds a round of maintenance on all hosts.
const roundMax = 10 * time.Minute

// A round of maintenance whose program installs today's version reaches its end, although the agents and the leader change
// their version beneath it.
func TestARoundOfMaintenanceUpgradesTheCluster(t *testing.T) {
	for _, version := range []string{older, today} {
		t.Run(version, func(t *testing.T) {
			c := newCluster(t).withPairs()
			c.start(older, strings.Split(hosts, "")...)
			c.must(older, "rebalance", "--yes")
			c.whole()
			c.maintain(version)
			for h, got := range c.versions {
				if got != today {
					t.Errorf("host-%s was not upgraded", h)
				}
			}
			c.whole()
			c.awaitLedger(ft.LedgerMinimum)
			c.until("the upgrade can be finished", func() bool { return c.status().CanFinishUpgrade })
			if controls := c.status().Controls; controls != nil && (!controls.Maintenance.Over() || len(controls.Cordons)+len(controls.Drains) > 0) {
				t.Errorf("the round has left %+v", controls)
			}
		})
	}
}

// maintain runs a round on all hosts with ftctl of a version, and upgrades each host when the round asks for it.
func (c *cluster) maintain(version string) {
	c.t.Helper()
	c.write("upgrade.sh", upgradeProgram)
	var out string
	ended := make(chan error, 1)
	go func() {
		var err error
		out, err = command(c.t, c.dir, program(c.t, version, "ftctl"), "--socket", c.socket("b"), "maintain", "--all", "--each", "sh upgrade.sh", "--yes")
		ended <- err
	}()
	again, limit := time.NewTicker(100*time.Millisecond), time.After(roundMax)
	defer again.Stop()
	for {
		select {
		case err := <-ended:
			c.log(out)
			if err != nil {
				c.t.Fatalf("%v\n%s", err, c.ends())
			}
			return
		case <-limit:
			c.t.Fatalf("the round has not ended: %s\n%s", c.must(today, "maintain", "status"), c.ends())
		case <-again.C:
		}
		for _, h := range strings.Split(hosts, "") {
			request := filepath.Join(c.dir, "upgrade-host-"+h)
			if _, err := os.Stat(request); err != nil {
				continue
			}
			c.log("host-" + h + " is upgraded")
			c.stop(h, syscall.SIGTERM)
			c.launch(today, h)
			if err := os.Remove(request); err != nil {
				c.t.Fatal(err)
			}
		}
	}
}
