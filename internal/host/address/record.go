package address

import (
	"ftagent/internal/ft"
)

// recordsFile is the state file that holds the records of all guests, by UUID.
const recordsFile = "addresses.json"

// record is what a host must remember about a guest's address across restarts of its agent and across boots.
type record struct {
	// Up is the last call of up that was begun, or nil if a call of down has succeeded since. It is stored before the hook runs,
	// so that down also undoes a call that was interrupted.
	Up *Call `json:"up,omitempty"`
	// WasPrimary is true if the guest was the primary when it last had metadata. Such a guest keeps its hook after its
	// protection has ended.
	WasPrimary bool `json:"was_primary,omitempty"`
	// Generation numbers the move that last brought the guest to this host, and From is the host that it came from. Both are
	// zero if the guest has never moved.
	Generation uint64    `json:"generation,omitempty"`
	From       ft.HostID `json:"from,omitempty"`
	// HookName is the last name under which the guest had a hook of its own, rather than the default one.
	HookName string `json:"hook_name,omitempty"`
	// NextReason is the reason for the next call of up. It is empty for ReasonStart.
	NextReason Reason `json:"next_reason,omitempty"`
}

// followMoves takes the number and the kind of the guest's last move from the cluster state. The generation of the guest's
// replicas cannot serve as the number, because it does not change in a switchover.
func (r *record) followMoves(self ft.HostID, cluster ft.FailoverRecord) {
	move := cluster.Failover
	if move == nil {
		return
	}
	serial := max(cluster.FailoverSerial, move.RecordRevision+1) // A failover from before an upgrade may have no serial number.
	switch {
	case move.To == self && r.Generation != serial:
		r.Generation = serial
		r.From = move.From
		r.NextReason = reasonOf(*move)
	case cluster.Host == self && r.Generation == 0 && move.Phase == ft.FailoverFailed:
		r.Generation = serial - 1 // A failed attempt has replaced the record of the move to this host.
	}
}

func reasonOf(move ft.Failover) Reason {
	switch {
	case move.Restore:
		return ReasonRestore
	case move.Switch, move.Planned && !move.Copied: // a COLO pair is switched over by a planned failover
		return ReasonSwitchover
	}
	return ReasonFailover
}

// followCopy updates the record from the current state of the copy and of its address.
func (r *record) followCopy(c Copy, desired goal) {
	switch role := roleOf(c.Guest); {
	case c.Retired, c.Guest.UUID == "":
		r.WasPrimary = false
	case role != ft.RoleUnset:
		r.WasPrimary = role == ft.RolePrimary
	}
	hasBeenUp := r.NextReason == ReasonRepeat || r.NextReason == ReasonResume
	switch {
	case c.Guest.RollingBack && !c.Guest.State.Active():
		r.NextReason = ReasonRollback
	case !hasBeenUp: // the reason for which the address is still waiting to come up stays
	case desired.reason == ReasonLeaseLost, desired.reason == ReasonMoved:
		r.NextReason = ReasonResume
	case desired.action == ft.AddressDown:
		r.NextReason = ReasonStart
	}
}
