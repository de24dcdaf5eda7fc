package reserve

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// Shortage says that a guest could not start on the host of one of its replicas.
type Shortage struct {
	Pair     string
	Priority int
	Host     ft.HostID
	Domain   string // the fault domain whose loss would send the guest there, such as "rack r1", or a host's name
	// Missing is what the host is missing for this guest, after the guests that go first have started.
	Missing ft.Compute
}

// Reason describes the shortage in a clause that has no colon.
func (s Shortage) Reason() string {
	if s.Missing.MemoryMiB == 0 { // A failover starts the guest all the same.
		return fmt.Sprintf("it would start, but %s would be %v short after the loss of %s", s.Host, s.Missing, s.Domain)
	}
	return fmt.Sprintf("%s would be %v short to start it after the loss of %s", s.Host, s.Missing, s.Domain)
}

// Shortages returns the guests that could not start on the host after the loss of one fault domain, each once, with the lowest
// priority first. The result is the same for both modes of the policy. It is empty for a host that is dead or has not reported
// its capacity.
func (h *Host) Shortages() []Shortage {
	if h.facts.State == ft.StateDead || h.facts.Capacity.Compute().IsZero() {
		return nil
	}
	if h.covers(h.toStartWorst) {
		return nil
	}
	var all []Shortage
	var ordered []replica
	for _, x := range h.promisedLoads() {
		if h.covers(x.need) {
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

// covers reports whether the host's spare capacity is enough for need.
func (h *Host) covers(need ft.Compute) bool { return need.Max(h.Spare()) == h.Spare() }

// Overflow returns the capacity that the host is missing, summed over the failures for which it reserves.
func (h *Host) Overflow() (sum ft.Compute) {
	for _, x := range h.loads {
		if x.promised > 0 {
			sum = sum.Add(x.need.Sub(h.Spare()).Max(ft.Compute{}))
		}
	}
	return sum
}

// IsBurdenedBy reports whether the removal of a pair's secondary would reduce the host's Overflow by more than the overhead of a
// waiting replica.
func (h *Host) IsBurdenedBy(p *ft.Pair) bool {
	if !p.Mechanism.Has(ft.DiskReplica) || p.Resident {
		return !h.covers(h.toStartWorst)
	}
	i := h.replicaOf(p)
	if i < 0 {
		return false
	}
	return slices.ContainsFunc(h.loads, func(x load) bool {
		f, sends := h.failureOf(x.label, h.replicas[i].from)
		return sends && f == x.failure && !h.covers(x.need)
	})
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
// A guest whose memory does not fit takes nothing, so a smaller one may start after it. A guest that is missing only vCPUs is
// short too, but a failover starts it all the same, so it takes its resources.
func (h *Host) start(ordered []replica, selected func(replica) bool) (short []Shortage) {
	left := h.Spare()
	for _, r := range ordered {
		if !selected(r) {
			continue
		}
		need := ToStart(r.pair)
		missing := missingFor(r.pair.Demand.Compute(), left.Sub(need))
		if missing.MemoryMiB == 0 {
			left = left.Sub(need)
		}
		if !missing.IsZero() {
			short = append(short, Shortage{Pair: r.pair.Name, Priority: r.pair.Priority, Host: h.Name(), Missing: missing})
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
