//go:build lab

package mixed

import (
	"fmt"
	"strings"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
)

// ledgerVersion returns the version of a voter's ledger, or 0 if its agent does not answer.
func (c *cluster) ledgerVersion(h string) int {
	client, err := api.NewClient(api.Options{Socket: c.socket(h)})
	if err != nil {
		c.t.Fatal(err)
	}
	defer client.Close()
	is, _ := client.Version(c.t.Context()) // the caller asks again
	return is.Ledger.Has
}

func (c *cluster) awaitLedger(version int) {
	c.t.Helper()
	for _, h := range voters {
		c.until(fmt.Sprintf("the ledger of host-%s has version %d", h, version), func() bool { return c.ledgerVersion(h) == version })
	}
}

// refusesToFinish requires that the upgrade cannot be finished, for a reason that contains the given text.
func (c *cluster) refusesToFinish(words string) {
	c.t.Helper()
	c.until("finish-upgrade is refused with "+words, func() bool {
		_, err := c.ask(today, "cluster", "finish-upgrade", "--yes")
		if err == nil {
			c.t.Fatalf("the upgrade was finished with the agents %v", c.versions)
		}
		return strings.Contains(err.Error(), words)
	})
	if c.status().CanFinishUpgrade {
		c.t.Error("the status asks for a command that is refused")
	}
}

// finishUpgrade upgrades a cluster that nobody has used, and finishes that. Then a voter is rolled back all the same.
func (c *cluster) finishUpgrade() {
	c.start(older, "a", "b", "c", "d", "e", "f")
	c.until("the first entry", func() bool { return strings.Contains(c.must(today, "events"), "leads") })
	c.start(today, "f", "d")
	c.refusesToFinish("the leader")
	c.start(today, "a", "c")
	c.lead("a")
	c.refusesToFinish("older agent: host-e")

	c.log("all voters are new, and host-b is not")
	c.start(today, "e")
	c.until("the ledger keeps an older version", func() bool { return c.ledgerVersion("a") == ft.LedgerMirrors })
	c.until("the status asks for the command", func() bool { return c.status().CanFinishUpgrade })
	c.must(today, "cluster", "finish-upgrade", "--yes")
	c.awaitLedger(ft.LedgerNewest)
	c.must(older, "rebalance", "--yes")

	c.log("a voter goes back all the same")
	c.start(older, "e")
	c.lead("a")
	c.until("an alarm", c.alarmsOfVersion)
	c.drain(today)
	c.start(today, "e")
	c.awaitLedger(ft.LedgerNewest)
	c.lead("e")
	c.until("no alarm", func() bool { return !c.alarmsOfVersion() })
	c.whole()
}
