package ft

import (
	"time"

	"ftagent/internal/base/enum"
)

// EventKind is the kind of an event, used for filtering.
type EventKind uint8

// The kinds of events.
const (
	EventUnset    EventKind = iota
	EventLeader             // a new leader was elected
	EventPlan               // a plan starts or ends
	EventMove               // a move starts, ends, is retried or given up
	EventOperator           // an operator paused, cordoned, drained or cancelled, or started or stopped a guest
	EventPair               // the status of a pair has changed, or a host is lost or online again
	EventFailover           // a pair can be failed over, is being failed over, or was; a crashed guest is restarted
)

var eventKindNames = enum.Names{"", "leader", "plan", "move", "operator", "pair", "failover"}

func (k EventKind) String() string { return eventKindNames.Text(int(k)) }

// MarshalText returns the same text as String.
func (k EventKind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText accepts leader, plan, move, operator, pair and failover.
func (k *EventKind) UnmarshalText(b []byte) error {
	return enum.Parse(eventKindNames, "event kind", b, k)
}

// Event is one entry in the cluster's event log.
type Event struct {
	Seq  uint64    `json:"seq"`         // the sequence number, starting at 1, without gaps
	At   time.Time `json:"at,omitzero"` // the time of the event, by the leader's clock
	Kind EventKind `json:"kind"`        // the kind of event, for `ftctl events --kind`
	// By is the operator who caused the event, as user@host, or `auto` for the automatic mode. Omitted if the leader itself
	// caused it.
	By     string `json:"by,omitempty"`
	Reason string `json:"reason,omitempty"` // the reason given by the operator
	Plan   string `json:"plan,omitempty"`   // ID of the plan concerned
	Pair   string `json:"pair,omitempty"`   // the pair concerned
	Group  string `json:"group,omitempty"`  // the group concerned
	// The host concerned; for a move, the source host.
	Host HostID `json:"host,omitempty"`
	// `begun`, `done` or `failed`, for a plan, a failover, a failback, a task or the fencing of a host. Omitted for other events.
	Outcome string `json:"outcome,omitempty"`
	Switch  bool   `json:"switch,omitempty"` // Switch is true if an event of the kind `failover` is about a switchover.
	Text    string `json:"text"`             // what happened, in one line
	// `failover` if a failover other than a drill or a switchover has ended, `restart` if a crashed guest is restarted, and
	// `given-up` if it will not be restarted again. These events cause notifications. Omitted for other events.
	Remedy Remedy `json:"remedy,omitempty"`
	Guest  string `json:"guest,omitempty"` // the guest to which `remedy` or the milestone `running` applies
	From   HostID `json:"from,omitempty"`  // the host on which `guest` failed
	// `lost` if a host is lost, and `back` if the host is online again. Omitted for other events.
	Presence string `json:"presence,omitempty"`
	// Planned is true if a lost host was in maintenance, or has shut down without a running guest. That is not an incident.
	Planned bool `json:"planned,omitempty"`
	// Since is set if no leader saw the event happen, so that it was recorded afterwards. It happened at this time at the earliest.
	Since time.Time `json:"since,omitzero"`
	// The guests that ran on a lost host or had a replica there. Omitted if there were none, and for other events.
	Affected []AffectedGuest `json:"affected,omitempty"`
	// How the effect of a host's loss has ended: `protected` if `pair` has all of its replicas again, `unprotected` if an operator
	// has ended its protection or deleted its guest, `running` if `guest`, which has no protection, is running again, and
	// `forgotten` if `host` is forgotten. Omitted for other events.
	Milestone string `json:"milestone,omitempty"`
	// Caveat is true if the text reports a problem although the work succeeds or continues, such as a failover without one of the
	// guest's disks, a move that has failed, or a guest that has its replicas again but is shut off.
	Caveat bool `json:"caveat,omitempty"`
}

// AffectedGuest is a guest that the loss of a host has affected.
type AffectedGuest struct {
	Guest string `json:"guest"`          // the guest's name
	Pair  string `json:"pair,omitempty"` // The guest's pair. Omitted if the guest has no protection.
	Ran   bool   `json:"ran,omitempty"`  // The guest ran on the host. Omitted if the host had only a copy of its disks.
	Off   bool   `json:"off,omitempty"`  // The guest belongs on the host, but was shut off.
}

// The values of Event.Milestone.
const (
	MilestoneProtected   = "protected"
	MilestoneUnprotected = "unprotected"
	MilestoneRunning     = "running"
	MilestoneForgotten   = "forgotten"
)

// The outcomes used in events and in the audit log. The outcome of a refused request is its fault code instead.
const (
	OutcomeDone   = "done"
	OutcomeBegun  = "begun"
	OutcomeFailed = "failed"
)

// The values of Event.Presence.
const (
	PresenceLost = "lost"
	PresenceBack = "back"
)

// IsRescue reports whether the event is about the failover or restart of a real guest, as opposed to a guest of the self-test.
func (e Event) IsRescue() bool { return e.Remedy != RemedyNone && !IsSelftestPair(e.Pair) }
