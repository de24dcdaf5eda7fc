package agent_test

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/sim/qemusim"
)

const failsBackAfterAMinute = "[failover]\nmode = 'auto'\n[auto]\nfailback = '1m'\n[protect]\nkeep_stale = '1s'\n"

// webStaysOn fails unless web serves on a host for a whole period.
func (c *cluster) webStaysOn(letter string, period time.Duration) {
	c.t.Helper()
	c.throughout(period, func() {
		if err := c.serves(letter); err != nil {
			c.t.Error(err)
		}
	})
}

func TestAGuestReturnsAutomatically(t *testing.T) {
	withWebOn(t, "abcf", failsBackAfterAMinute, func(t *testing.T, c *cluster) {
		c.leavesCleanCopyOnF()
		c.awaitSaid(10*time.Second, "status web", "host-f must stay healthy for another")
		c.webStaysOn("b", 40*time.Second)

		c.onA("config set auto.windows [\"0\\u00200\\u002031\\u002012\\u0020*\"] --yes", 0, "")
		c.awaitSaid(time.Minute, "status web", "it is waiting for a maintenance window")
		c.onA("cordon host-f", 0, "")
		c.onA("config unset auto.windows --yes", 0, "")
		c.awaitSaid(10*time.Second, "status web", "waiting to return automatically; host-f is cordoned")
		c.onA("status -o json", 0, `"awaits_failback": true`)
		c.onA("pause", 0, "")
		c.onA("uncordon host-f", 0, "")
		c.webStaysOn("b", 15*time.Second)
		if c.lacks("f", "web") == nil {
			t.Error("protect.keep_stale has deleted the old images before the failback")
		}

		c.onA("resume", 0, "")
		c.webIsOn("f", "b")
		c.wantNoStaleCopy()
	})
}

func TestAHostThatKeepsFailingCausesNoRepeatedMoves(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, failsBackAfterAMinute, func(t *testing.T, c *cluster) {
		c.leads("c")
		c.leavesCleanCopyOnF()
		c.webIsOn("f", "b")
		for _, leader := range []string{"a", "c", "a"} {
			c.losePower("f")
			c.webIsOn("b", "")
			elapse(30*time.Second, "the outage lasts")
			c.regainPower("f")
			c.settled("a", 6)
			c.leads(leader)
			c.webStaysOn("b", 2*time.Minute)
		}
		c.onA("status web", 0, "because it has failed 4 times")
		if got := c.eventsWhere(isFinishedSwitchover); len(got) != 1 {
			t.Errorf("got the switchovers %+v, want only the first failback", got)
		}
		c.onA("failback web --yes", 0, "web is back on host-f")
	})
}

// Without libvirt's hook, host-f cannot confirm that the failover was clean.
func TestAnAutomaticFailbackOverwritesOnlyACleanCopy(t *testing.T) {
	withWebOn(t, "abcf", failsBackAfterAMinute, func(t *testing.T, c *cluster) {
		c.losePower("f")
		c.webIsOn("b", "")
		c.regainPower("f")
		c.awaitSaid(2*time.Minute, "status web", "only ftctl failback web overwrites its stale copy")
		c.onA("failback --all --yes", exit.Refused, "only ftctl failback web overwrites its stale copy")
		c.webStaysOn("b", 20*time.Second)
		c.onA("failback web --yes", 0, "overwrites the old copy of web")
		c.webIsOn("f", "b")
	})
}

func TestAGuestDoesNotReturnAutomaticallyToItsFailedDisk(t *testing.T) {
	withWebOn(t, "abcf", failsBackAfterAMinute, func(t *testing.T, c *cluster) {
		c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.FailDisks() })
		c.webIsOn("b", "")
		c.awaitSaid(time.Minute, "failback --all --dry-run", "its disk on host-f has failed")
		c.awaitSaid(time.Minute, "discard --all --dry-run", "web on host-f") // It is listed once web has a new replica.
		c.onA("discard web host-f --yes", 0, "was deleted")
		c.webStaysOn("b", 90*time.Second)
		c.onA("status web", 0, "its disk or its start has failed on host-f")
		c.onA("failback web --yes", 0, "web is back on host-f")
	})
}

// An automatic failback must undo neither a step of ftctl switch nor ftctl rebalance --switch.
func TestOperatorsMovesAreNotUndone(t *testing.T) {
	withThreeMirrored(t, func(c *cluster) {
		if out := c.onA("rebalance --switch --dry-run", 0, ""); !strings.Contains(out, "moves from") {
			c.t.Fatalf("want a switchover while auto.failback is off, got %s", out)
		}
		c.onA("config set auto.failback 1s --yes", 0, "")
		c.onA("rebalance --switch --dry-run", 0, "nothing to do")
		c.sim.SlowCopies(70 * time.Second)
		c.onA("switch web --to host-e --yes", 0, "via host-b")
		c.webStaysOn("e", 70*time.Second)
		if got := c.eventsWhere(func(e ft.Event) bool { return strings.Contains(e.Text, "failback of") }); len(got) > 0 {
			c.t.Errorf("got %+v, want no failback", got)
		}
	})
}
