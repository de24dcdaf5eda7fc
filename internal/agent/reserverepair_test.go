package agent_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// Three hosts are 60 % full. The two largest replicas of one host would leave too little on another for any further replica, so
// a rebalance that takes the best move each time gets stuck.
func TestAllGuestsAreProtectedAgainAfterMaintenance(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		const hosts = "ace"
		c.memory = "3584MiB"
		var names []string
		for _, letter := range strings.Split(hosts, "") {
			for p := range placement {
				c.nodes[letter].Remove(guest(fmt.Sprint("vm-", p+1), ft.RolePrimary).UUID)
				c.nodes[letter].Remove(guest(fmt.Sprint("vm-", p+1), ft.RoleSecondary).UUID)
			}
			for i, mib := range []int64{768, 640, 512, 224} {
				name := fmt.Sprint(letter, i+1)
				c.nodes[letter].Start(ft.Guest{UUID: uuidOf(name), Name: name, Demand: ft.Resources{CPU: 1, MemoryMiB: mib, DiskGiB: 1}})
				names = append(names, name)
			}
		}
		awaitProtected := func() {
			t.Helper()
			for _, name := range names {
				c.awaitLine(time.Minute, name, "is protected", lineIsProtected)
			}
		}
		c.start(hosts)
		c.settled("a", len(hosts))
		c.awaitLedgerVersion(hosts, ft.LedgerNewest)
		c.awaitReported(names...)
		c.onA("config set policy.reserve one-failure protect.kind mirror", 0, "")
		c.onA("protect --all --yes", 0, "")
		awaitProtected()

		c.onA("drain host-c --primaries --yes", 0, "")
		c.stop(c.nodes["c"])
		elapse(20*time.Second, "the host is maintained")
		c.start("c")
		c.settled("a", len(hosts))
		c.onA("drain --abort host-c", 0, "")
		c.onA("failback --all host-c --yes", 0, "")
		c.awaitNextReports()
		if said := c.onA("rebalance --yes", 0, "moves done"); strings.Contains(said, "NOT SOLVED") {
			t.Errorf("the rebalance leaves guests degraded:\n%s", said)
		}
		awaitProtected()
		c.onA("rebalance --dry-run", 0, "nothing to do")
		c.onA("drill --all", 0, "")
	})
}
