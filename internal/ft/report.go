package ft

import "time"

// ReportVersion orders the reports of one host: first by the epoch, which grows with each start of its agent,
// then by sequence number. The clocks of different hosts are never compared.
type ReportVersion struct {
	Epoch uint64 `json:"epoch"` // a number that grows with every start of the host's agent
	Seq   uint64 `json:"seq"`   // number of the report since that start
}

// Newer reports whether s is newer than o. Both must be from the same host.
func (s ReportVersion) Newer(o ReportVersion) bool {
	return s.Epoch > o.Epoch || s.Epoch == o.Epoch && s.Seq > o.Seq
}

// Availability is the summary that a host sends to all other hosts by gossip.
type Availability struct {
	Host          HostID        `json:"host"`
	ReportVersion ReportVersion `json:"stamp"`
	Capacity      Resources     `json:"capacity"`
	Free          Resources     `json:"free"`
	// Hypervisor describes a problem with the hypervisor. It is empty if the hypervisor is responding.
	Hypervisor string `json:"hypervisor,omitempty"`
	// ResetAfter repeats Report.ResetAfter, so that a new leader knows it even if the host was lost together with the previous
	// leader.
	ResetAfter time.Duration `json:"reset_after,omitempty"`
	// Ordinary is the number of running guests that are in neither a pair nor a group. If the host was lost together with the
	// previous leader, this is all that a new leader knows about them.
	Ordinary int `json:"ordinary,omitempty"`
	// Held is true if the writes of a mirrored guest are waiting for its replica. Gossip delivers this to the leader even if no
	// report gets through.
	Held bool `json:"held,omitempty"`
	// Stranded lists, in the encoding of contact.StrandedGuests, guests that cannot continue until their host reaches a leader. Unlike
	// Held, it says nothing about the host's other guests.
	Stranded string `json:"stranded,omitempty"`
}

// Report is what a host sends directly to the leader: its guests and its orders.
type Report struct {
	Availability Availability  `json:"availability"`
	Labels       Labels        `json:"labels"`
	Guests       []Guest       `json:"guests"`
	Orders       []OrderStatus `json:"orders"`
	// GuestsKnown is false until the hypervisor has answered for the first time since the agent's start.
	// Until then, Guests does not show what runs there.
	GuestsKnown bool `json:"guests_known"`
	// HighestTerm is the highest term that the host has seen. The host refuses orders with a lower term.
	HighestTerm Term   `json:"highest_term"`
	Cordoned    bool   `json:"cordoned,omitempty"` // the host is cordoned in its own configuration
	Version     string `json:"version"`
	// ShutsDown is true if the host is shutting down. It counts as cordoned in the meantime.
	ShutsDown bool `json:"shuts_down,omitempty"`
	// LeftBehind has the UUIDs of the guests that were running when the shutdown began, and that are to be failed over if the host
	// stays offline. It is empty with protect.on_shutdown = "stop".
	LeftBehind []string `json:"left_behind,omitempty"`
	HostFacts
	// Unable says which kinds of pairs the host's QEMU or libvirt cannot run.
	Unable Unable `json:"unable,omitzero"`
	// CPU lists the features that the host's QEMU can provide to a guest.
	CPU CPUFeatures `json:"cpu_features,omitempty"`
	// SpareMiB is the memory outside of huge pages that guests could still get according to the host's kernel. Unlike
	// Availability.Free, it does not count memory that is only reserved. It is nil if the host does not measure its memory.
	SpareMiB *int64 `json:"spare_mib,omitempty"`
	// Faults lists the host's lasting faults. The leader reads AllFaults, which adds those of Full, Filling and LibvirtHookFault.
	Faults []HostFault `json:"faults,omitempty"`
	// Full is set to a description if the disk that holds the agent's data directory is full. It is empty otherwise.
	Full string `json:"full,omitempty"`
	// Filling describes the storage pools that thin disks are about to fill.
	Filling []string `json:"filling,omitempty"`
	// Pools lists the storage pools that contain thin disks. It is used only on the host itself.
	Pools []PoolUse `json:"-"`
	// Deleted lists the UUIDs of the guests that libvirt recently undefined at a user's request, and that have not crashed
	// since.
	Deleted []string `json:"deleted,omitempty"`
	// Restores lists the restores that are in progress on this host.
	Restores []RestoreProgress `json:"restores,omitempty"`
	// KeptImages are the images of removed replicas that were not deleted, because they have snapshots or were not mirrored.
	KeptImages []string `json:"kept_images,omitempty"`
	// KeptPaths has the paths of the KeptImages.
	KeptPaths []string `json:"kept_paths,omitempty"`
	// SetAside lists the stale copies that this host has set aside. Their images are not in KeptImages.
	SetAside []SetAsideCopy `json:"set_aside,omitempty"`
	// AddressFailures lists the calls of address hooks that are failing on this host.
	AddressFailures []AddressFailure `json:"address_failures,omitempty"`
	// LibvirtHookFault says how ftagent's libvirt hook has failed its test. Only a host with a protected guest or a replica tests it.
	LibvirtHookFault string `json:"libvirt_hook_fault,omitempty"`
	// Receivers lists the receivers to which this host delivers the leader's notifications.
	Receivers []Receiver `json:"receivers,omitempty"`
	// ResetAfter is the longest time until the host's watchdog resets it, counted from the last report that a leader accepted.
	// The watchdog does not reset the host if its COLO and mirrored guests are paused by then. It is 0 if the watchdog is not
	// armed.
	ResetAfter time.Duration `json:"reset_after,omitempty"`
	Ledger     LedgerOf      `json:"ledger,omitzero"`
	Boot       Boot          `json:"boot,omitzero"`
}

// DriverSimulated is the driver of a host whose guests are simulated, as in the demo. Their disks contain no data.
const DriverSimulated = "sim"

// Member is a host as seen by the membership protocol.
type Member struct {
	Host    HostID    `json:"host"`
	API     string    `json:"api"` // address:port
	Labels  Labels    `json:"labels"`
	State   HostState `json:"state"`
	Left    bool      `json:"left,omitempty"` // its agent left the cluster; its guests may still be running
	Version string    `json:"version,omitempty"`
	// Cluster is the cluster to which the host belongs. HasLedger is true if the host is a voter in that cluster.
	Cluster   ClusterID `json:"cluster,omitempty"`
	HasLedger bool      `json:"has_ledger,omitempty"`
	LastSeen  time.Time `json:"last_seen"` // by the local clock
}

// Leadership is the current leader, as far as a host knows.
type Leadership struct {
	Leader HostID `json:"leader"` // the leader's host, or an empty string if it is unknown
	Term   Term   `json:"term"`   // number of the leader's term, which grows with each election
}

// CountOrdinary counts the running guests that are in neither a pair nor a group. The result is Availability.Ordinary.
func CountOrdinary(guests []Guest) (n int) {
	for i := range guests {
		g := &guests[i]
		if g.Pair == nil && g.Group == nil && g.State == GuestRunning {
			n++
		}
	}
	return n
}
