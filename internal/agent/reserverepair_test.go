package agent_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// removeExampleGuests removes the replicated pairs with which each host begins.
func (c *cluster) removeExampleGuests(hosts string) {
	for _, letter := range strings.Split(hosts, "") {
		for p := range placement {
			c.nodes[letter].Remove(guest(fmt.Sprint("vm-", p+1), ft.RolePrimary).UUID)
			c.nodes[letter].Remove(guest(fmt.Sprint("vm-", p+1), ft.RoleSecondary).UUID)
		}
	}
}

// afterMaintenance runs f when host-c has been drained and reopened. awaitProtected waits until all guests are protected.
//
// Three hosts are 60 % full. The two largest replicas of one host would leave too little on another for any further replica, so
// a rebalance that takes the best move each time gets stuck.
func afterMaintenance(t *testing.T, f func(t *testing.T, c *cluster, awaitProtected func())) {
	t.Helper()
	inBubble(t, func(t *testing.T, c *cluster) {
		const hosts = "ace"
		c.memory = "3584MiB"
		var names []string
		c.removeExampleGuests(hosts)
		for _, letter := range strings.Split(hosts, "") {
			for i, mib := range []int64{768, 640, 512, 224} {
				name := fmt.Sprint(letter, i+1)
				c.startSized(letter, name, mib)
				names = append(names, name)
			}
		}
		awaitProtected := func() {
			t.Helper()
			for _, name := range names {
				c.awaitLine(3*time.Minute, name, "is protected", lineIsProtected)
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
		f(t, c, awaitProtected)
	})
}

func TestAllGuestsAreProtectedAgainAfterMaintenance(t *testing.T) {
	afterMaintenance(t, func(t *testing.T, c *cluster, awaitProtected func()) {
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

func TestAnAutomaticFailbackNeedsNoRebalance(t *testing.T) {
	afterMaintenance(t, func(_ *testing.T, c *cluster, awaitProtected func()) {
		c.onA("config set auto.failback 5s --yes", 0, "")
		for i := range 4 {
			c.awaitLine(3*time.Minute, fmt.Sprint("c", i+1), "has returned", func(g *overview.GuestStatus) bool { return g.Failback.State == ft.FailbackDone })
		}
		c.onA("status", 0, "degraded")
		awaitProtected()
		c.onA("drill --all", 0, "")
	})
}

// The replicas that are rebuilt during each failure crowd the surviving hosts, and the failbacks return only the guests.
func TestTheReserveIsRepairedAfterAutomaticFailbacks(t *testing.T) {
	tier.Long(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		const perHost = 8
		c.memory = fmt.Sprint(perHost*(512*3/2+64), "MiB")
		c.removeExampleGuests(everyone)
		for _, letter := range strings.Split(everyone, "") {
			c.nodes[letter].files["etc/libvirt/hooks/qemu.d/50-ftagent"] = &fstest.MapFile{Mode: 0o755} // It confirms that a failover was clean.
			for i := range perHost {
				c.startSized(letter, fmt.Sprint(letter, i+1), 512)
			}
		}
		awaitAll := func(what string, holds func(*overview.GuestStatus) bool) {
			t.Helper()
			c.within(10*time.Minute, "every guest "+what, func() error {
				elapse(5*time.Second, "a status is costly")
				s, err := c.nodes["a"].client.Status(t.Context())
				others := slices.DeleteFunc(slices.Clone(s.Guests), func(g overview.GuestStatus) bool { return holds(&g) })
				if err == nil && len(others) > 0 {
					err = fmt.Errorf("%d of %d do not, such as %+v", len(others), len(s.Guests), others[0])
				}
				return err
			})
		}
		c.up()
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		c.onA("config set policy.reserve one-failure protect.kind mirror failover.mode auto auto.failback 30s protect.rebuild_after 10s --yes", 0, "")
		c.onA("protect --all --yes", 0, "")
		awaitAll("is protected", lineIsProtected)
		for _, letter := range []string{"f", "d"} {
			c.losePower(letter)
			awaitAll("has left host-"+letter, func(g *overview.GuestStatus) bool {
				return g.Host != hostOf(letter) && g.Replica != "" && g.Replica != hostOf(letter) && g.Sync == nil
			})
			c.regainPower(letter)
			awaitAll("has returned", func(g *overview.GuestStatus) bool { return g.Host == g.PreferredHost && !g.Failback.Open() })
		}
		c.onA("status", 0, "degraded")
		c.leads("c")
		awaitAll("is protected again", lineIsProtected)
	})
}
