package agent_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

// protectsDBOnF starts the guest db on host-d, and gives it a replica on host-f.
func (c *cluster) protectsDBOnF(gib int64) {
	c.nodes["d"].Start(ft.Guest{UUID: uuidOf("db"), Name: "db", Demand: ft.Resources{CPU: 1, MemoryMiB: gib << 10, DiskGiB: 1}})
	c.awaitReported("db")
	c.answers("protect db --kind mirror --to host-f --yes", 0, "")
}

// awaitDBOnF waits until db serves on host-f. It returns whether web's old process was still there at that moment.
func (c *cluster) awaitDBOnF() (hasOldProcess bool) {
	c.catch(time.Minute, 10*time.Millisecond, "db serves on host-f", func() bool { return slices.Contains(c.sim.Serving(uuidOf("db")), "host-f") })
	c.webOn("f", func(d *qemusim.Domain) { hasOldProcess = d.QEMU != nil && d.QEMU.Run == "postmigrate" })
	return hasOldProcess
}

// host-f has 68 GiB beside its other guests, of which the process that web has left keeps 9 GiB.
func TestAnOldProcessMakesWayOnlyForAGuestThatNeedsItsMemory(t *testing.T) {
	for name, send := range map[string]func(*cluster){
		"switchover": func(c *cluster) { c.answers("switch db --yes", 0, "is running on host-f") },
		"failover":   func(c *cluster) { c.cutPower(c.nodes["d"]) },
	} {
		for gib, wantKept := range map[int64]bool{59: true, 60: false} {
			runWithMirror(t, fmt.Sprintf("%s of %d GiB", name, gib), everyone, "", func(t *testing.T, c *cluster) {
				c.answers("config set policy.reserve one-failure failover.mode auto", 0, "")
				c.leavesHeavyProcess(qemusim.Paging{Frees: 2 * time.Second})
				c.protectsDBOnF(gib)
				c.wantProcessOnF("postmigrate")
				send(c)
				if isKept := c.awaitDBOnF(); isKept != wantKept {
					t.Errorf("web's old process is kept: %v, want %v", isKept, wantKept)
				}
				elapse(15*time.Second, "a harm to the replica has the time to show")
				c.wantProtectedBy(1)
				if c.nodes["b"].Holds(uuidOf("web")) {
					t.Error("the writes of web are still waiting")
				}
			})
		}
	}
}

func TestASwitchoverSparesTheOldProcessOfAGuestWithoutAnAgent(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.answers("config set policy.reserve one-failure", 0, "")
		c.leavesHeavyProcess(qemusim.Paging{})
		c.protectsDBOnF(60)
		c.stop(c.nodes["b"])
		elapse(15*time.Second, "the other hosts notice, and elect a leader if they must")
		code, out, errs := c.typesTo(t.Context(), c.nodes["a"].client, "switch db --yes")
		if said := strings.Join(strings.Fields(errs), " "); code != 1 || !strings.Contains(said, "host-b is not running") {
			t.Errorf("got exit %d, want a refusal that names host-b\n%s%s", code, out, errs)
		}
		c.wantProcessOnF("postmigrate")
	})
}

func TestAGuestIsDegradedIfItsNextBootWouldNotFit(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.webOn("f", func(d *qemusim.Domain) { d.Config.Demand.MemoryMiB = 69 << 10 })
		c.nodes["f"].RaiseEvent(uuidOf("web"))
		c.awaitSaid(20*time.Second, "guests", "host-b would be 1 GiB of memory short")
		c.answers("switch web --yes", 0, "is running on host-b")
	})
}
