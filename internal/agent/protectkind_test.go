package agent_test

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Without --kind, a guest gets the kind of pair in protect.kind.
func TestKindOfAPair(t *testing.T) {
	for setting, want := range map[string]ft.Mechanism{"": ft.MechanismMirror, "[protect]\nkind = \"colo\"\n": ft.MechanismCOLO} {
		t.Run(want.String(), func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				c.policy += setting
				g := guest("shop", ft.RolePrimary)
				g.Name, g.UUID, g.Pair = "shop", uuidOf("shop"), nil
				c.nodes["a"].Start(g)
				c.start(everyone)
				c.settled("a", 6)
				if is, err := c.nodes["f"].client.Protect(t.Context(), wire.ProtectRequest{Guest: "shop", Check: true}); err != nil || is.Kind != want {
					t.Errorf("it would be in a %v pair, %v: want %v", is.Kind, err, want)
				}
			})
		})
	}
}
