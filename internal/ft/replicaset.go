package ft

import "slices"

// A mirrored guest can have several replicas. Each has a generation, a serial number that distinguishes it from earlier replicas
// on the same host. The guest's pair metadata (Replication) is stored in two forms. A single replica is described by the fields
// Generation, Peer and Ports. Otherwise the field Set lists all replicas. Only this file, the events that change the metadata and
// the XML codec use Set. All other code reads one list, from Replicas or Listed.

// MaxReplicas is how many replicas a mirrored guest can have.
const MaxReplicas = 3

// Replica is an entry for one replica in the pair metadata of its guest.
type Replica struct {
	Generation int `json:"generation"`
	Peer
	Ports Ports `json:"ports,omitzero"`
	// Outdated is true if the guest no longer writes to the replica. The entry is kept because a resync can reuse the replica's
	// images.
	Outdated bool `json:"outdated,omitempty"`
	// Uncompared is true if the replica reuses old images that have not been compared with the guest's disks yet.
	Uncompared bool `json:"uncompared,omitempty"`
}

// Replicas is a list of replicas of one guest, each on a different host.
type Replicas []Replica

// Where returns the replicas for which matches is true.
func (all Replicas) Where(matches func(Replica) bool) (selected Replicas) {
	for _, r := range all {
		if matches(r) {
			selected = append(selected, r)
		}
	}
	return selected
}

// Current returns the replicas that are not outdated.
func (all Replicas) Current() Replicas { return all.Where(func(r Replica) bool { return !r.Outdated }) }

// First returns the first replica, or the zero value if the list is empty.
func (all Replicas) First() Replica {
	if len(all) == 0 {
		return Replica{}
	}
	return all[0]
}

// On returns the replica on host h, or the zero value if there is none.
func (all Replicas) On(h HostID) Replica {
	for i := range all {
		if all[i].Host == h {
			return all[i]
		}
	}
	return Replica{}
}

// NotOn returns the replicas on hosts other than h.
func (all Replicas) NotOn(h HostID) Replicas {
	return all.Where(func(r Replica) bool { return r.Host != h })
}

// Generations returns the distinct generations of the replicas, in ascending order.
func (all Replicas) Generations() (numbers []int) {
	for _, r := range all {
		numbers = append(numbers, r.Generation)
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// Has reports whether one of the replicas has the given generation.
func (all Replicas) Has(generation int) bool { return slices.Contains(all.Generations(), generation) }

// withChange returns a copy of the list with change applied to each replica.
func (all Replicas) withChange(change func(*Replica)) Replicas {
	all = slices.Clone(all)
	for i := range all {
		change(&all[i])
	}
	return all
}

// Replicas returns all replicas that a primary's metadata lists. If the guest runs standalone, that is, without a replica, they
// are all returned as outdated.
func (m Replication) Replicas() Replicas {
	// m.State is the stored Protection, and its method State converts it to a ReplicationState.
	return m.Listed().withChange(func(r *Replica) { r.Outdated = r.Outdated || !m.State.State().HasReplica() })
}

// CurrentOn is Replicas().Current().On(h), without copies of the list.
func (m Replication) CurrentOn(h HostID) Replica {
	for _, r := range m.Listed() {
		if r.Host == h && !r.Outdated && m.State.State().HasReplica() {
			return r
		}
	}
	return Replica{}
}

// HasSet reports whether the guest has, or has had, several replicas, which are called its set. Such a guest loses and gains each
// replica separately, whereas a new replica of any other guest replaces the old one.
func (m Replication) HasSet() bool { return m.Set != nil }

// Listed is like Replicas, but does not mark the replicas of a standalone guest as outdated. The caller must not modify the result.
func (m Replication) Listed() Replicas {
	if m.HasSet() || m.Peer.Host == "" {
		return m.Set
	}
	return Replicas{{Generation: m.Generation, Peer: m.Peer, Ports: m.Ports, Uncompared: m.Uncompared}}
}

// NewestReplica returns the highest generation among the replicas that a primary has, or had when it went standalone.
func (m Replication) NewestReplica() int {
	newest, hasCurrent := 0, false
	for _, r := range m.Listed() {
		if !r.Outdated {
			newest, hasCurrent = max(newest, r.Generation), true
		}
	}
	if !hasCurrent {
		return m.Generation
	}
	return newest
}

// setReplicas stores exactly the given replicas in a primary's metadata. At least one of them must be current. Peer and Ports
// describe the first current replica, preferring one that has been compared. Set is left nil if those fields say everything.
func (m *Replication) setReplicas(all Replicas) {
	current := all.Current()
	first := append(current.Where(func(r Replica) bool { return !r.Uncompared }), current...).First()
	m.Peer = first.Peer
	m.Ports = first.Ports
	m.Uncompared = first.Uncompared
	m.Set = all
	if len(all) == 1 && first.Generation == m.Generation {
		m.Set = nil
	}
}

// outdatedReplicasOn returns entries for the images on the given hosts that a failover or switchover has outdated. They all get
// the guest's new generation, because they are all missing the same writes.
func outdatedReplicasOn(hosts []HostID, generation int) (all Replicas) {
	for _, h := range hosts {
		all = append(all, Replica{Generation: generation, Peer: Peer{Host: h}, Outdated: true})
	}
	return all
}

// ReplicaStatus is the status of one replica of a mirrored guest.
type ReplicaStatus struct {
	Host       HostID `json:"host"`             // the replica's host
	Generation int    `json:"generation"`       // the replica's generation
	InSync     bool   `json:"in_sync"`          // the replica has every acknowledged write, and its host could start the guest
	Reason     string `json:"reason,omitempty"` // why the replica is not in sync, in a sentence
	// ReasonCodes has the codes of the reasons in `reason`. Omitted if it has none.
	ReasonCodes []string `json:"reason_codes,omitempty"`
	// ShortReason is `reason` for a place where the replica has just been named, such as "it is outdated".
	ShortReason string `json:"short_reason,omitempty"`
	// Verified is the replica's latest verification that completed or found a difference. Omitted if there was none.
	Verified *Verification `json:"verified,omitempty"`
	// Why is the value of which Reason is the text. Only the leader has it.
	Why Reason `json:"-"`
}

// SetReason records why the replica is not in sync. No reason means that it is in sync.
func (r *ReplicaStatus) SetReason(why Reason) {
	r.InSync = why.IsZero()
	r.Why, r.Reason = why, why.String()
	r.ReasonCodes = why.Codes()
	r.ShortReason = why.OfReplicaOn(r.Host)
}

// ReplicaOn returns the status of the replica on host h, or the zero value if p.Replicas has none there.
func (p PairProtection) ReplicaOn(h HostID) ReplicaStatus {
	if i := slices.IndexFunc(p.Replicas, func(r ReplicaStatus) bool { return r.Host == h }); i >= 0 {
		return p.Replicas[i]
	}
	return ReplicaStatus{}
}

// CountInSync returns how many of the given replicas are in sync.
func CountInSync(all []ReplicaStatus) (n int) {
	for _, r := range all {
		if r.InSync {
			n++
		}
	}
	return n
}
