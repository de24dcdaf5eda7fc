package ft

import "time"

// A failback returns a guest to its preferred host. The request is stored in the guest's failover record, and the leader works on
// it until it ends, so it survives the loss of ftctl and a change of leader.

// FailbackState is the progress of a Failback.
type FailbackState string

// The states of a failback. All but FailbackOpen are final.
const (
	FailbackOpen      FailbackState = "open"      // the leader is moving the guest
	FailbackDone      FailbackState = "done"      // the guest is protected on its preferred host
	FailbackFailed    FailbackState = "failed"    // the guest could not be moved, or is not protected again
	FailbackCancelled FailbackState = "cancelled" // an operator has cancelled the failback, or has made it obsolete
)

// Failback is the latest request to return a guest to its preferred host, together with its outcome.
type Failback struct {
	// `open`: the leader is moving the guest; `done`: the guest is protected on its preferred host; `failed`; `cancelled`.
	State FailbackState `json:"state"`
	To    HostID        `json:"to"`             // the guest's preferred host at the time of the request
	Auto  bool          `json:"auto,omitempty"` // Auto is true if the setting `auto.failback` has caused the request.
	// Overwrite is true if an operator has accepted the loss of a stale copy on `to` that is not known to be safe to delete.
	Overwrite bool `json:"overwrite,omitempty"`
	// LeaveSnapshots is true if an operator has accepted that the guest's libvirt snapshots stay behind.
	LeaveSnapshots bool `json:"leave_snapshots,omitempty"`
	AuditInfo
	// The revision of the guest's failover record at the time of the request. Earlier switchovers have a lower one.
	Revision uint64 `json:"revision,omitempty"`
	// After is the newest move that had been planned at the time of the request.
	After MoveRef   `json:"after,omitzero"`
	Ended time.Time `json:"ended,omitzero"` // Ended is when the failback ended, by the leader's clock. Omitted while it is open.
	Why   string    `json:"why,omitempty"`  // why the failback has failed or was cancelled, in a sentence
	// The number of consecutive failbacks to this host that have failed, or that an operator has cancelled.
	Failures int `json:"failures,omitempty"`
}

// Open reports whether the leader is still working on the failback.
func (f Failback) Open() bool { return f.State == FailbackOpen }

// HostFailures counts the recent failures of a host, so that automatic failbacks wait longer for a host that keeps failing.
type HostFailures struct {
	Host  HostID    `json:"host"`
	Count int       `json:"count"` // the number of failures in the current series
	At    time.Time `json:"at"`    // when the latest failure began, by the leader's clock
	// Offline is true until the host has recovered from the latest failure.
	Offline bool `json:"offline,omitempty"`
}
