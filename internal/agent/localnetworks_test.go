package agent_test

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

func TestANetworkThatEndsAtTheHostIsPointedOut(t *testing.T) {
	withAddressHooks(t, ft.MechanismMirror, func(t *testing.T, c addressCluster) {
		c.nodes["f"].SetAttachments(ft.Attachment{Name: "the network inner", IsLocal: true}, ft.Attachment{Name: "the bridge br0", Bridge: "br0"})
		const note = "the network inner ends at the host"
		elapse(time.Minute, "the next reports arrive")
		for _, command := range []string{"status web", "doctor"} {
			if _, said := c.types(command); strings.Contains(said, note) {
				t.Errorf("ftctl %s has the note although the guest has a hook:\n%s", command, said)
			}
		}

		for letter := range c.nodes {
			c.hook(letter).Remove()
		}
		c.awaitLine(time.Minute, "web", "is protected on a local network", func(g *ft.GuestStatus) bool {
			return g.Protection == ft.ProtectionLevelProtected && len(g.LocalNetworks) == 1
		})
		for _, command := range []string{"status web", "doctor"} {
			if _, said := c.types(command); !strings.Contains(said, note) {
				t.Errorf("ftctl %s has no note:\n%s", command, said)
			}
		}
		c.answers("unprotect web --yes", 0, "")
		c.awaitProtection(ft.ProtectionLevelNone)
		c.answers(protectWeb, 0, note)
	})
}
