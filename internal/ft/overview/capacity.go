package overview

import (
	"slices"

	"ftagent/internal/ft"
)

// HostUsage divides the vCPUs of a host, and its memory outside of huge pages, into three parts that add up to its capacity.
type HostUsage struct {
	Used     ft.Compute `json:"used"`     // what running guests and running secondaries use
	Reserved ft.Compute `json:"reserved"` // what the host keeps for the guests whose replicas it holds
	// What is left for more guests. It is negative if running guests have taken a part of the reserve.
	Free ft.Compute `json:"free"`
	// The fault domain whose loss would start the most memory on the host, such as `rack r1`. Omitted if no failure would start
	// a guest there.
	WorstDomain string `json:"worst_domain,omitempty"`
	// The storage, in GiB, that is kept for the growth of thin disks. It is not part of the host's `free`. Omitted if there is none.
	ReservedDiskGiB int64 `json:"reserved_disk_gib,omitempty"`
}

// Unreserved returns the resources of a host that are neither used nor reserved. Its memory and vCPUs may be negative.
func (h *HostStatus) Unreserved() ft.Resources {
	if h.Usage == nil {
		return h.Free
	}
	return h.Free.WithoutCompute().Add(ft.Resources{CPU: h.Usage.Free.CPU, MemoryMiB: h.Usage.Free.MemoryMiB})
}

// UsedMiB returns the memory that is in use on a host, including huge pages. It requires Usage.
func (h *HostStatus) UsedMiB() int64 {
	return h.Usage.Used.MemoryMiB + h.Capacity.HugeMiB - h.Free.HugeMiB
}

// CountDiskReserve sets Usage.ReservedDiskGiB from the guests and replicas that the host has reported.
func (h *HostStatus) CountDiskReserve(guests []ft.Guest) {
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

// ShortageOn returns the shortage of the pair's replica on a host, or nil if that host has enough capacity.
func (l *PairStatus) ShortageOn(host ft.HostID) *ft.ReplicaShortage {
	if i := slices.IndexFunc(l.Shortages, func(s ft.ReplicaShortage) bool { return s.Host == host }); i >= 0 {
		return &l.Shortages[i]
	}
	return nil
}

// impactWithout is like FailureImpact for the loss of the hosts for which gone is true, and also considers whether a surviving
// replica's host has the memory to start the guest. A shortage of vCPUs does not keep a guest from starting.
func (l *PairStatus) impactWithout(gone func(ft.HostID) bool) FailureImpact {
	impact := l.FailureImpact(l.Primary != nil && l.secondarySurvives(gone))
	if impact != ImpactRestarts || len(l.Shortages) == 0 {
		return impact
	}
	goneOrFull := func(h ft.HostID) bool {
		shortage := l.ShortageOn(h)
		return gone(h) || shortage != nil && shortage.Missing.MemoryMiB > 0
	}
	if l.secondarySurvives(goneOrFull) {
		return impact
	}
	return ImpactNoMemory
}

// ShortagesByPair returns the Shortages of each pair that has any.
func (s *Status) ShortagesByPair() map[string][]ft.ReplicaShortage {
	all := map[string][]ft.ReplicaShortage{}
	for i := range s.Pairs {
		if p := &s.Pairs[i]; len(p.Shortages) > 0 {
			all[p.Name] = p.Shortages
		}
	}
	return all
}
