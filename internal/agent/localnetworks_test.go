package agent_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

const endsAtHost = "the network inner ends at the host"

// withNAT runs f while web is on a network that ends at its host, and has no address hook.
func withNAT(t *testing.T, f func(t *testing.T, c addressCluster)) {
	t.Helper()
	withAddressHooks(t, "abdf", ft.MechanismMirror, func(t *testing.T, c addressCluster) {
		for _, n := range c.nodes {
			n.SetAttachments(ft.Attachment{Name: "the network inner", Source: "inner", IsLocal: true})
		}
		elapse(time.Minute, "the next reports arrive")
		c.awaitFlaw("")
		for letter := range c.nodes {
			c.hook(letter).Remove()
		}
		c.awaitFlaw(overview.FlawAddress)
		f(t, c)
	})
}

func (c addressCluster) unprotectWeb() {
	c.t.Helper()
	c.answers("unprotect web --yes", 0, "")
	c.awaitProtection(overview.ProtectionLevelNone)
}

func (c addressCluster) changeSettings(r wire.ConfigRequest) {
	c.t.Helper()
	if _, err := c.nodes["b"].client.ChangeConfig(c.t.Context(), r); err != nil {
		c.t.Fatal(err)
	}
}

func TestANetworkThatEndsAtTheHostDegradesItsGuest(t *testing.T) {
	withNAT(t, func(t *testing.T, c addressCluster) {
		for _, command := range []string{"status", "status web", "guests", "doctor"} {
			if _, said := c.types(command); !strings.Contains(said, endsAtHost) || !strings.Contains(said, "--no-clients") {
				t.Errorf("ftctl %s does not give the reason and the remedy:\n%s", command, said)
			}
		}
		c.answers("check", 1, "web is degraded: "+endsAtHost)

		c.answers("protect web --no-clients --yes", 0, "has no clients that need its address")
		c.awaitFlaw("")
		c.answers("export", 0, "no_clients: true")
		c.answers("switch web --yes", 0, "")
		c.awaitFlaw("")
		c.answers("protect web --no-clients=false --yes", 0, "it is degraded, because "+endsAtHost)

		c.changeSettings(wire.ConfigRequest{Set: map[string]string{"protect.no_clients": "outer,inner"}})
		c.awaitFlaw("")
		c.changeSettings(wire.ConfigRequest{Unset: []string{"protect.no_clients"}})
		c.awaitFlaw(overview.FlawAddress)

		file := filepath.Join(t.TempDir(), "cluster.yaml")
		if err := os.WriteFile(file, []byte("guests: [{name: web, no_clients: true}]"), 0o600); err != nil {
			t.Fatal(err)
		}
		c.answers("apply --yes -f "+file, 0, "no_clients")
		c.awaitFlaw("")
	})
}

func TestOnlyTheOwnerSaysThatAGuestHasNoClients(t *testing.T) {
	withNAT(t, func(_ *testing.T, c addressCluster) {
		c.unprotectWeb()
		c.answers(protectWeb, 0, "web is replicated")
		c.awaitFlaw(overview.FlawAddress)

		c.unprotectWeb()
		c.answers("protect --all --kind mirror --yes", 0, "1 replicated but degraded")

		c.unprotectWeb()
		c.answers(protectWeb+" --no-clients", 0, "web is protected")
		c.awaitFlaw("")
	})
}

func TestARuleSaysThatItsGuestsHaveNoClients(t *testing.T) {
	inBubble(t, func(_ *testing.T, c *cluster) {
		web := guest("web", ft.RolePrimary)
		web.Name, web.UUID, web.Pair = "web", uuidOf("web"), nil
		c.nodes["f"].Start(web)
		c.nodes["f"].SetAttachments(ft.Attachment{Name: "the network inner", Source: "inner", IsLocal: true})
		c.up()
		c.answers("rule set web --delay 10s --no-clients --yes", 0, "")
		c.awaitLine(2*time.Minute, "web", "is protected", func(g *overview.GuestStatus) bool { return lineIsProtected(g) && g.NoClients })
	})
}

func TestTheAPISaysThatAGuestHasNoClients(t *testing.T) {
	withNAT(t, func(_ *testing.T, c addressCluster) {
		c.awaitLedgerVersion(c.voters, ft.LedgerNewest)
		c.cluster.changes("PUT /guests/web/protection", `{"no_clients": true}`)
		c.awaitFlaw("")
		c.request("GET /guests/web", "", http.StatusOK, `"no_clients":true`)
		c.cluster.changes("PUT /guests/web/protection", `{"no_clients": false}`)
		c.awaitFlaw(overview.FlawAddress)
	})
}
