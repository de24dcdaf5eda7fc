package agent_test

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ctl"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/sim/qemusim"
)

// command is an ftctl process that runs in the background.
type command struct {
	ended chan struct{}
	code  int
	said  string
}

func (c *cluster) begins(ctx context.Context, agent ctl.Cluster, line string) *command {
	cmd := &command{ended: make(chan struct{})}
	go func() {
		defer close(cmd.ended)
		code, out, errs := c.typesTo(ctx, agent, line)
		cmd.code, cmd.said = code, out+errs
	}()
	return cmd
}

func (cmd *command) endsWith(t *testing.T, code int, says string) {
	t.Helper()
	if <-cmd.ended; cmd.code != code || !strings.Contains(cmd.said, says) {
		t.Errorf("got exit code %d, want %d and %q:\n%s", cmd.code, code, says, cmd.said)
	}
}

// killable is the connection of a client that cannot react to the end of its context.
type killable struct{ ctl.Cluster }

func (killable) CancelOperation(context.Context, wire.OperationCancel) (wire.OperationStatus, error) {
	return wire.OperationStatus{}, errors.New("killed")
}

// awaitOperation returns the latest operation of an action, as soon as it has a state.
func (c *cluster) awaitOperation(action string, state wire.OperationState) (found wire.OperationStatus) {
	c.t.Helper()
	c.catch(5*time.Minute, 100*time.Millisecond, action+" is "+string(state), func() bool {
		list, _ := c.nodes["d"].client.Operations(c.t.Context())
		for _, o := range list.Operations {
			if o.Action == action {
				found = o
			}
		}
		return found.State == state
	})
	return found
}

// holdSwitchover keeps a switchover of a guest from converging, until release is called.
func (c *cluster) holdSwitchover(letter, name string) (release func()) {
	set := func(rest time.Duration) {
		c.nodes[letter].WithDomain(uuidOf(name), func(d *qemusim.Domain) { d.QEMU.Rest = rest })
	}
	set(time.Second)
	return func() { set(time.Nanosecond) }
}

func (c *cluster) wantServing(name string, on ft.HostID) {
	c.t.Helper()
	if at := c.sim.Serving(uuidOf(name)); !slices.Equal(at, []ft.HostID{on}) {
		c.t.Errorf("%s serves on %v, want %s", name, at, on)
	}
}

func (c *cluster) isDraining(h ft.HostID) bool {
	s, _ := c.nodes["d"].client.Status(c.t.Context())
	return slices.ContainsFunc(s.Hosts, func(o overview.HostStatus) bool { return o.Name == h && o.Draining })
}

func TestNothingContinuesACancelledDrain(t *testing.T) {
	for _, cancel := range []string{"cancel", "cancel ID", "drain host-e --abort"} {
		t.Run(cancel, func(t *testing.T) {
			withThreeMirrored(t, func(c *cluster) {
				releases := []func(){c.holdSwitchover("e", "db"), c.holdSwitchover("e", "mail")}
				drain := c.begins(c.t.Context(), c.nodes["b"].client, "drain host-e --primaries --yes")
				id := c.awaitOperation("drain", wire.OperationRunning).ID
				elapse(5*time.Second, "the first switchover copies memory")
				c.onA(strings.Replace(cancel, "ID", id, 1), 0, id)
				drain.endsWith(c.t, exit.Failed, "it was cancelled")
				c.awaitOperation("drain", wire.OperationCancelled)
				before, _ := c.nodes["d"].client.Run(c.t.Context(), "current")
				for _, release := range releases {
					release()
				}
				elapse(20*time.Second, "a switchover that has begun ends")
				at := slices.Concat(c.sim.Serving(uuidOf("db")), c.sim.Serving(uuidOf("mail")))
				c.handOver("d")
				elapse(2*time.Minute, "a further step has the time to show")
				if now := slices.Concat(c.sim.Serving(uuidOf("db")), c.sim.Serving(uuidOf("mail"))); !slices.Equal(now, at) || !slices.Contains(now, "host-e") {
					c.t.Errorf("db and mail serve on %v, and did on %v", now, at)
				}
				after, _ := c.nodes["d"].client.Run(c.t.Context(), "current")
				if after.Run.Plan.ID != before.Run.Plan.ID && slices.ContainsFunc(after.Run.Plan.Moves, func(m ft.Move) bool { return m.From == "host-e" }) {
					c.t.Errorf("a later plan empties host-e: %+v", after.Run.Plan.Moves)
				}
				if cancel != "cancel" && c.isDraining("host-e") {
					c.t.Error("host-e is still draining")
				}
			})
		})
	}
}

