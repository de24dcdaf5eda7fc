package ft

import (
	"sort"
	"strings"
	"time"
)

// View is what the leader currently knows about the cluster, combined from the latest report of each host. It is immutable and
// sorted by name, and it records the age of its parts. Old or missing information must never be taken to mean that nothing is
// there.
type View struct {
	Leadership Leadership
	Snapshot   Snapshot
	// Age is the age of the oldest report from an alive host.
	Age time.Duration
	// Unsettled is why no plan may be made from this view. It is zero if plans may be made.
	Unsettled Reason
	Hosts     []HostView // in the order of Snapshot.Hosts
	Alarms    []Alarm
	Protected []PairView     // COLO pairs and mirrored guests, by name
	Deleted   []DeletedGuest // sorted by pair; these guests are in neither Protected nor Snapshot
	// Majority says whether the leader has a majority at present.
	Majority bool
	// StepDownReason is why the leader should step down although it has a majority: the other voters are alive, but none of their
	// reports gets through. It is zero otherwise.
	StepDownReason Reason
	// UniqueCopies has, by the UUID of their guest, the stale copies that may hold writes that no other copy has.
	UniqueCopies map[string][]UniqueCopy `json:"-"`
	// Index is what package leader has worked out about the guests' copies while it built the view, so that it need not do so again.
	Index any `json:"-"`
	// Whole is nil unless the view is partial, which means that it has only some of the guests.
	Whole *Whole `json:"-"`
}

// Whole is the cluster with all its guests, as operators saw it a short time ago. A partial view takes from it what depends on all
// guests. It is immutable.
type Whole struct {
	View    View
	Records []FailoverRecord // as they were when View was built
	// Shortages has the replicas whose hosts could not start their guests, by pair.
	Shortages map[string][]ReplicaShortage
}

// PairView is the additional information that a view has about a COLO pair or a mirrored guest.
type PairView struct {
	Pair       string
	UUID       string
	Protection PairProtection
	// Resync is true if the guest gets a new secondary whatever the automatic mode is, because its mirroring was suspended or
	// its metadata was recreated.
	Resync bool
	// DeletedOn is the host on which the guest was deleted while it still has a secondary elsewhere. It is empty if the guest
	// was not deleted.
	DeletedOn HostID
	// LostMetadata says that the guest has lost the pair's metadata.
	LostMetadata bool
	// OnSharedStorage says that some disks of a mirrored guest are not copied.
	OnSharedStorage bool
}

// ProtectedPair returns the view's information about a COLO pair or a mirrored guest, or nil.
func (v *View) ProtectedPair(pair string) *PairView {
	if i, found := sort.Find(len(v.Protected), func(i int) int { return strings.Compare(pair, v.Protected[i].Pair) }); found {
		return &v.Protected[i]
	}
	return nil
}

// HostView is the part of a view that comes from one host's report.
type HostView struct {
	HostFacts
	Host  HostID
	State HostState
	Left  bool // its agent left the cluster
	// Off is true if the host was fenced and has not been seen since. Nothing runs there, whatever its last report said, so the
	// host counts as dead immediately.
	Off           bool
	HighestTerm   Term   // the highest term that the host has seen; it refuses orders with a lower one
	Known         bool   // the host has reported to this leader, and its hypervisor had responded
	Fresh         bool   // the host is Known, and its report is recent
	Held          bool   // the writes of a guest are waiting, according to a gossip message that is newer than the host's last report
	Stranded      string // Availability.Stranded of such a gossip message
	ReportVersion ReportVersion
	Age           time.Duration
	// ResetAfter is the longest time until the host's watchdog resets it (see Report.ResetAfter). It comes from the host's last
	// report to this leader or, if there is none, from its last gossip message.
	ResetAfter time.Duration
	// Faults lists the lasting faults in the host's last report.
	Faults      []HostFault
	CannotVote  bool // the host's copy of the cluster state is damaged or cannot be written
	Unsupported bool // the host's report shows that its agent must be upgraded to work with this version
	Votes       bool
	ShutsDown   bool
	// RecentShutdown is true if the host is shutting down, or has just done so and is still offline.
	RecentShutdown bool
	LeftBehind     []string // see Report.LeftBehind
	SetAside       []SetAsideCopy
	Guests         []Guest
	Deleted        []string // the UUIDs of the guests that a user has recently undefined
	Ordinary       int      // the number of running guests in no pair or group; it is set even if the host has not reported
	Orders         []OrderStatus
	Restores       []RestoreProgress
	Detail         string // the problem with the host's hypervisor, if any
	CPU            CPUFeatures
	Boot           Boot
}

// Host returns the part of the view for a host, or nil.
func (v *View) Host(id HostID) *HostView {
	if i, found := sort.Find(len(v.Hosts), func(i int) int { return strings.Compare(string(id), string(v.Hosts[i].Host)) }); found {
		return &v.Hosts[i]
	}
	return nil
}

// Order returns the host's status of an order, or nil if the host does not know the order.
func (h *HostView) Order(id string) *OrderStatus {
	for i := range h.Orders {
		if h.Orders[i].ID == id {
			return &h.Orders[i]
		}
	}
	return nil
}

// Guest returns the guest with a UUID, or nil.
func (h *HostView) Guest(uuid string) *Guest {
	for i := range h.Guests {
		if h.Guests[i].UUID == uuid {
			return &h.Guests[i]
		}
	}
	return nil
}
