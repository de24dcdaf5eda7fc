package reserve

import "ftagent/internal/ft"

// This file answers whether a host can take one more guest or secondary.

// MissingToStart returns what the host is missing to boot a pair's guest now, in a failover. The reserve for other guests
// counts as available. The result is zero if the guest fits.
func (h *Host) MissingToStart(p *ft.Pair) ft.Compute { return h.missingToTakeOver(p, Booted(p)) }

// MissingToSwitch is like MissingToStart for a switchover, in which the guest keeps its present size.
func (h *Host) MissingToSwitch(p *ft.Pair) ft.Compute {
	return h.missingToTakeOver(p, p.Demand.Compute())
}

func (h *Host) missingToTakeOver(p *ft.Pair, need ft.Compute) ft.Compute {
	if h.replicaOf(p) >= 0 {
		need = need.Sub(Waiting(p))
	}
	return missingFor(p.Demand.Compute(), h.Spare().Sub(need))
}

// MissingToBoot is like MissingToStart for a guest that is shut off on this host, and so has no replica here.
func (h *Host) MissingToBoot(demand ft.Compute) ft.Compute {
	return missingFor(demand, h.Spare().Sub(demand))
}

// MissingToRun returns what the host is missing to run one more guest without using its reserve. The result is zero if the guest
// fits.
func (h *Host) MissingToRun(demand ft.Compute) ft.Compute {
	return missingFor(demand, h.Usage().Free.Sub(demand))
}

// MissingToAdd returns what the host is missing to take a new secondary of a pair and keep its whole reserve. The result is
// zero if the secondary fits.
func (h *Host) MissingToAdd(p *ft.Pair, from *Host) ft.Compute {
	return h.Try(p, from).Missing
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
	return missingFor(Waiting(p), h.Spare().Sub(Waiting(p)))
}

// Trial is the effect that a new secondary would have on a host. Free and AfterFailover may be negative.
type Trial struct {
	Free ft.Compute // what Usage would return as free
	// AfterFailover is what the host would have left after the worst failure that sends it the guest. It is never less than Free.
	AfterFailover ft.Compute
	Missing       ft.Compute // the result of MissingToAdd
}

// Try returns the effect of a new secondary of a pair, without adding it.
func (h *Host) Try(p *ft.Pair, from *Host) Trial {
	spare := h.Spare().Sub(Waiting(p))
	t := Trial{Free: spare.Sub(h.reservedToStart())}
	if p.Mechanism.Has(ft.DiskReplica) && h.cluster.policy.Reserve == ft.ReserveOneFailure {
		t.AfterFailover = spare.Sub(h.worstLoadWith(p, from))
		t.Free = t.Free.Min(t.AfterFailover)
	} else {
		t.Free = t.Free.Sub(ToStart(p))
		t.AfterFailover = t.Free
	}
	t.Missing = missingFor(p.Demand.Compute(), t.Free)
	return t
}

// worstLoadWith returns the most that a failure which sends a pair's guest to the host would need there, including that guest.
func (h *Host) worstLoadWith(p *ft.Pair, from *Host) (worst ft.Compute) {
	c, need := h.cluster, ToStart(p)
	c.addLabelsOf(p)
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
			worst = worst.Max(x.need.Add(need))
		}
	}
	return worst
}
