package ft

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

// ReplicaShortage says that the host of a replica would not have the capacity to start the guest.
type ReplicaShortage struct {
	Host    HostID  `json:"host"`    // the host of the replica
	Missing Compute `json:"missing"` // what the host would be missing, after guests with a higher priority have started
	Reason  string  `json:"reason"`  // the shortage and the failure that would reveal it, in a sentence
}
