package agent_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// byHand is the setting with which a guest stays unprotected until an operator protects it.
const byHand = "[protect]\nrestore = false\n"

// The host of a replica is lost, and the pair is ended. The guest can be protected again, and the replica that comes back with
// its host is older than the new one.
func TestAGuestIsProtectedAgainAfterItsReplicaWasLost(t *testing.T) {
	withWebAnd(t, byHand, func(t *testing.T, c *cluster) {
		ask, old := c.nodes["f"].client, c.nodes["b"]
		carry := func(r wire.PlanRequest) ft.Move {
			t.Helper()
			var plan ft.Plan
			c.within(time.Minute, "there is a plan", func() (err error) {
				if plan, err = ask.Propose(t.Context(), r); err == nil && len(plan.Moves) != 1 {
					err = fmt.Errorf("%+v", plan)
				}
				return err
			})
			c.apply("f", plan)
			if rv := c.ended("f", 5*time.Minute); rv.Run.Outcome != ft.RunDone {
				t.Fatalf("%v, %+v", rv.Run.Outcome, rv.Run.Moves)
			}
			return plan.Moves[0]
		}
		generation := func(n *node) int {
			guests, err := n.Guests(t.Context())
			i := slices.IndexFunc(guests, func(g ft.Guest) bool { return g.UUID == uuidOf("web") })
			if err != nil || i < 0 || guests[i].Pair == nil || guests[i].Pair.Replication == nil {
				t.Fatalf("%+v, %v: want a half of web", guests, err)
			}
			return guests[i].Pair.Replication.Generation
		}
		was := generation(old)
		c.kill(old)
		old.Unlink(true)
		c.within(5*time.Minute, "web goes on alone", func() error { return c.protection("f", ft.ProtectionUnprotected) })
		c.within(time.Minute, "the pair is ended", func() error { return ask.UnsetPair(t.Context(), "web") })
		c.within(time.Minute, "web can be protected", func() error {
			_, err := ask.Protect(t.Context(), wire.ProtectRequest{Guest: "web", Kind: ft.MechanismCOLO})
			return err
		})
		next := c.machineOf(carry(wire.PlanRequest{Protect: &wire.ProtectSpec{Pair: "web"}}).To)
		if is := generation(next); is <= was {
			t.Errorf("the new replica has generation %d, the lost one %d", is, was)
		}
		old.Unlink(false)
		c.isolate(old, false)
		c.run(old)
		c.settled("f", 6)
		c.within(time.Minute, "web is protected by its new replica", func() error {
			p, err := c.pairStatus("f")
			if err == nil && (p.Protection.State != ft.ProtectionProtected || len(p.Secondaries) == 0 || p.FirstSecondary().Host != next.name) {
				err = fmt.Errorf("%+v", p)
			}
			return err
		})
	})
}

// The same, but the replica's host comes back before the guest is protected again. What is left there hinders nothing.
func TestAnOldReplicaComesBackToAnOrdinaryGuest(t *testing.T) {
	tier.Long(t)
	for name, crashed := range map[string]bool{"it was cut off": false, "it crashed": true} {
		t.Run(name, func(t *testing.T) {
			withWebAs(t, ft.MechanismMirror, "[failover]\nmode = \"confirm\"\n", func(t *testing.T, c *cluster) {
				ask, old := c.nodes["f"].client, c.nodes["b"]
				c.kill(old)
				old.Unlink(true)
				c.within(5*time.Minute, "web goes on alone", func() error { return c.protection("f", ft.ProtectionUnprotected) })
				c.within(time.Minute, "the pair is ended", func() error { return ask.UnsetPair(t.Context(), "web") })
				var all wire.ProtectAll
				c.within(time.Minute, "the leader plans again", func() (err error) { // it does not just after a host was declared dead
					all, err = ask.ProtectAll(t.Context(), wire.ProtectAllRequest{Guest: "web"})
					return err
				})
				if len(all.Guests) != 1 || all.Guests[0].State != wire.Eligible {
					t.Errorf("protect --all: got %+v: want web among the guests that can be protected", all.Guests)
				}
				if crashed {
					old.Crash()
				}
				old.Unlink(false)
				c.isolate(old, false)
				c.run(old)
				c.settled("f", 6)
				elapse(time.Minute, "the old host has the time to bring the pair back")
				c.within(time.Minute, "web can be protected", func() error {
					_, err := ask.Protect(t.Context(), wire.ProtectRequest{Guest: "web", Kind: ft.MechanismMirror})
					return err
				})
			})
		})
	}
}

// The ledger has the end of a pair, and its guest keeps its metadata. It gets no new secondary, whose generation may have been used.
func TestAPairThatIsBeingEndedIsNotProtected(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, byHand, func(t *testing.T, c *cluster) {
		ask, home := c.nodes["a"].client, c.nodes["f"]
		protect := func() error {
			_, err := ask.Protect(t.Context(), wire.ProtectRequest{Guest: "web", Kind: ft.MechanismMirror})
			return err
		}
		home.StopRelay(true)
		ended := make(chan error, 1)
		go func() { ended <- ask.UnsetPair(t.Context(), "web") }()
		elapse(500*time.Millisecond, "the next request comes while that one waits for the relay")
		wantFault(t, "protect", protect(), ft.FaultRefused, "is being removed")
		home.StartRelay()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		c.within(time.Minute, "web can be protected", protect)
	})
}
