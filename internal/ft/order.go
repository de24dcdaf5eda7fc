package ft

import (
	"fmt"
	"time"

	"ftagent/internal/base/enum"
)

// Order tells a host to execute one move of a plan, such as creating a replica or migrating a secondary. The leader sends it
// with its Raft term, and hosts refuse an order from an older term. Its ID is the same each time it is sent, so that a host
// never executes it twice.
//
// For a mirrored or COLO pair, an order without Move.From gives the guest its first secondary, and an order without Move.To
// ends the pair.
type Order struct {
	ID     string `json:"id"` // name of the run, '/', move id, '.', attempt
	Term   Term   `json:"term"`
	Leader HostID `json:"leader"`
	Move   Move   `json:"move"`
	Pair   Pair   `json:"pair"`  // the pair as the leader sees it
	Level  Level  `json:"level"` // the level at which the fault domains of the instances must differ
	// Keys are other labels in which the hosts of the instances must also differ.
	Keys []string `json:"keys,omitempty"`
	// Relay marks an intermediate stop of a move (KindRelay). It may leave the pair non-compliant if the pair is non-compliant
	// already.
	Relay bool `json:"relay,omitempty"`
	// Restart allows the guest to be restarted, if that is needed to put its disk into a quorum before it
	// can be a COLO primary.
	Restart bool `json:"restart,omitempty"`
	// Strict says that a guest that becomes a COLO pair must never be unprotected during a move. For an
	// existing pair, see its metadata.
	Strict bool `json:"strict,omitempty"`
	// KeepEarlier makes the destination refuse a resync that would destroy the complete copy that it has, because it cannot keep
	// the copy's content until the resync ends.
	KeepEarlier bool `json:"keep_earlier,omitempty"`
	// Reserve is the policy by which the destination decides whether it has enough capacity.
	Reserve ReservePolicy `json:"reserve,omitzero"`
}

// ExecutingHost returns the host that receives and executes the order. This is the source of a migration or, for a mirrored or
// COLO pair, the primary's host, because its QEMU sends the data. It returns an empty ID if such a pair has no primary.
func (o Order) ExecutingHost() HostID {
	if o.Pair.Mechanism.IsMirroredOrCOLO() {
		if o.Pair.Primary == nil {
			return ""
		}
		return o.Pair.Primary.Host
	}
	return o.Move.From
}

// GuestUUID returns the UUID of the secondary that the order is about, or an empty string if it is unknown. In a mirrored or
// COLO pair the primary has the same UUID.
func (o Order) GuestUUID() string {
	instance := o.Pair.FirstSecondary()
	if o.Pair.Mechanism.IsMirroredOrCOLO() {
		instance = o.Pair.Primary
	}
	if instance == nil {
		return ""
	}
	return instance.UUID
}

// OrderID returns the ID of one attempt at a move. run is the execution of the plan that contains the move.
func OrderID(run *Run, move, attempt int) string {
	return fmt.Sprintf("%s/%d.%d", run.Name(), move, attempt)
}

// OrderPhase is a host's progress with an order.
type OrderPhase uint8

// The phases of an order on its source host.
const (
	// OrderUnknown means that the host did not answer, or that its agent was restarted. Find out where the guest runs before
	// doing anything else.
	OrderUnknown OrderPhase = iota
	OrderChecking
	OrderMigrating
	OrderDone
	OrderFailed // the guest still runs on the source
)

var orderPhaseNames = enum.Names{"unknown", "checking", "migrating", "done", "failed"}

func (p OrderPhase) String() string { return orderPhaseNames.Text(int(p)) }

// MarshalText returns the same text as String.
func (p OrderPhase) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText accepts the names of the phases.
func (p *OrderPhase) UnmarshalText(b []byte) error {
	return enum.Parse(orderPhaseNames, "order phase", b, p)
}

// Ended reports whether the host has finished with the order.
func (p OrderPhase) Ended() bool { return p == OrderDone || p == OrderFailed }

// OrderStatus is what a source host reports about an order.
type OrderStatus struct {
	ID   string `json:"id"`   // the run's name, a slash, the move's ID, a dot, the attempt
	Term Term   `json:"term"` // the term of the leader that sent the order
	// The host's progress. It is `unknown` if the host did not answer or its agent was restarted.
	Phase    OrderPhase `json:"phase"`
	Code     string     `json:"code,omitempty"`    // the refusal code, if the order failed
	Detail   string     `json:"detail,omitempty"`  // why the order failed, in a sentence
	Progress Progress   `json:"progress,omitzero"` // how much has been copied
	// The parts of `detail`, if the order failed. Omitted if none are known.
	Parts DetailParts `json:"parts,omitzero"`
	// The order failed, and its guest was afterwards seen running on the source with no migration in progress.
	Stayed bool `json:"stayed,omitempty"`
	// The stage of the move of a replica or a COLO secondary. During `seeding`, the progress refers to the memory.
	Stage SyncStage `json:"stage,omitzero"`
	// MirrorFraction is the progress of the resync of the guest's disks, from 0 to 1. If the disks are compared first, the
	// comparison covers 0 to 0.5.
	MirrorFraction float64 `json:"mirror_fraction,omitempty"`
	// Unprotected is how long the move left a COLO pair unprotected. In strict mode, the guest was paused
	// for that time instead.
	Unprotected time.Duration `json:"unprotected,omitempty"`
}