func TestADrainEndsWithTheCancellationOfItsPlan(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.policy = "[policy.limits]\ncluster = 1"
		c.up()
		drain := c.begins(t.Context(), c.nodes["b"].client, "drain rack=fd3 --yes")
		var plan wire.RunView
		c.until(time.Minute, "the plan runs", func() bool {
			plan, _ = c.nodes["b"].client.Run(t.Context(), "current")
			return plan.Run.Plan.ID != ""
		})
		c.onA("cancel "+plan.Run.Plan.ID, 0, "")
		drain.endsWith(t, exit.Failed, "cancelled")
		c.throughout(5*time.Minute, func() {
			if now, _ := c.nodes["b"].client.Run(t.Context(), "current"); now.Run.Plan.ID != plan.Run.Plan.ID {
				t.Errorf("plan %s follows the cancelled one", now.Run.Plan.ID)
			}
		})
	})
}

func TestNothingContinuesACancelledRequestForMoreReplicas(t *testing.T) {
	for _, cancel := range []string{"cancel --abort-running", "cancel ID --abort-running", "cancel ID"} {
		t.Run(cancel, func(t *testing.T) {
			withWebOn(t, "abcdf", "", func(t *testing.T, c *cluster) {
				c.cancelSecondCopy(t, cancel)
				before, _ := c.nodes["d"].client.Run(t.Context(), "current")
				elapse(3*time.Minute, "a further copy has the time to begin")
				after, _ := c.nodes["d"].client.Run(t.Context(), "current")
				if after.Run.Plan.ID != before.Run.Plan.ID && after.Run.NewReplica("web") >= 0 {
					t.Errorf("a later plan adds a replica: %+v", after.Run.Plan.Moves)
				}
				c.webIsWhole()
			})
		})
	}
}

func TestAnOperationSurvivesItsClientAndTheLeader(t *testing.T) {
	for name, loseLeader := range map[string]func(*cluster){
		"the leader stays":      func(*cluster) {},
		"the leader hands over": func(c *cluster) { c.handOver("d") },
		"the leader is killed": func(c *cluster) {
			leader := c.leader("d")
			c.kill(leader)
			elapse(5*time.Second, "another voter is elected")
			c.run(leader)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
				release := c.holdSwitchover("f", "web")
				ctx, kill := context.WithCancel(t.Context())
				client := c.begins(ctx, killable{c.nodes["b"].client}, "switch web --to host-d --yes")
				id := c.awaitOperation("switchover", wire.OperationRunning).ID
				elapse(2*time.Second, "its replica is being moved")
				kill()
				<-client.ended
				loseLeader(c)
				release()
				c.awaitOperation("switchover", wire.OperationDone)
				c.wantServing("web", "host-d")
				events := c.expects(t.Context(), "events", 0, "")
				c.wantOnce(events, "has begun as operation "+id)
				c.wantOnce(events, "the request to move web to host-d was completed")
			})
		})
	}
}

func TestConflictingOperations(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		release := c.holdSwitchover("f", "web")
		first := c.begins(t.Context(), c.nodes["b"].client, "switch web --yes")
		id := c.awaitOperation("switchover", wire.OperationRunning).ID
		for _, refused := range []string{"unprotect web", "protect web --replicas 2"} {
			c.onA(refused+" --dry-run", exit.Refused, id)
			c.onA(refused+" --yes", exit.Refused, id)
		}
		drain := c.begins(t.Context(), c.nodes["b"].client, "drain host-f --primaries --yes")
		c.awaitOperation("drain", wire.OperationWaiting)
		c.onA("operations", 0, "waiting for operation "+id)
		release()
		first.endsWith(t, 0, "web is running on host-b")
		<-drain.ended
		c.wantServing("web", "host-b")
		if !c.isDraining("host-f") {
			t.Error("host-f is not draining")
		}
	})
}

