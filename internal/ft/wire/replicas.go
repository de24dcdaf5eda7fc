package wire

import "ftagent/internal/ft"

// WantReplicas asks the leader to create replicas for guests. Each spec replaces the previous spec for the same pair.
type WantReplicas struct {
	Specs []ft.ReplicaSpec `json:"wishes"`
	By    string           `json:"by,omitempty"` // user@host, for the ledger
}

// ReplicaQuery asks for the progress of the replica requests of the given pairs.
type ReplicaQuery struct {
	Pairs []string `json:"pairs"`
}

// ReplicaProgress is the progress of one replica request.
type ReplicaProgress struct {
	ft.ReplicaRequest
	// Plan and Move identify the latest attempt, if it is part of the current run.
	Plan string     `json:"plan,omitempty"`
	Move ft.MoveRef `json:"move,omitzero"`
	// Waits is what the next attempt is waiting for. Held is true if it is waiting for a pause or for another plan, either of
	// which can last indefinitely.
	Waits string `json:"waits,omitempty"`
	Held  bool   `json:"held,omitempty"`
	// WaitsHasCount is true if Waits says how many replicas the guest has.
	WaitsHasCount bool `json:"waits_has_count,omitempty"`
	// WaitsCodes has the codes of the reasons in Waits.
	WaitsCodes []string `json:"waits_codes,omitempty"`
}