// Percent returns the progress of the order, from 0 to 100. For a resync the value never decreases, although Progress restarts
// with each stage.
func (o *OrderStatus) Percent() int {
	if o.Stage == StageIdle {
		return int(100 * o.Progress.Fraction())
	}
	return int(100 * min(1, max(0, o.MirrorFraction)))
}

// Refusal is the answer of a host that rejects an order or a reservation. It has a machine-readable code and a sentence for
// operators.
type Refusal struct {
	// The machine-readable reason, such as `no-room`, `busy` or `fault-domain`.
	Code   string `json:"code"`
	Detail string `json:"detail"` // the reason, in a sentence
	// The parts of `detail`. Omitted if none are known.
	Parts DetailParts `json:"parts,omitzero"`
}

func (r *Refusal) Error() string { return r.Detail }

// The codes of refusals.
const (
	RefusedStaleTerm    = "stale-term"    // a higher term was seen: the order is from a deposed leader
	RefusedNotHere      = "not-here"      // the guest does not run on the source
	RefusedNotSecondary = "not-secondary" // the guest is not, or no longer, the one that the order may move
	RefusedDestination  = "destination"   // the destination is dead, cordoned, unlabelled or the source itself
	RefusedFaultDomain  = "fault-domain"  // the destination is currently in the primary's fault domain
	RefusedPrimary      = "primary"       // the primary is not where the order says, or its host cannot be asked
	RefusedBusy         = "busy"          // the guest is being moved already
	RefusedCapacity     = "no-room"       // not enough free resources
	RefusedClash        = "clash"         // the destination has a guest with the same name or UUID
	RefusedHypervisor   = "hypervisor"    // the destination's libvirt does not answer
	RefusedUnreachable  = "unreachable"   // the destination's agent does not answer
	RefusedMigration    = "migration"     // libvirt refused or aborted the migration
	RefusedMechanism    = "mechanism"     // this version cannot move pairs of this kind
	RefusedJournal      = "journal"       // the order cannot be saved on the source's disk
	RefusedDisk         = "disk"          // a disk of the guest is missing and cannot be copied
	RefusedOverwrite    = "overwrite"     // the resync would destroy the guest's last complete copy
	RefusedRestarted    = "restarted"     // the source's agent, or a switchover's replica, restarted before anything began; retry
	RefusedAborted      = "aborted"       // aborted on request
	RefusedTimeout      = "timeout"       // aborted: it took too long
	RefusedStalled      = "stalled"       // aborted: nothing was sent for too long
	RefusedPostCopy     = "post-copy"     // a post-copy cannot be aborted: the guest already runs at the destination
	RefusedCPU          = "cpu"           // the destination's CPU is missing features of the guest's CPU model
	RefusedMachine      = "machine"       // the destination's QEMU does not support the guest's machine type
	RefusedVersion      = "version"       // the destination's QEMU cannot receive from the guest's QEMU, for example because it is older
	RefusedPages        = "huge-pages"    // too few free huge pages
	RefusedNUMA         = "numa"          // the destination is missing a NUMA cell to which the guest's memory is bound
	RefusedNetwork      = "network"       // the destination is missing a bridge or network
	RefusedHostDevice   = "host-device"   // the guest has a host device that cannot be migrated
	RefusedBlocked      = "blocked"       // libvirt refuses to migrate the guest in its present state, such as with snapshots
	RefusedPorts        = "ports"         // the destination's ports cannot be reached
	RefusedUnknownOrder = "unknown-order" // the host does not know the order
	RefusedRestart      = "restart"       // COLO needs a restart of the guest, and the order does not allow one
	RefusedOutdated     = "fenced"        // the secondary is outdated, or not the one that was asked for
	RefusedWithdrawn    = "withdrawn"     // the host has withdrawn from the failover, and will never start the guest
	RefusedStarted      = "started"       // the host may have started the guest, so the failover cannot be abandoned
	RefusedEnded        = "ended"         // the host started the transient guest, which has since stopped
	RefusedPromotion    = "promotion"     // the pair's promotion program failed, or there is none
	RefusedMember       = "member"        // the application wants this group member to stay, for example because it is the application's leader
	RefusedUnauthorized = "unauthorized"  // the caller is not the one that the order names
)
