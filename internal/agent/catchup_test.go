package agent_test

import (
	"testing"
	"time"

	"ftagent/internal/ft"
)

func TestACatchUpPassesALongCopy(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "[policy.limits]\ncluster = 1\n", func(t *testing.T, c *cluster) {
		g := guest("shop", ft.RolePrimary)
		g.Name, g.UUID, g.Pair = "shop", uuidOf("shop"), nil
		c.nodes["e"].Start(g)
		time.Sleep(2 * time.Second)
		c.sim.SlowCopies(time.Hour)
		c.expects(t.Context(), "protect shop --kind mirror --to host-b --yes --wait=false", 0, "is being carried out")
		time.Sleep(3 * time.Second)
		c.sim.SlowCopies(0)
		c.nodes["b"].Kill(uuidOf("web"))
		time.Sleep(5 * time.Second)
		c.webGetsProtected()
	})
}
