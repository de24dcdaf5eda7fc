package wire

import "ftagent/internal/ft"

// UnprotectRequest asks the leader to end the protection of a mirrored or COLO guest. It is safe to repeat.
type UnprotectRequest struct {
	Pair string `json:"pair"`
	// UUID is that of an earlier answer. With it the request ends nothing, and only asks the hosts again.
	UUID string `json:"uuid,omitempty"`
	By   string `json:"by,omitempty"`
}

// Unprotected says that the protection of a guest has ended for good, and whether its host has followed.
type Unprotected struct {
	Pair string    `json:"unprotected"`    // the name of the guest's pair
	UUID string    `json:"uuid,omitempty"` // the guest's
	Host ft.HostID `json:"host,omitempty"` // the guest's host
	// That host does not answer. The guest becomes an ordinary one when the host is back, and its replicas stay until then.
	HostAway bool `json:"host_away,omitempty"`
	// Why the host has not made the guest an ordinary one yet, although it answers. The leader keeps trying.
	Unfinished string `json:"unfinished,omitempty"`
	// The change as a plan that was carried out, which has a move if the guest ran with a replica. The leader does not keep it.
	Run    ft.Run           `json:"run,omitzero"`
	Orders []ft.OrderStatus `json:"orders,omitzero"` // always empty
}

// DiscardRequest asks the leader to have a leftover removed, with its images.
type DiscardRequest struct {
	UUID string    `json:"uuid"`
	Host ft.HostID `json:"host"`
	By   string    `json:"by,omitempty"`
}
