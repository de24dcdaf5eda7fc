package ft

// LostGuest describes a guest that no live host can start from a copy of its disks, so that only a restore point brings it back.
type LostGuest struct {
	// Its own host is alive and still has its definition, so the guest is restored there. Left out: it is created again on another host.
	InPlace bool `json:"in_place,omitempty"`
	// The dead hosts that may have a copy and are not known to be off. A restore requires that each is fenced or forgotten, or
	// `--force`.
	Unconfirmed []HostID `json:"unconfirmed,omitempty"`
	// The live hosts whose replica was never completed. A restore on such a host removes that replica.
	Empty []HostID `json:"empty,omitempty"`
	// The live hosts with another copy that cannot be used. A restore never touches those copies.
	Kept []HostID `json:"kept,omitempty"`
}
