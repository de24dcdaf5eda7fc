package agent_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// operationsBy returns the operations that a rule or auto.failback has submitted.
func (c *cluster) operationsBy(by string) []wire.OperationStatus {
	c.t.Helper()
	list, err := c.nodes["a"].client.Operations(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	return slices.DeleteFunc(list.Operations, func(o wire.OperationStatus) bool { return o.By != by })
}

// awaitOperationsBy waits until the operations of a submitter have exactly the given states, and returns the ID of the last one.
func (c *cluster) awaitOperationsBy(by string, states ...wire.OperationState) string {
	c.t.Helper()
	var all []wire.OperationStatus
	c.within(3*time.Minute, "the operations by "+by, func() error {
		all = c.operationsBy(by)
		if !slices.EqualFunc(all, states, func(o wire.OperationStatus, want wire.OperationState) bool { return o.State == want }) {
			return fmt.Errorf("got %+v, want the states %v", all, states)
		}
		return nil
	})
	return all[len(all)-1].ID
}

// wantEventsAbout requires the number of events whose text has one of some phrases.
func (c *cluster) wantEventsAbout(want int, phrases ...string) {
	c.t.Helper()
	got := c.eventsWhere(func(e ft.Event) bool {
		return slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(e.Text, phrase) })
	})
	if len(got) != want {
		c.t.Errorf("got the events %+v, want %d", got, want)
	}
}

func TestACancelledOperationOfARuleIsUndone(t *testing.T) {
	withUnprotectedWebOn(t, "abf", "", func(t *testing.T, c *cluster) {
		c.awaitLedgerVersion(c.voters, ft.LedgerNewest)
		c.sim.SlowCopies(time.Minute)
		c.onA("rule set web --delay 10s --yes", 0, "")
		id := c.awaitOperationsBy(ft.RuleBy, wire.OperationRunning)
		c.awaitLine(time.Minute, "web", "is copied", summary.FirstCopy)
		c.onA("cancel --abort-running "+id, 0, "")
		c.awaitLine(2*time.Minute, "web", "is given up", lineIsRefused)
		elapse(80*time.Second, "a refused check would be repeated")
		c.awaitOperationsBy(ft.RuleBy, wire.OperationCancelled)
		if err := c.webIsOrdinaryOn("f"); err != nil {
			t.Error(err)
		}
	})
}

func TestARuleStoresNoOperationForARefusedGuest(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		for _, letter := range "abcd" {
			c.onA("cordon host-"+string(letter), 0, "")
		}
		c.onA("rule set web --delay 10s --yes", 0, "")
		c.awaitLine(30*time.Second, "web", "has no place", lineIsRefused)
		c.onA("uncordon host-b", 0, "")
		c.awaitOperationsBy(ft.RuleBy, wire.OperationDone)
		c.wantEventsAbout(2, "the request to protect web")
	})
}

func TestARuleOutlastsItsLeader(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		c.leads("c")
		c.sim.SlowCopies(20 * time.Second)
		c.onA("rule set web --replicas 2 --delay 10s --yes", 0, "")
		c.awaitLine(time.Minute, "web", "is copied", summary.FirstCopy)
		c.leads("a")
		c.awaitLine(2*time.Minute, "web", "has two replicas", func(g *overview.GuestStatus) bool { return lineIsProtected(g) && g.Wanted == 2 })
	})
}

// withAutomaticFailback runs f while an operation with the given ID copies web from host-f to its preferred host, host-d.
func withAutomaticFailback(t *testing.T, copyTime time.Duration, f func(c *cluster, id string)) {
	t.Helper()
	withWebOn(t, "abdf", "[auto]\nfailback = '1s'\n", func(_ *testing.T, c *cluster) {
		c.sim.SlowCopies(copyTime)
		c.onA("protect web --prefer host-d --yes", 0, "")
		c.awaitSaid(time.Minute, "status web", "its disks are being copied to host-d")
		f(c, c.awaitOperationsBy(ft.AutoBy, wire.OperationRunning))
	})
}

func TestAnAutomaticFailbackIsOneOperation(t *testing.T) {
	withAutomaticFailback(t, 20*time.Second, func(c *cluster, id string) {
		c.onA("operations", 0, id)
		c.awaitOperationsBy(ft.AutoBy, wire.OperationDone)
		c.webIsOn("d", "")
		c.wantEventsAbout(2, "fail web back", "the failback of")
	})
}

func TestACancelledAutomaticFailbackDoesNotBeginAgain(t *testing.T) {
	withAutomaticFailback(t, 20*time.Second, func(c *cluster, id string) {
		c.onA("cancel "+id, 0, "")
		c.webStaysOn("f", 40*time.Second)
		c.awaitOperationsBy(ft.AutoBy, wire.OperationCancelled)
		c.onA("status web", 0, "the next attempt is in")
		c.wantEventsAbout(2, "fail web back", "the failback of")
	})
}

func TestADrainReplacesAnAutomaticFailback(t *testing.T) {
	withAutomaticFailback(t, time.Hour, func(c *cluster, _ string) {
		c.sim.SlowCopies(time.Second)
		began := time.Now()
		c.onA("drain host-f --primaries --yes", 0, "")
		if took := time.Since(began); took > time.Minute {
			c.t.Errorf("the drain took %v, want it not to wait for the failback's copy", took)
		}
		c.awaitOperationsBy(ft.AutoBy, wire.OperationCancelled, wire.OperationDone)
		c.webIsOn("d", "")
	})
}

func TestASwitchoverReplacesAnAutomaticFailback(t *testing.T) {
	withAutomaticFailback(t, time.Hour, func(c *cluster, _ string) {
		c.sim.SlowCopies(time.Second)
		began := time.Now()
		c.onA("switch web --yes", 0, "")
		if took := time.Since(began); took > time.Minute {
			c.t.Errorf("the switchover took %v, want it not to wait for the failback's copy", took)
		}
		c.webIsOn("b", "f")
		c.awaitOperationsBy(ft.AutoBy, wire.OperationCancelled)
	})
}
