package overview

import "ftagent/internal/ft"

// LostGuest describes a guest that no live host can start from a copy of its disks, so that it can only be recovered from a
// restore point.
type LostGuest struct {
	// InPlace is true if the guest's own host is alive and still has its definition, so that the guest is restored there.
	// Otherwise it is recreated on another host.
	InPlace bool `json:"in_place,omitempty"`
	// The dead hosts that may have a copy and are not known to be powered off. Before a restore, each must be fenced or
	// forgotten, unless `--force` is used.
	Unconfirmed []ft.HostID `json:"unconfirmed,omitempty"`
	// The live hosts whose replica was never completed. A restore on such a host removes that replica.
	Empty []ft.HostID `json:"empty,omitempty"`
	// The live hosts with another copy that cannot be used. A restore never touches those copies.
	Kept []ft.HostID `json:"kept,omitempty"`
}
