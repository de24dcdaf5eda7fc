package agent_test

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// While a voter has an agent of the released version, the leader writes nothing that this agent could not store, and
// status names the voter. After its upgrade the ledger is raised.
func TestAnOlderVoterHoldsTheLedgerBack(t *testing.T) {
	withFences(t, "", func(t *testing.T, c *cluster) {
		cl := c.nodes["b"].client
		old := c.other(c.leader("b"), c.nodes["b"], c.nodes["d"], c.nodes["f"])
		c.kill(old)
		lead := c.leader("b")
		as := c.pretend(old, lead)
		tell := func() {
			r := ft.Report{Version: "1.0", Availability: ft.Availability{Host: old.name, ReportVersion: ft.ReportVersion{Epoch: old.epoch, Seq: 1 << 40}}}
			if _, err := as.Report(t.Context(), r); err != nil {
				t.Fatal(err)
			}
		}
		tell()
		s, err := cl.Status(t.Context())
		named := false
		for _, a := range s.Alarms {
			named = named || a.Code == ft.AlarmVersion && a.Host == old.name && strings.Contains(a.Text, "(1.0) is older")
		}
		if err != nil || !named {
			t.Errorf("%v: %+v, want an alarm that names %s", err, s.Alarms, old.name)
		}
		_, err = cl.Fence(t.Context(), wire.FenceRequest{Host: "host-f", By: "ann"})
		wantFault(t, "fence with an older voter", err, ft.FaultRefused, "the agent of a voter is too old to store this in the cluster state: "+string(old.name))

		c.isolate(old, false)
		old.epoch++
		c.run(old)
		c.within(time.Minute, "host-f can be fenced", func() error {
			_, err := cl.Fence(t.Context(), wire.FenceRequest{Host: "host-f", By: "ann"})
			return err
		})
		c.settledWith("b", func(s ft.Status) bool {
			for _, a := range s.Alarms {
				if a.Code == ft.AlarmVersion {
					return false
				}
			}
			return true
		})
	})
}
