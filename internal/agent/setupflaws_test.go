package agent_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/sim/virtsim"
)

// awaitFlaw waits until web is degraded by the given flaw, or protected if that is empty.
func (c *cluster) awaitFlaw(want overview.Flaw) {
	c.t.Helper()
	level := overview.ProtectionLevelDegraded
	if want == "" {
		level = overview.ProtectionLevelProtected
	}
	c.awaitLine(2*time.Minute, "web", "is "+string(level)+" "+string(want), func(g *overview.GuestStatus) bool {
		return g.Protection == level && g.IfLost.Flaw == want
	})
}

// hookless is a libvirt that starts any guest, because ftagent's hook is not installed.
type hookless struct{ *virtsim.Host }

// hookRefusals has, by *virtsim.Host, the error with which a hookless libvirt fails each start instead.
var hookRefusals sync.Map

func (h hookless) TryStart(context.Context, string, string) (string, error) {
	stored, _ := hookRefusals.Load(h.Host)
	refusal, _ := stored.(string)
	return refusal, nil
}

func TestAGuestThatIsDegradedByItsSetupStillMovesAndFailsOver(t *testing.T) {
	const nvdimm = "its memory device (nvdimm) stores data that is not replicated"
	withAddressHooks(t, everyone, ft.MechanismMirror, func(_ *testing.T, c addressCluster) {
		awaitBothReplicas := func() {
			c.awaitLine(2*time.Minute, "web", "is degraded with both replicas", func(g *overview.GuestStatus) bool {
				return g.IfLost.Flaw == overview.FlawDevice && ft.CountInSync(g.Replicas) == 2
			})
		}
		c.answers("protect web --replicas 2 --yes", 0, "web is protected by 2 replicas")
		c.webOn("f", func(d *qemusim.Domain) { d.Config.Unfit = nvdimm })
		c.awaitFlaw(overview.FlawDevice)
		c.answers("status web", 0, nvdimm)
		c.answers("drain host-f --primaries --yes", 0, "")
		c.answers("drain host-f --abort --yes", 0, "")
		c.answers("switch web --to host-e --yes", 0, "")
		awaitBothReplicas()
		c.answers("maintain host-e --each true --yes", 0, "")
		c.answers("switch web --to host-e --yes", 0, "")
		awaitBothReplicas()

		c.powerOff("e")
		c.awaitLine(2*time.Minute, "web", "is failed over", func(g *overview.GuestStatus) bool {
			return g.State == overview.ServiceRunning && g.Host != "host-e" && ft.CountInSync(g.Replicas) == 2
		})
		// If web now runs on one of the two remaining voters, the status names that graver reason first.
		c.answers("voters replace host-e host-f --yes", 0, "")
		c.awaitLine(2*time.Minute, "web", "still has its flaw", func(g *overview.GuestStatus) bool {
			return g.IsReplicated() && strings.Contains(g.Reason, nvdimm)
		})
	})
}

func TestAFailoverThatWouldWaitForAnOperator(t *testing.T) {
	withAddressHooks(t, everyone, ft.MechanismMirror, func(_ *testing.T, c addressCluster) {
		for _, tt := range []struct{ begin, reason, end string }{
			{"pause", "the cluster is paused", "resume"},
			{"config set failover.mode off", "failover.mode is off", "config set failover.mode auto"},
		} {
			c.answers(tt.begin, 0, "")
			c.awaitFlaw(overview.FlawOperator)
			c.answers("check", 1, tt.reason+", so its failover would wait for an operator")
			c.answers("status web", 0, "ftctl "+tt.end)
			c.answers(tt.end, 0, "")
			c.awaitFlaw("")
		}
		c.answers("protect web --require-watchdog --yes", 0, "")
		c.awaitFlaw(overview.FlawOperator)

		c.answers("config set failover.mode confirm", 0, "")
		c.awaitFlaw("")
		for _, command := range []string{"status", "guests", "protect web --yes"} {
			c.answers(command, 0, "failovers wait for an operator")
		}
		c.answers("check", 1, "failovers wait for an operator") // Other pairs of this cluster are misplaced.
		c.answers("status web", 0, "its failover waits for an operator")
	})
}

func TestALibvirtHookThatDoesNotWorkDegradesTheGuest(t *testing.T) {
	withAddressHooks(t, "abdf", ft.MechanismMirror, func(_ *testing.T, c addressCluster) {
		n := c.nodes["f"]
		n.hasNoLibvirtHook = true
		c.stop(n)
		c.start("f")
		c.awaitFlaw(overview.FlawLibvirtHook)
		c.answers("status web", 0, "libvirt hook does not work on host-f")
	})
}

func TestATransientGuestIsDegradedUntilItIsDefined(t *testing.T) {
	withRequired(t, func(_ *testing.T, c *cluster) {
		var definition *qemusim.Definition
		c.onWeb("f", func(d *qemusim.Domain) { definition, d.Config = d.Config, nil })
		c.awaitFlaw(overview.FlawTransient)
		c.onA("status web", 0, "run virsh define on host-f")
		c.onWeb("f", func(d *qemusim.Domain) { d.Config = definition })
		c.awaitFlaw("")
	})
}

func TestSharedDisksWithoutAFenceDeviceDegradeTheGuest(t *testing.T) {
	withCreatedWeb(t, "abf", addSharedDisk, func(_ *testing.T, c *cluster) {
		c.awaitFlaw(overview.FlawOperator)
		c.onA("status web", 0, "it has shared disks and host-f has no fence device")
	})
}
