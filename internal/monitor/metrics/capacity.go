package metrics

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// This file has the metrics about the memory that hosts keep free for failovers.

var hostMemoryMetric = metric{
	name: "ftagent_host_memory_bytes", labels: []string{"host", "state"},
	help: "Memory of a host that is not dead, by state: used, reserved for failovers, or free. Free is negative if guests have taken a part of the reserve.",
	ofCluster: func(c *Cluster, put put) {
		for i := range c.Status.Hosts {
			h := &c.Status.Hosts[i]
			if h.Usage == nil || h.State == ft.StateDead {
				continue
			}
			put(float64(h.UsedMiB()<<20), string(h.Name), "used")
			put(float64(h.Usage.Reserved.MemoryMiB<<20), string(h.Name), "reserved")
			put(float64(h.Unreserved().MemoryMiB<<20), string(h.Name), "free")
		}
	},
}

var headroomMetric = metric{
	name: "ftagent_headroom_memory_bytes",
	help: "Memory of the additional mirrored guests that the cluster can hold and still survive the loss of any one fault domain.",
	ofCluster: func(c *Cluster, put put) {
		if headroom := c.Status.Headroom; headroom != nil {
			put(float64(headroom.MemoryMiB << 20))
		}
	},
}

// pairsLackingCapacity returns the names of the pairs whose guests are degraded because a replica's host could not start them.
func pairsLackingCapacity(s *overview.Status) map[string]bool {
	pairs, lacking := s.PairsByName(), map[string]bool{}
	for i := range s.Guests {
		if g := &s.Guests[i]; summary.LacksCapacity(g, pairs[g.Pair]) {
			lacking[g.Pair] = true
		}
	}
	return lacking
}
