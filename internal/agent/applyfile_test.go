package agent_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
)

// applies runs ftctl apply on host-a for a file with the given content.
func (c *cluster) applies(content, flags string, code int, says string) {
	c.t.Helper()
	file := filepath.Join(c.t.TempDir(), "cluster.yaml")
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		c.t.Fatal(err)
	}
	c.onA("apply -f "+file+" "+flags, code, says)
}

func TestADeadHostIsNoDrift(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		c.applies("exemptions: [web]\nguests: [{name: shop}, {name: later}]", "--yes", 0, "2 changes made; 1 line skipped")
		c.applies("guests: [{name: later}]", "--dry-run --exit-code", exit.No, `:1 is skipped: there is no guest "later"`)
		before := c.onA("export", 0, "exemptions:\n  - web\n")

		c.powerOff("f")
		c.settledWith("a", func(s overview.Status) bool { return stateIn(s, "host-f") == ft.StateDead })
		c.onA("leader transfer", 0, "")
		c.awaitSaid(2*time.Minute, "guests", "no report from host-f")
		inClusterState, _, _ := strings.Cut(before, "pairs:\n")
		c.onA("export", 0, inClusterState)
		c.applies(before, "--dry-run --exit-code", 0, "the cluster matches")
		c.applies(strings.Replace(before, "priority: 0", "priority: 1", 1), "--yes", 0, "1 change made\n")
		c.applies("guests: [{name: web}]", "--yes", 0, "the host of web is not online")
	})
}

func TestRulesSkipTheGuestsThatAPatternNames(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		c.applies("settings: {protect.ignore: 'w*'}\nexemptions: ['sh?p']\nrules: [{pattern: '*', delay: 10s}]", "--yes", 0, "3 changes made")
		elapse(25*time.Second, "the delay of the rule runs out")
		c.awaitLine(time.Second, "web", "is ignored", func(g *overview.GuestStatus) bool { return g.Ignored && g.Pair == "" })
		c.onA("status shop", 0, "its name matches an exemption")
		c.applies("exemptions: [{pattern: 'sh?p', state: absent}]", "--yes", 0, "1 change made")
		c.awaitLine(time.Minute, "shop", "is protected", lineIsProtected)
	})
}

func TestReferencesToAForgottenHost(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		c.onA("protect web --kind mirror --allowed-hosts host-a,host-b --yes", exit.Refused, "leave no place for a replica")
		c.onA("rule set x* --allowed-hosts host-a,host-b --yes", exit.Refused, "leave no place for a replica")
		c.onA("protect web --kind mirror --allowed-hosts host-b,host-d --prefer host-d --to host-b --yes", 0, "")
		c.onA("protect web --allowed-hosts host-d,host-f --yes", 0, "")
		c.onA("rule set x* --allowed-hosts host-d,host-f --yes", 0, "")

		c.powerOff("d")
		c.awaitSaid(time.Minute, "status web", "not possible while host-d is dead")
		elapse(2*time.Minute, "a host can be forgotten only after a while")
		c.onA("forget host-d --yes", 0, "")
		c.awaitLine(time.Minute, "web", "prefers its host", func(g *overview.GuestStatus) bool { return g.PreferredHost == "host-f" })
		c.awaitLine(time.Minute, "web", "has advice", func(g *overview.GuestStatus) bool {
			return strings.Contains(g.Detail, "host-d matches no host any more; choose others with ftctl protect web --allowed-hosts HOSTS")
		})
		c.awaitSaid(time.Minute, "status", "the allowed hosts of the rule x* leave no place")
		c.applies(c.onA("export", 0, "[host-d, host-f]"), "--dry-run --exit-code", 0, "the cluster matches")
		c.onA("protect web --allowed-hosts host-b,host-f --yes", 0, "")
		c.awaitLine(time.Minute, "web", "is protected", lineIsProtected)
	})
}
