package agent_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/virtsim"
)

// withVhost runs six machines with an unpaired guest shop on host-f that uses vhost networking.
func withVhost(t *testing.T, f func(t *testing.T, c *cluster)) {
	t.Helper()
	inBubble(t, func(t *testing.T, c *cluster) {
		g := guest("shop", ft.RolePrimary)
		g.Name, g.UUID, g.Pair = "shop", uuidOf("shop"), nil
		c.nodes["f"].Start(g)
		c.nodes["f"].UseVhost(g.UUID)
		c.start(everyone)
		c.settled("a", 6)
		f(t, c)
	})
}

func (c *cluster) shopAt(want ft.HostID) {
	c.t.Helper()
	if at := c.sim.Where(uuidOf("shop")); len(at) != 1 || at[0] != want {
		c.t.Errorf("shop runs on %v, want %s", at, want)
	}
}

// A guest that uses vhost is offered a live migration. When an operator accepts it, the guest is migrated, and can then
// be protected without a restart.
func TestAGuestWithVhostIsMigratedAndProtected(t *testing.T) {
	for _, back := range []bool{false, true} {
		t.Run(fmt.Sprint("and back: ", back), func(t *testing.T) {
			withVhost(t, func(t *testing.T, c *cluster) {
				ask := c.nodes["a"].client
				is, err := ask.Protect(t.Context(), wire.ProtectRequest{Guest: "shop", Kind: ft.MechanismCOLO, Check: true})
				if err != nil || !is.Restart || is.Migrate == "" || is.Migrate == "host-f" || is.Stays != "" {
					t.Fatalf("%+v, %v: want a host that it can be migrated to", is, err)
				}
				c.shopAt("host-f")
				if err := c.nodes["f"].SetAutostart(t.Context(), uuidOf("shop"), true); err != nil {
					t.Fatal(err)
				}
				plan, err := ask.Propose(t.Context(), wire.PlanRequest{Migrate: &wire.MigrateSpec{Guest: "shop", Host: is.Migrate, Back: back}})
				if err != nil || len(plan.Moves) != 1+one(back) {
					t.Fatalf("plan %+v, %v", plan.Moves, err)
				}
				c.apply("a", plan)
				if rv := c.ended("a", 5*time.Minute); rv.Run.Outcome != ft.RunDone {
					t.Fatalf("%v, %+v", rv.Run.Outcome, rv.Run.Moves)
				}
				now := is.Migrate
				if back {
					now = "host-f"
				}
				c.shopAt(now)
				if !c.boots(now, "shop") {
					t.Errorf("shop no longer starts with its host")
				}
				c.within(time.Minute, "shop can be protected as it runs", func() error {
					is, err := ask.Protect(t.Context(), wire.ProtectRequest{Guest: "shop", Kind: ft.MechanismCOLO, Check: true})
					if err == nil && (is.Restart || is.Host != now) {
						err = fmt.Errorf("%+v", is)
					}
					return err
				})
				if _, err := ask.Protect(t.Context(), wire.ProtectRequest{Guest: "shop", Kind: ft.MechanismCOLO}); err != nil {
					t.Fatal(err)
				}
				c.within(time.Minute, "shop gets a secondary", func() error {
					plan, err = ask.Propose(t.Context(), wire.PlanRequest{Protect: &wire.ProtectSpec{Pair: "shop"}})
					if err == nil && len(plan.Moves) == 0 {
						err = errors.New("no plan")
					}
					return err
				})
				c.apply("a", plan)
				if rv := c.ended("a", 5*time.Minute); rv.Run.Outcome != ft.RunDone {
					t.Fatalf("%v, %+v", rv.Run.Outcome, rv.Run.Moves)
				}
				if _, err := ask.Protect(t.Context(), wire.ProtectRequest{Guest: "shop", Kind: ft.MechanismCOLO, OptionsChange: ft.OptionsChange{SettingsSpec: ft.SettingsSpec{Separation: ft.LevelHost}}}); err == nil || !strings.Contains(err.Error(), "keeps its separation") {
					t.Errorf("%v: want another separation refused", err)
				}
				if _, err := ask.Protect(t.Context(), wire.ProtectRequest{Guest: "shop", Kind: ft.MechanismCOLO}); err != nil {
					t.Errorf("protect again: %v", err)
				}
				_, err = ask.Propose(t.Context(), wire.PlanRequest{Migrate: &wire.MigrateSpec{Guest: "shop", Host: "host-c"}})
				if err == nil || !strings.Contains(err.Error(), "is protected, so it cannot be migrated") {
					t.Errorf("%v: want no migration of a primary", err)
				}
			})
		})
	}
}

// A host decides about the autostart of guests that it has sent, and of no others.
func TestNoAutostartForAGuestThatDidNotMove(t *testing.T) {
	withVhost(t, func(t *testing.T, c *cluster) {
		err := c.pretend(c.nodes["a"], c.nodes["f"]).Autostart(t.Context(), uuidOf("shop"))
		if err == nil || !strings.Contains(err.Error(), "did not come from host-a") || c.boots("host-f", "shop") {
			t.Errorf("%v: want a refusal", err)
		}
	})
}

// If the migration fails, the guest stays where it was, unpaired and unchanged.
func TestAGuestWithVhostStaysWhereItsMigrationFails(t *testing.T) {
	withVhost(t, func(t *testing.T, c *cluster) {
		ask := c.nodes["a"].client
		plan, err := ask.Propose(t.Context(), wire.PlanRequest{Migrate: &wire.MigrateSpec{Guest: "shop", Host: "host-c"}})
		if err != nil {
			t.Fatal(err)
		}
		c.nodes["c"].Next(virtsim.Script{Break: errors.New("connection reset")})
		c.apply("a", plan)
		if rv := c.ended("a", 5*time.Minute); rv.Run.Outcome != ft.RunPartly || rv.Run.Moves[0].Phase != ft.MoveFailed {
			t.Errorf("%v, %+v", rv.Run.Outcome, rv.Run.Moves)
		}
		c.shopAt("host-f")
		is, err := ask.Protect(t.Context(), wire.ProtectRequest{Guest: "shop", Kind: ft.MechanismCOLO, Check: true})
		if err != nil || !is.Restart || is.Host != "host-f" {
			t.Errorf("%+v, %v: want it as it was", is, err)
		}
		if _, err := ask.Propose(t.Context(), wire.PlanRequest{Migrate: &wire.MigrateSpec{Guest: "shop", Host: "host-f"}}); err == nil || !strings.Contains(err.Error(), "it already runs on that host") {
			t.Errorf("%v: want no migration to where it is", err)
		}
	})
}

func one(b bool) int {
	if b {
		return 1
	}
	return 0
}
