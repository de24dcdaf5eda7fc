package wire

import "ftagent/internal/ft"

// UnprotectRequest asks the leader to end the protection of a mirrored or COLO guest. It is safe to repeat.
type UnprotectRequest struct {
	Pair string `json:"pair"`
	// UUID is the guest's UUID from an earlier response. If it is set, the request ends no protection and only polls the hosts
	// again.
	UUID string `json:"uuid,omitempty"`
	By   string `json:"by,omitempty"`
}

// Unprotected confirms that the protection of a guest has ended permanently, and says whether the guest's host has applied the
// change.
type Unprotected struct {
	Pair string    `json:"unprotected"`    // the name of the guest's pair
	UUID string    `json:"uuid,omitempty"` // the guest's UUID
	Host ft.HostID `json:"host,omitempty"` // the guest's host
	// HostAway is true if the guest's host is not responding. The guest becomes an ordinary guest when the host is online
	// again, and its replicas are kept until then.
	HostAway bool `json:"host_away,omitempty"`
	// Unfinished is why the host has not yet made the guest an ordinary guest, although the host is responding. The leader
	// keeps trying.
	Unfinished string `json:"unfinished,omitempty"`
	// Run is the change in the form of an executed plan, which contains a move if the guest was running with a replica. The
	// leader does not store this plan.
	Run    ft.Run           `json:"run,omitzero"`
	Orders []ft.OrderStatus `json:"orders,omitzero"` // always empty
}

// DiscardRequest asks the leader to remove a stale copy of a guest, including its images.
type DiscardRequest struct {
	UUID string    `json:"uuid"`
	Host ft.HostID `json:"host"`
	// OnlySafe makes the leader refuse unless the copy is still safe to delete (overview.StaleCopy.Safe).
	OnlySafe bool   `json:"only_safe,omitempty"`
	By       string `json:"by,omitempty"`
}
