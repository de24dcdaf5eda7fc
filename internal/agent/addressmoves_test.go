package agent_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/sim/addresssim"
)

var expiredToken = addresssim.Behaviour{Fails: "token expired"}

// withWebAwayFromF runs f while web runs on host-b, and prefers host-f, which has its replica.
func withWebAwayFromF(t *testing.T, f func(t *testing.T, c addressCluster)) {
	t.Helper()
	withAddressHooks(t, "abdf", ft.MechanismMirror, func(t *testing.T, c addressCluster) {
		c.awaitLedgerVersion(c.voters, ft.LedgerNewest)
		c.exits(0, "switch web --yes")
		c.onA("protect web --prefer host-f --yes", 0, "")
		c.webIsOn("b", "f")
		f(t, c)
	})
}

func TestAnAutomaticFailbackKeepsTheAddress(t *testing.T) {
	withWebAwayFromF(t, func(_ *testing.T, c addressCluster) {
		c.hook("f").Set(ft.AddressCheck, expiredToken)
		c.awaitProtection(overview.ProtectionLevelDegraded)
		c.onA("config set auto.failback 5s --yes", 0, "")
		c.awaitSaid(time.Minute, "status web", "it does not return automatically, because its address would stay behind")
		c.webStaysOn("b", 70*time.Second)
		c.hook("f").Set(ft.AddressCheck, addresssim.Behaviour{})
		c.webIsOn("f", "b")
		c.awaitAddress(5*time.Second, "f")
	})
}

// The preferred host has no replica at first, so its hook is checked only in the middle of the failback.
func TestAnAutomaticFailbackWaitsForTheFirstCheck(t *testing.T) {
	withWebAwayFromF(t, func(_ *testing.T, c addressCluster) {
		c.onA("protect web --to host-d --move --yes", 0, "")
		c.webIsOn("b", "d")
		c.hook("f").Set(ft.AddressCheck, addresssim.Behaviour{Takes: 30 * time.Second, Fails: "token expired"})
		c.onA("failback web --dry-run", 0, "its address hook has not been checked on host-f")
		c.onA("config set auto.failback 5s --yes", 0, "")
		c.webStaysOn("b", 3*time.Minute)
		c.onA("events", 0, "the failback of web to host-f has failed; it does not return automatically, because its address would stay behind")

		c.onA("protect web --no-clients --yes", 0, "")
		elapse(4*time.Minute, "the failback is not retried yet")
		c.webIsOn("f", "b")
	})
}

func TestCommandsSayThatTheAddressStaysBehind(t *testing.T) {
	withWebAwayFromF(t, func(t *testing.T, c addressCluster) {
		const warning = "the address of web will stay behind, because its address hook fails on host-f"
		if said := c.onA("switch web --dry-run", 0, ""); strings.Contains(said, "stay behind") {
			t.Errorf("a hook that works causes a warning:\n%s", said)
		}
		c.hook("f").Set(ft.AddressCheck, expiredToken)
		c.awaitProtection(overview.ProtectionLevelDegraded)
		for _, command := range []string{"switch web", "switch web --to host-f", "failback web", "drain host-b --primaries"} {
			c.onA(command+" --dry-run", 0, warning)
			c.onA(command, exit.Usage, warning) // There is no terminal for the question.
		}
		c.onA("maintain host-b --each /bin/true --dry-run", 0, warning)
		c.request("POST /guests/web/switchover?dry_run=true", `{"to": "host-f"}`, http.StatusOK, warning)
		c.onA("switch web --yes", 0, warning)
		c.webIsOn("f", "b")
	})
}

// No hook is called for a guest without a replica. pg-1 and pg-2 are members of a group, and legacy is unprotected.
func TestCommandsSayThatTheAddressOfAMigratedGuestStaysBehind(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.removeExampleGuests("abcdef")
		for _, name := range []string{"pg-1", "pg-2", "legacy"} {
			c.single("c", name)
		}
		c.nodes["c"].SetAttachments(ft.Attachment{Name: "the network inner", Source: "inner", IsLocal: true})
		c.start(everyone)
		c.settled("a", len(everyone))
		c.awaitLedgerVersion(c.voters, ft.LedgerNewest)
		c.awaitReported("legacy")
		if err := c.nodes["a"].client.SetGroup(t.Context(), ft.GroupSet{Name: "db", Members: []string{"pg-1", "pg-2"}}); err != nil {
			t.Fatal(err)
		}
		c.settledWith("a", func(s overview.Status) bool { return len(s.Groups) == 1 && s.Groups[0].Status == ft.PairNonCompliant })
		for command, guest := range map[string]string{
			"rebalance": "pg-", "drain host-c": "pg-1", "drain host-c --primaries": "legacy will stay behind, because the network inner ends at the host",
		} {
			c.onA(command+" --dry-run", 0, "the address of "+guest)
			c.onA(command, exit.Usage, "the address of "+guest) // There is no terminal for the question.
		}
		for _, guest := range []string{"pg-1", "legacy"} {
			c.onA("maintain host-c --each /bin/true --dry-run", 0, "the address of "+guest)
		}
		c.onA("config set protect.no_clients inner --yes", 0, "")
		c.settledWith("a", func(s overview.Status) bool { return s.HostsByName()["host-c"].LocalNetworks == nil })
	})
}
