package agent_test

import (
	"testing"

	"ftagent/internal/ft"
)

// A report that reaches the leader twice tells its host both times that it was heard. Otherwise the host could pause its
// guests. An older report does not.
func TestAReportThatComesTwice(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		leader := c.leader("b")
		as := c.nodes["f"]
		if as == leader {
			as = c.nodes["a"]
		}
		host := c.pretend(as, leader)
		r := ft.Report{Availability: ft.Availability{Host: as.name, ReportVersion: ft.ReportVersion{Epoch: 1 << 40, Seq: 2}}}
		for i, want := range []bool{true, true, false} {
			if i == 2 {
				r.Availability.ReportVersion.Seq = 1
			}
			if _, err := host.Report(t.Context(), r); (err == nil) != want {
				t.Errorf("report %d: %v, want it accepted: %v", i+1, err, want)
			}
		}
	})
}
