package ft

import "time"

// Outdating records when the ledger outdated some generations of a pair's secondaries.
type Outdating struct {
	After int       `json:"after"` // the generations above this one
	UpTo  int       `json:"up_to"` // and up to this one
	At    time.Time `json:"at"`    // when, by the clock of the leader
}

// Outdated reports whether the ledger has ruled out the replica of a generation, so that it must not take over. That includes
// generation 0, which no replica has. Nothing else compares a replica with ServeRecord.Generation.
func (w ServeRecord) Outdated(replica int) bool { return replica <= w.Generation }

// OutdatedAt returns when the ledger outdated a generation; zero: it has not, or that is not known.
func (w ServeRecord) OutdatedAt(generation int) time.Time {
	for _, o := range w.Outdatings {
		if o.After < generation && generation <= o.UpTo {
			return o.At
		}
	}
	return time.Time{}
}

// OutdatedReplica is a replica that lacks writes, from which a mirrored guest can be started as the last resort.
type OutdatedReplica struct {
	Host HostID `json:"host"` // its host
	// It lacks what the guest has written since this time at the latest, by the clock of the leader; left out: not known.
	Since  time.Time `json:"since,omitzero"`
	Loses  string    `json:"loses"`            // what is lost by starting it, in a sentence
	Unsafe string    `json:"unsafe,omitempty"` // why it must not be started now
	Passes bool      `json:"passes,omitempty"` // that ends by itself: only time is missing
	Insist string    `json:"insist,omitempty"` // why it needs --force, too
}

// WasPrimary reports whether a half has its owner's definition and the disks on which the guest itself has run. Such a half becomes a
// FormerPrimary when its agent learns of a failover.
func (m *PairMark) WasPrimary() bool {
	return m.Role == RolePrimary || m.State() == FormerPrimary
}
