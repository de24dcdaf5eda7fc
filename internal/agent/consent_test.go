package agent_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/memnet"
	"ftagent/internal/sim/qemusim"
)

func (c *cluster) virshStart(n *node) error { return n.KVM().Start(c.t.Context(), uuidOf("web")) }

func (c *cluster) wantNoStart(n *node, because string) {
	c.t.Helper()
	if err := c.virshStart(n); err == nil || !strings.Contains(err.Error(), because) {
		c.t.Fatalf("virsh start on %s: %v, want a refusal with %q", n.name, err, because)
	}
}

// restartAndLosePower restarts web with virsh, and cuts the power before the agent can attach or outdate the replica.
func (c *cluster) restartAndLosePower(n *node) {
	c.t.Helper()
	hook := n.KVM().Hook
	n.KVM().Hook = func(ctx context.Context, def qemusim.Definition) (func(bool), error) {
		finished, err := hook(ctx, def)
		c.kill(n)
		return finished, err
	}
	n.Kill(uuidOf("web"))
	if err := c.virshStart(n); err != nil {
		c.t.Fatal(err)
	}
	n.Crash()
}

func TestConsentIsRefusedToAnOldCopy(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		old := c.nodes["f"]
		c.cutPower(old)
		c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
		old.PowerOn()
		c.wantNoStart(old, "does not answer")

		c.run(old) // It is still cut off.
		c.wantNoStart(old, "neither a leader nor all of its replicas")

		for _, ends := range [][2]string{{old.ip, c.nodes["b"].ip}, {c.nodes["b"].ip, old.ip}} {
			c.net.SetLink(ends[0], ends[1], memnet.Link{Delay: time.Millisecond})
		}
		c.wantNoStart(old, "ftctl")
	})
}

func TestConsentKeepsAFailoverFromLosingWrites(t *testing.T) {
	withWebOn(t, "abf", autoFailover, func(t *testing.T, c *cluster) {
		c.restartAndLosePower(c.nodes["f"])
		c.throughout(time.Minute, func() {
			if c.serves("b") == nil {
				t.Fatal("web was failed over to a replica that is missing its writes")
			}
		})
		_, err := c.nodes["a"].client.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web"})
		if err == nil || !strings.Contains(err.Error(), "was being started") {
			t.Fatalf("%v, want a refusal because of the start", err)
		}
		c.exits(0, "failover web --force --yes")
		c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
		if note := c.record("web").StartNote; note.IsOpen() {
			t.Errorf("the note has outlasted the failover: %+v", note)
		}
	})
}

func TestConsentWithoutALeaderIsStoredByTheReplica(t *testing.T) {
	for name, fails := range map[string]bool{"the guest runs": false, "the start fails": true} {
		t.Run(name, func(t *testing.T) {
			withRequired(t, func(t *testing.T, c *cluster) {
				home := c.nodes["f"]
				c.powerOff("ce")
				c.awaitNoLeader("a")
				if fails {
					home.Kill(uuidOf("web"))
					home.FailStarts(errors.New("cannot access storage file"))
					c.wantNoStart(home, "cannot access")
					letLeaderLook()
					c.cutPower(home)
				} else {
					c.restartAndLosePower(home)
				}
				c.isolate(c.nodes["c"], false)
				c.isolate(home, true)
				c.run(c.nodes["c"])
				c.until(2*time.Minute, "a failover has ended", func() bool {
					_, _ = c.nodes["a"].client.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web", Force: true}) // It is refused at first.
					v, err := c.nodes["a"].client.FailoverStatus(t.Context(), "web")
					return err == nil && v.Record.Failover != nil && !v.Record.FailoverInProgress()
				})
				if tookOver := c.serves("b") == nil; tookOver != fails {
					t.Errorf("the start has failed: %t, and the replica has taken over: %t", fails, tookOver)
				}
			})
		})
	}
}

func TestConsentEndsWithTheStart(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		home := c.nodes["f"]
		noteEnds := func(after ft.StartNote) ft.StartNote {
			c.until(10*time.Second, "the note has ended", func() bool {
				note := c.record("web").StartNote
				return note.Ended && note.Serial > after.Serial
			})
			return c.record("web").StartNote
		}
		c.exits(0, "stop web --yes")
		home.FailStarts(errors.New("cannot access storage file"))
		c.wantNoStart(home, "cannot access")
		note := noteEnds(ft.StartNote{})
		if record := c.record("web"); record.Outdated(1) {
			t.Fatalf("the guest has never run, and its replica is outdated: %+v", record)
		}

		home.FailStarts(nil)
		c.cutPower(c.nodes["b"]) // The leader's note is enough.
		if err := c.virshStart(home); err != nil {
			t.Fatal(err)
		}
		noteEnds(note)
		c.within(time.Minute, "web serves", func() error { return c.serves("f") })
	})
}

func TestConsentThatNobodyEndsGivesWayToHeartbeats(t *testing.T) {
	withWebOn(t, "abf", autoFailover, func(t *testing.T, c *cluster) {
		holder := ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-f", Generation: 1, StartNote: ft.StartNote{Serial: 1}}
		if _, err := c.pretend(c.nodes["f"], c.leader("a")).MayServe(t.Context(), wire.LeaseRequest{Instance: holder}); err != nil {
			t.Fatal(err)
		}
		c.throughout(2*time.Minute, func() {
			if !c.record("web").StartNote.IsOpen() {
				t.Fatal("a heartbeat that may be from a slow start has ended the note")
			}
		})
		c.until(3*time.Minute, "the note has ended", func() bool { return c.record("web").StartNote.Ended })
	})
}

func TestConsentThatNobodyEndsOnTheReplicaGivesWayToHeartbeats(t *testing.T) {
	for name, tt := range map[string]struct {
		runsFor   time.Duration
		takesOver bool
	}{
		"the heartbeats end within the time of a slow start": {2 * time.Minute, false},
		"they continue for five minutes":                     {5 * time.Minute, true},
	} {
		t.Run(name, func(t *testing.T) {
			withWebOn(t, "abf", autoFailover, func(t *testing.T, c *cluster) {
				ref := wire.SecondaryRef{By: "host-f", Pair: "web", UUID: uuidOf("web"), Generation: 1, StartNote: ft.StartNote{Serial: 1}}
				if err := c.pretend(c.nodes["f"], c.nodes["b"]).Heartbeat(t.Context(), ref); err != nil {
					t.Fatal(err)
				}
				elapse(tt.runsFor, "the guest sends heartbeats")
				c.cutPower(c.nodes["f"])
				elapse(90*time.Second, "a failover would be complete")
				if tookOver := c.serves("b") == nil; tookOver != tt.takesOver {
					t.Errorf("the replica has taken over: %t", tookOver)
				}
			})
		})
	}
}
