package view

import (
	"time"

	"ftagent/internal/leader"
)

const (
	// pacePerDomain is a few times what one reported domain adds to the CPU time of a view and a Step.
	pacePerDomain = 50 * time.Microsecond
	// paceMax limits the delay that Pace adds to each stage of a failover.
	paceMax = leader.ReportGap
)

// Pace returns how long the leader collects news after a Step before it begins the next one, and for how long requests may
// share a view whose inputs are unchanged. It grows with the cluster as the cost of a view does, so a burst of reports and commits
// cannot occupy the leader completely. It is 20 ms for 200 guests with one replica each, and 0.2 s for 2,000.
func Pace(reports []Received) time.Duration {
	domains := 0
	for i := range reports {
		domains += len(reports[i].Report.Guests)
	}
	return min(time.Duration(domains)*pacePerDomain, paceMax)
}
