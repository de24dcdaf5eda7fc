package agent_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// A host that has lost a definition does not cost the guest its last copy. Nobody starts or removes that unasked.
func TestAMissingGuestKeepsItsReplica(t *testing.T) {
	withWebOn(t, "abf", keepAMinute, func(t *testing.T, c *cluster) {
		c.nodes["f"].Remove(uuidOf("web"))
		c.within(10*time.Second, "the pair's reason", func() error {
			if p, err := c.pairStatus("a"); err != nil || p.Protection.Reason != "its guest is no longer defined on host-f; ftctl failover web --force starts it from its replica on host-b" {
				return fmt.Errorf("%+v, %w", p.Protection, err)
			}
			return nil
		})
		c.throughout(2*time.Minute, func() {
			if at := c.sim.Serving(uuidOf("web")); len(at) > 0 {
				t.Errorf("the deleted guest serves on %v", at)
			}
		})
		_, err := c.nodes["a"].client.Propose(t.Context(), wire.PlanRequest{Unprotect: "web"})
		wantFault(t, "unprotect", err, ft.FaultInput, "its last copy")
		wantFault(t, "pair unset", c.nodes["a"].client.UnsetPair(t.Context(), "web"), ft.FaultInput, "its last copy")
		c.exits(3, "guests --only unknown --exit-code")
		c.keepsReplica(true)
		c.exits(0, "unprotect uuid-web --yes")
		c.keepsReplica(false)
		c.within(10*time.Second, "the pair is gone", func() error {
			if p, err := c.pairStatus("a"); err == nil {
				return fmt.Errorf("there is still %+v", p)
			}
			return nil
		})
	})
}

// A guest that was deleted by mistake starts from its replica when an operator insists.
func TestADeletedGuestStartsFromItsReplica(t *testing.T) {
	withWebOn(t, "abcf", "[failover]\nmode = \"auto\"\n", func(t *testing.T, c *cluster) {
		c.nodes["f"].Remove(uuidOf("web"))
		elapse(time.Minute, "protect.keep_deleted runs out")
		_, err := c.nodes["a"].client.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web"})
		wantFault(t, "without --force", err, ft.FaultRefused, "it is no longer defined on host-f; its replica on host-b has everything that it wrote until")
		if _, err := c.nodes["a"].client.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web", Force: true}); err != nil {
			t.Fatal(err)
		}
		c.within(10*time.Second, "web serves on host-b", func() error { return c.serves("b") })
		c.again("a", "b")
	})
}

const keepAMinute = "[failover]\nmode = \"auto\"\n[protect]\nkeep_deleted = \"1m\"\n"

func (c *cluster) exits(want int, line string) string {
	c.t.Helper()
	code, said := c.types(line)
	if code != want {
		c.t.Fatalf("ftctl %s: exit %d, want %d: %s", line, code, want, said)
	}
	return said
}

// keepsReplica checks whether host-b has the replica of the first guest that was called web.
func (c *cluster) keepsReplica(want bool) {
	c.t.Helper()
	if _, err := c.nodes["b"].Guest(c.t.Context(), uuidOf("web")); (err == nil) != want {
		c.t.Fatalf("the replica on host-b: %v, want it there: %v", err, want)
	}
}

func TestAGuestThatItsOwnerDeletes(t *testing.T) {
	create := func(c *cluster, uuid string) {
		g := guest("web", ft.RolePrimary)
		g.Name, g.UUID, g.Pair = "web", uuid, nil
		c.nodes["f"].Start(g)
		c.awaitNextReports()
	}
	for name, then := range map[string]func(*cluster){
		"its time ends": func(c *cluster) {
			c.throughout(35*time.Second, func() {
				c.keepsReplica(true)
			})
			elapse(30*time.Second, "protect.keep_deleted runs out")
			c.keepsReplica(false)
			_, err := c.nodes["a"].client.FailoverStatus(c.t.Context(), "web")
			wantFault(c.t, "its record", err, ft.FaultInput, "web")
		},
		"one command removes it": func(c *cluster) {
			c.exits(0, "unprotect web --dry-run")
			c.keepsReplica(true)
			c.exits(0, "unprotect web --yes")
			c.keepsReplica(false)
		},
		"it was a mistake": func(c *cluster) {
			c.exits(5, "failover web")
			c.exits(0, "failover web --force")
			elapse(2*time.Minute, "protect.keep_deleted runs out")
			c.exits(0, "status web --exit-code")
		},
		"it is defined again": func(c *cluster) {
			create(c, uuidOf("web"))
			elapse(2*time.Minute, "protect.keep_deleted runs out")
			c.exits(0, "status web --exit-code")
		},
		"it is defined again after its replica was deleted, too": func(c *cluster) {
			c.nodes["b"].Delete(uuidOf("web"))
			letLeaderLook()
			create(c, uuidOf("web"))
			letLeaderLook()
			if p, err := c.pairStatus("a"); err == nil {
				c.t.Errorf("it is protected unasked: %+v", p)
			}
		},
		"its successor is protected beside it": func(c *cluster) {
			create(c, "next-web")
			c.exits(0, "protect web --kind mirror --yes")
			c.keepsReplica(true)
			c.exits(0, "unprotect uuid-web --yes")
			c.keepsReplica(false)
			c.exits(0, "status web --exit-code")
		},
		"its successor needs its place": func(c *cluster) {
			create(c, "next-web")
			c.wantOutput("protect web --kind mirror --to host-b --dry-run", 0, "the copy of the deleted web there is renamed to web-deleted-uuid-web")
			c.exits(0, "protect web --kind mirror --to host-b --yes")
			c.keepsReplica(true)
			elapse(time.Minute, "protect.keep_deleted runs out")
			c.keepsReplica(false)
			c.exits(0, "status web --exit-code")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withWebOn(t, "abcf", keepAMinute, func(t *testing.T, c *cluster) {
				letLeaderLook()
				c.nodes["f"].Delete(uuidOf("web"))
				elapse(20*time.Second, "a third of protect.keep_deleted passes")
				s, err := c.nodes["a"].client.Status(t.Context())
				if err != nil || len(s.Alarms) > 0 || len(s.Deleted) != 1 || s.PairsByName()["web"] != nil || len(c.sim.Serving(uuidOf("web"))) > 0 {
					t.Fatalf("%v, alarms %v, deleted %v: want only a deleted guest", err, s.Alarms, s.Deleted)
				}
				then(c)
			})
		})
	}
}

// A reinstalled host comes back without its guests, and nobody has deleted them.
func TestTheStoppedGuestOfAReinstalledHostIsNotCalledDeleted(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, keepAMinute, func(t *testing.T, c *cluster) {
		c.exits(0, "stop web --force --yes")
		c.stop(c.nodes["f"])
		c.nodes["f"].Remove(uuidOf("web"))
		c.start("f")
		for _, command := range []string{"status web", "failover web --yes", "start web --yes"} {
			c.within(time.Minute, "ftctl "+command+" says that web is missing", func() error {
				if _, said := c.types(command); !strings.Contains(said, "no longer defined on host-f") || strings.Contains(said, "deleted") {
					return errors.New(said)
				}
				return nil
			})
		}
	})
}