func TestCancellingAWaitingOperationLeavesTheOtherAlone(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		release := c.holdSwitchover("f", "web")
		first := c.begins(t.Context(), c.nodes["b"].client, "switch web --yes")
		c.awaitOperation("switchover", wire.OperationRunning)
		drain := c.begins(t.Context(), c.nodes["b"].client, "drain host-f --primaries --yes")
		c.onA("cancel "+c.awaitOperation("drain", wire.OperationWaiting).ID, 0, "is cancelled")
		drain.endsWith(t, exit.Failed, "it was cancelled")
		elapse(5*time.Second, "a cancellation of the switchover would take effect")
		release()
		first.endsWith(t, 0, "web is running on host-b")
	})
}

func TestANewLeaderDoesNotStopAGuestAgain(t *testing.T) {
	withThreeMirrored(t, func(c *cluster) {
		c.nodes["e"].KVM().Stubborn = true
		stop := c.begins(c.t.Context(), c.nodes["b"].client, "stop --all --wait 2m --yes")
		c.until(time.Minute, "web, which starts after db, is off", func() bool { return len(c.sim.Serving(uuidOf("web"))) == 0 })
		elapse(10*time.Second, "the operation sees that")
		c.onA("start web --yes", 0, "")
		c.handOver("d")
		<-stop.ended
		c.wantServing("web", "host-f")
	})
}

func TestAFailoverDoesNotWaitForAnOperation(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.holdSwitchover("f", "web")
		move := c.begins(t.Context(), c.nodes["b"].client, "switch web --to host-d --yes")
		c.awaitOperation("switchover", wire.OperationRunning)
		c.losePower("f")
		c.until(2*time.Minute, "web runs again", func() bool { return len(c.sim.Serving(uuidOf("web"))) == 1 })
		<-move.ended
	})
}

func TestAnOperationIsForTheGuestThatHasTheNameNow(t *testing.T) {
	withThreeMirrored(t, func(c *cluster) {
		c.onA("stop db mail --yes", 0, "")
		c.nodes["e"].WithDomain(uuidOf("db"), func(d *qemusim.Domain) { d.Config.Name = "mail" })
		c.nodes["e"].WithDomain(uuidOf("mail"), func(d *qemusim.Domain) { d.Config.Name = "db" })
		c.onA("start db --yes", 0, "")
		c.wantServing("mail", "host-e")
		if at := c.sim.Serving(uuidOf("db")); len(at) > 0 {
			c.t.Errorf("the guest that was called db runs on %v", at)
		}
	})
}

func TestAFailoverChecksTheNameWithALiveHost(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.onA("stop web --yes", 0, "")
		c.webOn("f", func(d *qemusim.Domain) { d.Config.Name = "shop" })
		c.begins(t.Context(), c.nodes["b"].client, "failover web --yes").endsWith(t, exit.Refused, "web has been renamed to shop")
	})
}

// startUnprotected starts some guests on host-e.
func (c *cluster) startUnprotected(names ...string) {
	for _, name := range names {
		g := guest(name, ft.RolePrimary)
		g.Name, g.UUID, g.Pair = name, uuidOf(name), nil
		c.nodes["e"].Start(g)
	}
	c.awaitReported(names...)
}

func (c *cluster) hasPair(name string) bool {
	s, _ := c.nodes["d"].client.Status(c.t.Context())
	return operation.PairOf(s, name) != nil
}

