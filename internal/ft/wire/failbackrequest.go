package wire

import "ftagent/internal/ft"

// FailbackRequest asks the leader to return guests to their preferred hosts.
type FailbackRequest struct {
	// Pairs names the guests by their pairs. It is empty if All is set.
	Pairs []string `json:"pairs,omitempty"`
	// All selects every guest that is not on its preferred host.
	All bool `json:"all,omitempty"`
	// Target limits All to the guests that prefer this host, or a host in this fault domain, given as LEVEL=NAME.
	Target string `json:"target,omitempty"`
	// Overwrite lists the pairs whose stale copies may be overwritten although they are not safe to delete. Any other guest that has
	// such a copy on its preferred host stays where it is.
	Overwrite []string `json:"overwrite,omitempty"`
	// LeaveSnapshots also returns the guests that have libvirt snapshots, which stay behind.
	LeaveSnapshots bool   `json:"leave_snapshots,omitempty"`
	Reason         string `json:"reason,omitempty"`
	By             string `json:"by,omitempty"`
}

// FailbackPlan says how guests return to their preferred hosts. Guests that are already there are not listed.
type FailbackPlan struct {
	Version int             `json:"version"`
	Moves   []FailbackMove  `json:"moves"`   // the guests that return, in start order
	Staying []FailbackStays `json:"staying"` // the guests that cannot return
}

// FailbackMove is all the work that the failback of one guest causes.
type FailbackMove struct {
	Pair  string    `json:"pair"`  // the guest's pair
	Guest string    `json:"guest"` // its name in libvirt
	From  ft.HostID `json:"from"`  // the host on which the guest is
	To    ft.HostID `json:"to"`    // its preferred host
	// The host of a replica to which the guest switches first, because `to` is in its current fault domain. Omitted if it
	// switches only once.
	Via ft.HostID `json:"via,omitempty"`
	// The host whose images are deleted once `to` has a replica. Omitted if `to` already has a replica.
	Leaves ft.HostID `json:"leaves,omitempty"`
	// The most data that are copied, in GiB. This includes the new secondary that a COLO pair gets after each switchover.
	CopyGiB int64 `json:"copy_gib,omitempty"`
	// OldImages is true if `to` has old images of the guest, so that only the blocks that differ are sent to it.
	OldImages bool `json:"old_images,omitempty"`
	// Why the stale copy on `to`, which is overwritten, may still be needed. Omitted if there is no such copy, or if it is safe to
	// delete.
	Overwrites string `json:"overwrites,omitempty"`
	// Shared is true if all disks of the guest are on shared storage. The guest is unprotected during its live migration.
	Shared bool `json:"shared,omitempty"`
}

// FailbackStays is a guest that cannot return to its preferred host.
type FailbackStays struct {
	Pair   string    `json:"pair"`   // the guest's pair
	Guest  string    `json:"guest"`  // its name in libvirt
	To     ft.HostID `json:"to"`     // its preferred host
	Reason string    `json:"reason"` // why it cannot return, in a sentence
	// The codes of the reasons in `reason`. Omitted if it has none.
	ReasonCodes []string `json:"reason_codes,omitempty"`
}
