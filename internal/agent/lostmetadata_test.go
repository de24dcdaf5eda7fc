package agent_test

import (
	"fmt"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// revert starts web again on host-f without its pair's metadata, as virsh snapshot-revert does.
func revert(t *testing.T, c *cluster) {
	t.Helper()
	web, err := c.nodes["f"].Guest(t.Context(), uuidOf("web"))
	if err != nil {
		t.Fatal(err)
	}
	c.nodes["f"].Remove(web.UUID)
	web.Pair, web.Health = nil, nil
	c.nodes["f"].Start(web)
}

// A guest that has lost its metadata gets them back, and a new replica, in any mode. It is never started a second time.
func TestAGuestThatHasLostItsMetadataIsProtectedAgain(t *testing.T) {
	for _, mode := range []string{"auto", "confirm", "off"} {
		t.Run(mode, func(t *testing.T) {
			withWebAs(t, ft.MechanismMirror, fmt.Sprintf("[failover]\nmode = %q\n", mode), func(t *testing.T, c *cluster) {
				letLeaderLook()
				revert(t, c)
				c.within(3*time.Minute, "web has a new replica", func() error {
					p, err := c.pairStatus("a")
					if err == nil && (p.Protection.State != ft.ProtectionProtected || p.Protection.Generation < 2 || p.Primary.Host != "host-f") {
						err = fmt.Errorf("%+v, %+v", p, p.Protection)
					}
					return err
				})
				if v, err := c.nodes["a"].client.FailoverStatus(t.Context(), "web"); err != nil || v.Record.Failover != nil {
					t.Errorf("%+v, %v: want no failover", v, err)
				}
			})
		})
	}
}

func TestAPairThatWasUnsetIsNotRestored(t *testing.T) {
	withWebOn(t, "abf", "[failover]\nmode = \"auto\"\n", func(t *testing.T, c *cluster) {
		letLeaderLook()
		if err := c.nodes["a"].client.UnsetPair(t.Context(), "web"); err != nil {
			t.Fatal(err)
		}
		c.throughout(2*time.Minute, func() {
			if g, err := c.nodes["f"].Guest(t.Context(), uuidOf("web")); err != nil || g.Pair != nil {
				t.Errorf("%+v, %v: want an ordinary guest", g.Pair, err)
			}
		})
	})
}

// The guest's agent asks the leader about it only some seconds after its first replica is in sync. It may be reverted before.
func TestANewPairIsInTheLedgerAtOnce(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		ask := c.nodes["a"].client
		c.nodes["f"].Start(ft.Guest{UUID: uuidOf("shop"), Name: "shop", Demand: ft.Resources{CPU: 1, MemoryMiB: 128}})
		c.within(time.Minute, "shop can be protected", func() error {
			_, err := ask.Protect(t.Context(), wire.ProtectRequest{Guest: "shop", Kind: ft.MechanismMirror})
			return err
		})
		c.within(10*time.Second, "its record", func() error {
			v, err := ask.FailoverStatus(t.Context(), "shop")
			if err == nil && v.Record.Host != "host-f" {
				err = fmt.Errorf("%+v", v.Record)
			}
			return err
		})
	})
}
