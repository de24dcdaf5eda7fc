package reserve

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// Shortage says that a guest could not start on the host of one of its replicas.
type Shortage struct {
	Pair   string
	Host   ft.HostID
	Domain string // the fault domain whose loss would send the guest there, such as "rack r1", or a host's name
	// Missing is what the host is missing for this guest, after the guests that go first have started.
	Missing ft.Compute
}

// Reason describes the shortage in a clause that has no colon.
func (s Shortage) Reason() string {
	return fmt.Sprintf("%s would be %v short to start it after the loss of %s", s.Host, s.Missing, s.Domain)
}

// Shortages returns the guests that could not start on the host after the loss of one fault domain, each once, with the lowest
// priority first. The result is the same for both modes of the policy. It is empty for a host that is dead or has not reported
// its capacity.
func (h *Host) Shortages() []Shortage {
	if h.facts.State == ft.StateDead || h.facts.Capacity.Compute().IsZero() {
		return nil
	}
	var all []Shortage
	var ordered []replica
	for _, x := range h.promisedLoads() {
		if spare := h.spare(); x.need.Max(spare) == spare {
			continue
		}
		if ordered == nil {
			ordered = h.inStartOrder()
		}
		domainOf := h.cluster.labels[x.label].domainOf
		for _, s := range h.start(ordered, func(r replica) bool { return r.from != nil && domainOf[r.from.index] == x.domain }) {
			if !slices.ContainsFunc(all, func(o Shortage) bool { return o.Pair == s.Pair }) {
				s.Domain = h.cluster.nameOf(x.failure)
				all = append(all, s)
			}
		}
	}
	position := make(map[string]int, len(ordered))
	for i, r := range ordered {
		position[r.pair.Name] = i
	}
	slices.SortFunc(all, func(a, b Shortage) int { return position[b.Pair] - position[a.Pair] })
	return all
}

// promisedLoads returns the loads for which the host reserves, in the order of the cluster's labels and fault domains.
func (h *Host) promisedLoads() []load {
	all := slices.DeleteFunc(slices.Clone(h.loads), func(x load) bool { return x.promised == 0 })
	slices.SortFunc(all, func(a, b load) int { return cmp.Or(a.label-b.label, a.domain-b.domain) })
	return all
}

// StartOrder compares two guests that compete for capacity. The one with the higher priority goes first, and then the one with
// the lower name, as in ft.StartOrders.Compare.
func StartOrder(a, b *ft.Pair) int {
	return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.Name, b.Name))
}

func (h *Host) inStartOrder() []replica {
	return slices.SortedFunc(slices.Values(h.replicas), func(a, b replica) int { return StartOrder(a.pair, b.pair) })
}

// start simulates the start of the selected replicas in the given order, and returns those that do not fit, without a Domain.
// A guest that does not fit takes nothing, so a smaller one may start after it.
func (h *Host) start(ordered []replica, selected func(replica) bool) (short []Shortage) {
	left := h.spare()
	for _, r := range ordered {
		if !selected(r) {
			continue
		}
		need := ToStart(r.pair)
		if missing := missingFor(r.pair.Demand.Compute(), left.Sub(need)); missing.IsZero() {
			left = left.Sub(need)
		} else {
			short = append(short, Shortage{Pair: r.pair.Name, Host: h.Name(), Missing: missing})
		}
	}
	return short
}

// missingFor returns the negative part of left as a positive amount. It ignores a resource that the demand does not include.
func missingFor(demand, left ft.Compute) (missing ft.Compute) {
	if demand.CPU > 0 {
		missing.CPU = max(0, -left.CPU)
	}
	if demand.MemoryMiB > 0 {
		missing.MemoryMiB = max(0, -left.MemoryMiB)
	}
	return missing
}

// MissingToStart returns what the host is missing to run a pair's guest now, in a failover or a switchover. The reserve for
// other guests counts as available. The result is zero if the guest fits.
func (h *Host) MissingToStart(p *ft.Pair) ft.Compute {
	need := p.Demand.Compute()
	if h.replicaOf(p) >= 0 {
		need = ToStart(p)
	}
	return missingFor(p.Demand.Compute(), h.spare().Sub(need))
}

// MissingToRun returns what the host is missing to run one more guest without using its reserve. The result is zero if the guest
// fits.
func (h *Host) MissingToRun(demand ft.Compute) ft.Compute {
	return missingFor(demand, h.Usage().Free.Sub(demand))
}

// MissingToAdd returns what the host is missing to take a new secondary of a pair and keep its whole reserve. The result is
// zero if the secondary fits.
func (h *Host) MissingToAdd(p *ft.Pair, from *Host) ft.Compute {
	free, _ := h.FreeWith(p, from)
	return missingFor(p.Demand.Compute(), free)
}

// MissingToReplace is like MissingToAdd for a secondary that replaces a lost one, or one that has to leave its host. With
// ft.ReserveOneFailure, a shortage of the reserve must not cost the guest its data redundancy. So only a secondary that
// occupies more than the overhead of a waiting replica can be refused, and it may use the reserve of other guests.
func (h *Host) MissingToReplace(p *ft.Pair, from *Host) ft.Compute {
	switch {
	case h.cluster.policy.Reserve == ft.ReserveEachReplica:
		return h.MissingToAdd(p, from)
	case p.Mechanism.Has(ft.DiskReplica) && !p.Resident:
		return ft.Compute{}
	}
	return missingFor(Waiting(p), h.spare().Sub(Waiting(p)))
}

// FreeWith returns what the host would have free with a new secondary of a pair. afterFailover is what the host would have
// left after the worst failure that sends it the pair's guest, which is never less than free. Both may be negative.
func (h *Host) FreeWith(p *ft.Pair, from *Host) (free, afterFailover ft.Compute) {
	c := h.cluster
	spare, need := h.spare().Sub(Waiting(p)), ToStart(p)
	if !p.Mechanism.Has(ft.DiskReplica) || c.policy.Reserve == ft.ReserveEachReplica {
		free = spare.Sub(need).Sub(h.reservedToStart())
		return free, free
	}
	c.addLabelsOf(p)
	afterFailover = spare
	for l := range c.labels {
		f, sends := h.failureOf(l, from)
		if !sends {
			continue
		}
		var x load
		if i := h.loadOf(f); i >= 0 {
			x = h.loads[i]
		}
		if x.promised > 0 || c.labels[l].isPromisedTo(p, &c.policy) {
			afterFailover = afterFailover.Min(spare.Sub(need).Sub(x.need))
		}
	}
	return afterFailover.Min(spare.Sub(h.reservedToStart())), afterFailover
}
