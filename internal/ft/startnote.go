package ft

import "time"

// StartNote says that a mirrored guest is being started outside its agent, as with virsh start. The new process may write without
// the replicas until the agent has attached or outdated them. While the note is open, a replica therefore takes over only at an
// operator's request. Unlike the outdating of a replica, the note can be withdrawn.
type StartNote struct {
	// The number of the start. A later start on the same host has a higher number.
	Serial int64 `json:"serial,omitempty"`
	// True if the start has failed, or if the guest's replicas are attached or outdated.
	Ended bool `json:"ended,omitempty"`
	// When the leader stored the note, by that leader's clock.
	At time.Time `json:"at,omitzero"`
}

// IsOpen reports whether the start is still under way.
func (n StartNote) IsOpen() bool { return n.Serial != 0 && !n.Ended }

// Merge returns the newer of two notes from one host, so that a delayed request neither reopens a start nor ends a later one.
func (n StartNote) Merge(other StartNote) StartNote {
	if other.Serial > n.Serial || other.Serial == n.Serial && other.Ended {
		return other
	}
	return n
}
