package agent_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// eventsWhere returns the cluster's events that meet a condition.
func (c *cluster) eventsWhere(matches func(ft.Event) bool) (all []ft.Event) {
	c.t.Helper()
	for e, err := range c.nodes["a"].client.Events(c.t.Context(), wire.EventFilter{}) {
		if err != nil {
			c.t.Fatal(err)
		}
		if matches(e) {
			all = append(all, e)
		}
	}
	return all
}

func isFinishedSwitchover(e ft.Event) bool { return e.Switch && e.Outcome == ft.OutcomeDone }

// wantNoStaleCopy fails unless the status lists no stale copy.
func (c *cluster) wantNoStaleCopy() {
	c.t.Helper()
	if s, err := c.nodes["a"].client.Status(c.t.Context()); err != nil || len(s.StaleCopies) > 0 {
		c.t.Errorf("got the stale copies %+v, %v; want none", s.StaleCopies, err)
	}
}

func TestFailbackAfterAFailover(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		c.onA("failback web", 0, "nothing to do")
		c.leavesCleanCopyOnF()
		c.onA("status web", 0, "ftctl failback web returns it to host-f")
		c.onA("failback", exit.Usage, "name a GUEST, or use --all")
		c.onA("failback --all nowhere", exit.Usage, "is not a host")
		c.onA("failback host-f", exit.Usage, "run ftctl failback --all host-f")
		c.onA("failback vm-1", exit.Usage, "no preferred host")
		c.onA("failback --all rack=fd1", 0, "nothing to do")
		c.onA("failback web --dry-run", 0, "update its old images")
		c.onA("failback web", exit.Usage, "nothing was done")
		c.onA("cordon host-f", 0, "")
		c.onA("failback web --yes", exit.Refused, "web cannot return to host-f; host-f is cordoned")
		c.onA("failback --all --yes", exit.Refused, "no guest can return")
		c.onA("uncordon host-f", 0, "")
		c.onA("pause", 0, "")
		c.onA("failback web --dry-run", exit.Refused, "paused")
		c.onA("resume", 0, "")
		c.webIsOn("b", "")

		stop := c.watchStatus(func(_ *overview.Status, g *overview.GuestStatus) error {
			if g.Protection != overview.ProtectionLevelProtected {
				return fmt.Errorf("it is %s", g.Protection)
			}
			return nil
		})
		c.onA("failback --all host-f --yes --reason repaired", 0, "web is back on host-f")
		stop()
		c.webIsOn("f", "b")
		c.wantNoStaleCopy()
		if got := c.eventsWhere(isFinishedSwitchover); len(got) != 1 {
			t.Errorf("got the switchovers %+v, want one", got)
		}
		c.onA("failback --all --yes -o json", 0, `"changed": false`)
	})
}

// host-e is in the rack of host-f, so web returns through its replica's host.
func TestAFailbackContinuesWithoutItsCommandAndItsLeader(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.leads("c")
		c.onA("protect web --prefer host-e --yes", 0, "")
		c.onA("failback web --dry-run -o json", 0, `"via": "host-b"`)
		c.sim.SlowCopies(20 * time.Second)
		interrupted, cancel := context.WithCancel(t.Context())
		defer time.AfterFunc(15*time.Second, cancel).Stop()
		c.expects(interrupted, "failback web --yes", exit.Interrupted, "the failback continues")
		c.onA("status web", 0, "its disks are being copied to host-e")
		c.leads("a")
		c.webIsOn("e", "b")
		c.awaitLine(time.Minute, "web", "has finished its failback", func(g *overview.GuestStatus) bool { return g.Failback.State == ft.FailbackDone })
	})
}

