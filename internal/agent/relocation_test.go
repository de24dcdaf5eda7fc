package agent_test

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// ftctl switch --to is interrupted while the disks are copied.
func TestTheStatusNamesTheSwitchoverThatARelocationLacks(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		plan, err := c.nodes["a"].client.Propose(t.Context(), wire.PlanRequest{Relocate: &wire.Relocation{Pair: "web", Host: "host-d"}})
		if err != nil {
			t.Fatal(err)
		}
		c.apply("a", plan)
		c.awaitLine(time.Minute, "web", "awaits its switchover", func(g *overview.GuestStatus) bool { return g.Help.Line == "ftctl switch web --to host-d" })
	})
}

func TestAMovedReplicaAwaitsNoSwitchover(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.answers("protect web --to host-d --move --yes", 0, "has a replica on host-d")
		c.awaitLine(time.Minute, "web", "is protected, with nothing to do", func(g *overview.GuestStatus) bool {
			return g.Protection == overview.ProtectionLevelProtected && g.Replica == "host-d" && g.Detail == "" && g.Help.Line == ""
		})
	})
}