// Nothing but the end of the operation's run keeps the second guest from being protected, so this test fails for any build that
// ignores a cancellation.
func TestNoStepBeginsAfterACancellation(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.startUnprotected("db", "mail", "shop")
		c.sim.SlowCopies(5 * time.Second)
		protect := c.begins(t.Context(), c.nodes["b"].client, "protect db mail --kind mirror --yes")
		c.until(time.Minute, "db has a pair", func() bool { return c.hasPair("db") })
		c.onA("cancel "+c.awaitOperation("protect", wire.OperationRunning).ID, 0, "")
		protect.endsWith(t, exit.Failed, "it was cancelled")

		ctx, pressCtrlC := context.WithCancel(t.Context())
		protect = c.begins(ctx, c.nodes["b"].client, "protect shop mail --kind mirror --yes")
		c.until(time.Minute, "shop has a pair", func() bool { return c.hasPair("shop") })
		pressCtrlC()
		protect.endsWith(t, exit.Interrupted, "")
		c.awaitOperation("protect", wire.OperationCancelled)
		elapse(20*time.Second, "the copies end, and a further step has the time to show")
		if c.hasPair("mail") {
			t.Error("mail was protected after the cancellations")
		}
	})
}

func TestSeveralGuestsAreProtectedByOneOperation(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.startUnprotected("db", "mail", "shop")
		c.sim.SlowCopies(5 * time.Second)
		ctx, kill := context.WithCancel(t.Context())
		client := c.begins(ctx, killable{c.nodes["b"].client}, "protect db shop web mail --kind mirror --yes")
		c.until(time.Minute, "db has a pair", func() bool { return c.hasPair("db") })
		kill()
		<-client.ended
		c.onA("protect shop --kind mirror --priority 3 --wait=false --yes", 0, "") // This takes shop from the operation.
		c.handOver("d")
		c.until(2*time.Minute, "mail has a pair", func() bool { return c.hasPair("mail") })
		c.wantSaid("operations -o json", 0, `"text": "protect db, shop, web,? (and )?mail"`)
	})
}

func TestTheFirstFailureEndsTheProtectionOfSeveralGuests(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.startUnprotected("db", "mail")
		said := c.onA("protect web db web2 mail --kind mirror --yes -o json", exit.Usage, "web2")
		if !regexp.MustCompile(`(?s)"changed": false.*"changed": true`).MatchString(said) || !c.hasPair("db") || c.hasPair("mail") {
			t.Errorf("want web unchanged, db protected, and mail left alone:\n%s", said)
		}
	})
}

func TestACancelledSwitchoverSaysWhereTheGuestIs(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.sim.SlowCopies(time.Minute)
		move := c.begins(t.Context(), c.nodes["b"].client, "switch web --to host-e --yes") // by way of host-b
		id := c.awaitOperation("switchover", wire.OperationRunning).ID
		elapse(20*time.Second, "web is on host-b, and its replica is being moved")
		c.onA("cancel "+id, 0, "ends when its work has ended")
		move.endsWith(t, exit.Failed, "it was cancelled")
		c.onA("operations -o wide", 0, "web has a replica on host-e; web is on host-b")
	})
}

func TestAHostsRefusalHasTheCurrentNameOfTheGuest(t *testing.T) {
	withWebOn(t, "abf", "", func(t *testing.T, c *cluster) {
		c.onA("stop web --yes", 0, "")
		c.webOn("f", func(d *qemusim.Domain) { d.Config.Name = "shop" })
		elapse(10*time.Second, "the host reports the new name")
		c.onA("start shop --yes", 0, "")
		elapse(time.Minute, "the replica gets the new name")
		c.sim.World().Lock()
		c.sim.World().ReportsStops = true
		c.sim.World().Unlock()
		if err := c.nodes["f"].Suspend(uuidOf("web")); err != nil {
			t.Fatal(err)
		}
		c.onA("switch shop --yes", exit.Refused, "shop is paused on host-f")
	})
}

func TestTheAuditLogNamesTheGuestOfAnOperation(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.onA("stop web --yes --reason tidy", 0, "")
		c.wantSaid("audit", 0, "(stop|shut down) web[^\n]*tidy")
	})
}

func TestADryRunStoresNoOperation(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		for _, line := range []string{"switch web", "stop web", "drain host-f --primaries", "unprotect web", "protect web --replicas 2", "verify web"} {
			c.onA(line+" --dry-run", 0, "")
		}
		c.onA("operations", 0, "no operation has been requested yet")
	})
}