func TestAFailbackThatCannotFinishEnds(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.onA("protect web --prefer host-d --yes", 0, "")
		c.sim.SlowCopies(20 * time.Second)
		c.nodes["d"].FailStarts(errors.New("out of luck"))
		c.onA("failback web --yes", exit.Failed, "out of luck")
		c.webIsOn("f", "b")
		c.nodes["d"].FailStarts(nil)

		defer time.AfterFunc(5*time.Second, func() { c.onA("cancel", 0, "1 failback is cancelled") }).Stop()
		c.onA("failback web --yes", exit.Failed, "it was cancelled, by ann")
		c.webIsOn("f", "d")
		c.throughout(20*time.Second, func() { c.webIsOn("f", "d") })

		c.sim.World().Lock()
		c.sim.World().ReportsStops = true
		c.sim.World().Unlock()
		if err := c.nodes["f"].Suspend(uuidOf("web")); err != nil {
			t.Fatal(err)
		}
		c.awaitSaid(time.Minute, "failback --all --dry-run", "web cannot return to host-d; it is paused")
	})
}

// web starts after db, and mail has the highest priority. Only mail needs a copy, so the others must wait for it.
func TestFailbackKeepsTheStartOrderAndTheLimits(t *testing.T) {
	withThreeMirrored(t, func(c *cluster) {
		c.onA("config set policy.limits.cluster 1 --yes", 0, "")
		c.onA("protect mail --priority 5 --prefer host-a --yes", 0, "")
		c.onA("protect db --prefer host-d --yes", 0, "")
		c.onA("protect web --prefer host-b --yes", 0, "")
		c.sim.SlowCopies(10 * time.Second)
		c.onA("failback web db mail --yes", 0, "3 guests return")
		var got []string
		for _, e := range c.eventsWhere(func(e ft.Event) bool { return e.Switch }) {
			got = append(got, e.Pair+" "+e.Outcome)
		}
		if want := []string{"mail begun", "mail done", "db begun", "db done", "web begun", "web done"}; !slices.Equal(got, want) {
			c.t.Errorf("got the switchovers %q, want %q", got, want)
		}
	})
}

func TestFailbackStaysWithinTheLimits(t *testing.T) {
	withThreeMirrored(t, func(c *cluster) {
		c.onA("config set policy.limits.host_in 1 --yes", 0, "")
		c.onA("protect mail --prefer host-d --yes", 0, "")
		c.onA("protect db --prefer host-d --yes", 0, "")
		c.onA("failback --all --yes", 0, "no disks to copy")
		var got []string
		for _, e := range c.eventsWhere(func(e ft.Event) bool { return e.Switch }) {
			got = append(got, e.Outcome)
		}
		if want := []string{"begun", "done", "begun", "done"}; !slices.Equal(got, want) {
			c.t.Errorf("got the switchovers %q, want one at a time", got)
		}
	})
}

func TestFailbackAfterADrain(t *testing.T) {
	withTwoReplicas(t, func(t *testing.T, c *cluster) {
		c.onA("drain host-f --primaries --yes", 0, "")
		c.onA("drain --abort host-f --yes", 0, "to move 1 guest back, run ftctl failback --all host-f")
		c.onA("failback --all host-f --yes", 0, "copy its disks")
		c.onA("status web --exit-code", 0, "")
		c.webIsOn("f", "")
	})
}

func TestFailbackOfAGuestThatIsOff(t *testing.T) {
	withFileStats(t, "abcf", func(t *testing.T, c *cluster) {
		c.onA(protectWeb, 0, "")
		c.onA("stop web --yes", 0, "")
		c.onA("protect web --prefer host-c --yes", 0, "")
		c.onA("failback web --yes", 0, "web is back on host-c")
		c.onA("events", 0, "web is now on host-c, and stays shut off")
		c.onA("start web", 0, "web runs on host-c")
	})
}

func TestFailbackOfACOLOPair(t *testing.T) {
	withWebAs(t, ft.MechanismCOLO, "[protect]\nrestore = false\n[auto]\nfailback = '1s'\n", func(t *testing.T, c *cluster) {
		c.onA("protect web --prefer host-d --yes", 0, "")
		c.awaitSaid(time.Minute, "status web", "only mirrored guests with local disks return automatically")
		c.onA("failback web --yes", 0, "web is back on host-d")
		c.webIsOn("d", "")
	})
}
