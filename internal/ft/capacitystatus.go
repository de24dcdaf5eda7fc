package ft

import "slices"

// This file has the types in which orders and the status describe the capacity that hosts keep free for failovers. The package
// reserve does the calculation.

// ReservePolicy is the part of the Policy that a host needs to calculate its own reserve. It is the zero value with
// ReserveEachReplica.
type ReservePolicy struct {
	Mode       ReserveMode `json:"mode"`           // policy.reserve
	Separation Level       `json:"separation"`     // the level of the fault domains that can fail
	Keys       []string    `json:"keys,omitempty"` // the other labels whose fault domains can fail
}

// ReservePolicy returns the part of the policy that the leader sends with an order.
func (p Policy) ReservePolicy() ReservePolicy {
	if p.Reserve == ReserveEachReplica {
		return ReservePolicy{}
	}
	return ReservePolicy{Mode: p.Reserve, Separation: p.Separation, Keys: p.Keys}
}

// WithoutCompute returns r without the resources that Compute returns. Huge pages, storage and network remain.
func (r Resources) WithoutCompute() Resources {
	r.CPU = 0
	r.MemoryMiB = r.HugeMiB
	return r
}

// HostUsage divides the vCPUs of a host, and its memory outside of huge pages, into three parts that add up to its capacity.
type HostUsage struct {
	Used     Compute `json:"used"`     // what running guests and running secondaries use
	Reserved Compute `json:"reserved"` // what the host keeps for the guests whose replicas it holds
	// What is left for more guests. It is negative if running guests have taken a part of the reserve.
	Free Compute `json:"free"`
	// The fault domain whose loss would start the most memory on the host, such as `rack r1`. Omitted if no failure would start
	// a guest there.
	WorstDomain string `json:"worst_domain,omitempty"`
	// The storage, in GiB, that is kept for the growth of thin disks. It is not part of the host's `free`. Omitted if there is none.
	ReservedDiskGiB int64 `json:"reserved_disk_gib,omitempty"`
}

// Unreserved returns the resources of a host that are neither used nor reserved. Its memory and vCPUs may be negative.
func (h *HostStatus) Unreserved() Resources {
	if h.Usage == nil {
		return h.Free
	}
	return h.Free.WithoutCompute().Add(Resources{CPU: h.Usage.Free.CPU, MemoryMiB: h.Usage.Free.MemoryMiB})
}

// UsedMiB returns the memory that is in use on a host, including huge pages. It requires Usage.
func (h *HostStatus) UsedMiB() int64 {
	return h.Usage.Used.MemoryMiB + h.Capacity.HugeMiB - h.Free.HugeMiB
}

// CountDiskReserve sets Usage.ReservedDiskGiB from the guests and replicas that the host has reported.
func (h *HostStatus) CountDiskReserve(guests []Guest) {
	if h.Usage == nil {
		return
	}
	var reserved int64
	for i := range guests {
		if guests[i].State.Active() {
			reserved += guests[i].ReserveGiB()
		}
	}
	h.Usage.ReservedDiskGiB = max(0, min(reserved, h.Capacity.DiskGiB-h.Free.DiskGiB))
}

// ReplicaShortage says that the host of a replica would not have the capacity to start the guest.
type ReplicaShortage struct {
	Host    HostID  `json:"host"`    // the host of the replica
	Missing Compute `json:"missing"` // what the host would be missing, after guests with a higher priority have started
	Reason  string  `json:"reason"`  // the shortage and the failure that would reveal it, in a sentence
}

// ShortageOn returns the shortage of the pair's replica on a host, or nil if that host has enough capacity.
func (l *PairStatus) ShortageOn(host HostID) *ReplicaShortage {
	if i := slices.IndexFunc(l.Shortages, func(s ReplicaShortage) bool { return s.Host == host }); i >= 0 {
		return &l.Shortages[i]
	}
	return nil
}

// impactWithout is like FailureImpact for the loss of the hosts for which gone is true, and also considers whether a surviving
// replica's host has the memory to start the guest. A shortage of vCPUs does not keep a guest from starting.
func (l *PairStatus) impactWithout(gone func(HostID) bool) FailureImpact {
	impact := l.FailureImpact(l.Primary != nil && l.secondarySurvives(gone))
	if impact != ImpactRestarts || len(l.Shortages) == 0 {
		return impact
	}
	goneOrFull := func(h HostID) bool {
		shortage := l.ShortageOn(h)
		return gone(h) || shortage != nil && shortage.Missing.MemoryMiB > 0
	}
	if l.secondarySurvives(goneOrFull) {
		return impact
	}
	return ImpactNoMemory
}
