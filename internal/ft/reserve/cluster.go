// Package reserve calculates how much memory and how many vCPUs each host must keep free so that guests can start from their
// replicas after a failure, and which guests could not start. The planner, the leader, the hosts' admission checks and ftctl all
// use this one calculation. DESIGN.md explains the rules.
package reserve

import "ftagent/internal/ft"

// Cluster is the reserve of every host in a snapshot. Callers may change it through the methods of its hosts, to see what a
// move would do. That does not change the snapshot. A Cluster is not safe for concurrent use.
type Cluster struct {
	Hosts  []Host // in the order of the snapshot's hosts
	policy ft.Policy
	index  map[ft.HostID]int
	labels []label
}

// Of calculates the reserves of a snapshot. The result refers to the snapshot's hosts and pairs, which must not change
// afterwards.
func Of(s ft.Snapshot) *Cluster {
	c := &Cluster{Hosts: make([]Host, len(s.Hosts)), policy: s.Policy, index: make(map[ft.HostID]int, len(s.Hosts))}
	for i := range s.Hosts {
		c.Hosts[i] = Host{cluster: c, index: i, facts: &s.Hosts[i]}
		c.index[s.Hosts[i].Name] = i
	}
	c.findLabels(s.Pairs)
	for i := range s.Pairs {
		c.addPair(&s.Pairs[i])
	}
	for i := range c.Hosts {
		c.Hosts[i].settleUsed()
	}
	return c
}

// Host returns the host with a name, or nil if the snapshot has none.
func (c *Cluster) Host(name ft.HostID) *Host {
	if i, found := c.index[name]; found {
		return &c.Hosts[i]
	}
	return nil
}

// HostOf returns the host of an instance. It returns nil if the instance is nil or its host is unknown.
func (c *Cluster) HostOf(instance *ft.Instance) *Host {
	if instance == nil {
		return nil
	}
	return c.Host(instance.Host)
}

// addPair counts the instances of a pair on their hosts. A guest that is shut off counts nowhere, because no failover starts it.
func (c *Cluster) addPair(p *ft.Pair) {
	if p.Off != nil {
		return
	}
	from := c.HostOf(p.Primary)
	if from != nil {
		from.used = from.used.Add(p.Demand.Compute().Sub(ft.Compute{MemoryMiB: p.CacheMiB}))
	} else if p.LostOn != "" {
		from = c.Host(p.LostOn)
	}
	for i := range p.Secondaries {
		if h := c.HostOf(&p.Secondaries[i]); h != nil {
			h.Add(p, from)
		}
	}
}

// settleUsed replaces h.used, which so far is the sum of the pairs' running instances, with the use of all guests. Without
// ft.Host.Used, that follows from ft.Host.Free, which counts replicas in full. Free is never negative, so it may hide some of
// the use. The running instances are then a lower bound.
func (h *Host) settleUsed() {
	if !h.facts.Used.IsZero() {
		h.used = h.facts.Used
		return
	}
	free, atLeast := h.facts.Free.Compute(), h.used
	if h.cluster.policy.Reserve == ft.ReserveEachReplica { // Plans in this mode rely on any positive amount in Free.
		if free.CPU > 0 {
			atLeast.CPU = 0
		}
		if free.MemoryMiB > 0 {
			atLeast.MemoryMiB = 0
		}
	}
	notFree := h.facts.Capacity.Compute().Sub(free)
	h.used = atLeast.Max(notFree.Sub(h.waiting).Sub(h.toStartAll))
}

// Shortages returns the guests that could not start after the loss of one fault domain, by host. See Host.Shortages.
func (c *Cluster) Shortages() (all []Shortage) {
	for i := range c.Hosts {
		all = append(all, c.Hosts[i].Shortages()...)
	}
	return all
}

// AnyShortage reports whether Shortages would return anything.
func (c *Cluster) AnyShortage() bool {
	for i := range c.Hosts {
		if len(c.Hosts[i].Shortages()) > 0 {
			return true
		}
	}
	return false
}

// Headroom returns the total size of the additional mirrored guests, with one replica each, that the open hosts can hold while
// all guests can still start after the loss of any one fault domain. It is an upper limit, which small guests come close to.
// It is zero if some guest could not start already.
func (c *Cluster) Headroom() ft.Compute {
	if c.AnyShortage() {
		return ft.Compute{}
	}
	var open []*Host
	var free ft.Compute
	for i := range c.Hosts {
		if h := &c.Hosts[i]; h.facts.Open() && c.labels[0].domainOf[i] >= 0 {
			open = append(open, h)
			free = free.Add(h.Usage().Free.Max(ft.Compute{}))
		}
	}
	most := free
	if c.policy.Reserve == ft.ReserveEachReplica {
		most = ft.Compute{CPU: free.CPU / 2, MemoryMiB: free.MemoryMiB / 2}
	}
	for l := range c.labels {
		if c.labels[l].inPolicy {
			most = most.Min(c.leastLeftAfterLoss(l, open))
		}
	}
	return most
}

// leastLeftAfterLoss returns the capacity that the given hosts have left for new guests after the worst loss of a fault domain
// of the label with index l. All new guests must fit into it, because they either run on the surviving hosts or fail over to them.
func (c *Cluster) leastLeftAfterLoss(l int, hosts []*Host) ft.Compute {
	var total ft.Compute
	taken := make([]ft.Compute, len(c.labels[l].names)) // per fault domain: how much of total its loss takes away
	for _, h := range hosts {
		left := h.Spare()
		if c.policy.Reserve == ft.ReserveEachReplica {
			left = h.Usage().Free
		}
		left = left.Max(ft.Compute{})
		total = total.Add(left)
		if own := c.labels[l].domainOf[h.index]; own >= 0 {
			taken[own] = taken[own].Add(left)
		}
		for _, x := range h.loads {
			if x.label == l && c.policy.Reserve == ft.ReserveOneFailure {
				taken[x.domain] = taken[x.domain].Add(x.need.Min(left))
			}
		}
	}
	least := total
	for _, t := range taken {
		least = least.Min(total.Sub(t))
	}
	return least
}
