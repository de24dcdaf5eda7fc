package lease

import (
	"time"

	"ftagent/internal/base/enum"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file is the state machine of one guest's lease. Two tables define it: transitions gives the next state for each event, and
// actions gives what to do for each state and condition (see observation.go). DESIGN.md has both tables in words.
//
// A secondary's generation is a number that grows with each new secondary of the guest. A secondary is "outdated" once it can
// never be promoted, and "required" while the relay holds the guest's writes for it. A COLO guest is "bound" when the ledger (the
// cluster state) has recorded that the guest serves only together with its secondary. A "check" is one evaluation of all leases.

// Lease is a primary's right to run, as its host knows it. A Lease only makes decisions, and the Enforcer executes them. The
// zero value is a lease in state Unknown.
//
// The invariant is that the guest is paused before any of its secondaries may be promoted. Only apply changes the state.
type Lease struct {
	state State

	// What the ledger has said about the guest's secondaries.

	// outdatedUpTo is a generation up to which no secondary will ever be promoted. The guest may run without those secondaries.
	outdatedUpTo int
	// bindAnswered is the generation of a COLO secondary for which no binding needs to be requested, because the ledger has
	// already bound the guest to that secondary or has outdated it. This field only saves requests, and never lets the guest
	// run.
	bindAnswered int
	// boundTo is the generation of the COLO secondary to which the ledger has bound the guest, or 0. While the two are in
	// lock-step, the guest runs without a leader. boundTo is cleared by a pause, and before an order may leave that secondary.
	boundTo int
	// ledgerCount is the highest ft.FailoverRecord.Revision among the granted requests. A request for a binding includes it, so
	// that the ledger can refuse a request that another entry has overtaken.
	ledgerCount uint64

	// What the Enforcer has seen of the guest's processes.

	// endedGeneration is the generation in the metadata at the time when a process of the guest ended while its replica could
	// take over. It is 0 if no process has ended that way. The relay's last answer may still describe that process, so the guest
	// must not run again until this agent has attached or outdated the replica.
	endedGeneration int
	// triedToKeep is true from an attempt to attach the replicas to the current process until they are required or outdated.
	triedToKeep bool
	// endedDuringResync is true if a new replica was being created when the process of endedGeneration ended.
	endedDuringResync bool
	// neverRan is true if the Enforcer has started the current process paused, and has not resumed it yet. That process has no
	// secondary.
	neverRan bool
	// replicaSuspect is true if the replica may be missing writes, or if the ledger may have outdated it. See MustDrop.
	replicaSuspect bool

	// Who has paused the guest. libvirt reports a pause by the agent exactly like an operator's, so the Enforcer must remember
	// its own.

	// agentPaused is true if an agent has paused the guest, or is about to. The Enforcer may end such a pause, but never an
	// operator's.
	agentPaused bool
	// latePauseUntil is the time until which libvirt may still execute a pause that it has not answered. agentPaused stays set until
	// then.
	latePauseUntil time.Time
	// startPending is true if the agent may have asked libvirt for a paused start whose process no check has seen yet.
	// agentPaused stays set meanwhile, because the guest would otherwise stay paused for ever after a slow start.
	startPending bool
	// pauseInEffect is true if the Enforcer's pause has succeeded, and no resume has begun since. The watchdog relies on this
	// field instead of asking QEMU, which may not answer while a write is blocked.
	pauseInEffect bool
	// claim describes the work that has paused the guest briefly, and is going to resume it.
	claim claim
	// pausesBegun counts the pauses for failover drills and for missing heartbeats. An answer of the leader resumes the guest
	// only if this count has not changed since the request, because an older answer may predate a failover.
	pausesBegun int

	// Counts of checks, by which the Enforcer distinguishes a brief pause from one that nothing else will end.

	checksAfterClaim      int // remaining checks in which a listed pause may stem from a claim that has ended
	checksWhileUnknown    int // checks that have evaluated the guest in state Unknown
	checksSinceMemorySent int // consecutive checks in which an abandoned switchover has kept the guest paused
}

// State is the state of a Lease.
type State uint8

// The states of a Lease.
const (
	Unknown State = iota // this agent has not evaluated the guest yet, and an earlier agent may have paused it
	Pending              // the guest is not paused, but the leader has yet to confirm that it may run
	Held                 // the leader has confirmed that the guest may run
	Lapsed               // the guest is paused until its replica answers heartbeats again, or is outdated
	Expired              // the guest is paused until the leader grants the lease again
	Revoked              // the guest was failed over, and is destroyed
)

var stateNames = enum.Names{"unknown", "pending", "held", "lapsed", "expired", "revoked"}

func (s State) String() string { return stateNames.Text(int(s)) }

// Paused reports whether a guest must not run in this state.
func (s State) Paused() bool { return s == Lapsed || s == Expired || s == Revoked }

// awaitsLeader reports whether the guest must not run, and only the leader can change that. Heartbeats cannot.
func (s State) awaitsLeader() bool { return s == Expired || s == Revoked }

// event is what changes the state of a lease.
type event uint8

const (
	eventSeen       event = iota // the first check finds that no agent has paused the guest
	eventStopped                 // the guest has no process, and its next process needs a new lease
	eventGranted                 // the leader says that the guest may run
	eventDenied                  // the leader does not let the guest leave its secondary
	eventExpired                 // the guest is paused, or was found paused
	eventSwitchover              // the leader has ordered a switchover from or to this host
	eventRevoked                 // the leader says that the guest serves elsewhere
	eventLapsed                  // a replica has stopped answering heartbeats, and may take over
	eventRenewed                 // the replica answers again or is outdated, and the guest is resumed
)

// transitions is the next state for each state and event.
var transitions = [...][eventRenewed + 1]State{
	//        seen     stopped  granted  denied   expired  switchover revoked  lapsed  renewed
	Unknown: {Pending, Pending, Unknown, Unknown, Expired, Held, Revoked, Lapsed, Unknown},
	Pending: {Pending, Pending, Held, Pending, Expired, Held, Revoked, Lapsed, Pending},
	Held:    {Held, Pending, Held, Pending, Expired, Held, Revoked, Lapsed, Held},
	Lapsed:  {Lapsed, Pending, Held, Lapsed, Expired, Held, Revoked, Lapsed, Pending},
	Expired: {Expired, Pending, Held, Expired, Expired, Held, Revoked, Expired, Expired},
	Revoked: {Revoked, Pending, Held, Revoked, Revoked, Held, Revoked, Revoked, Revoked},
}

// Action is what the Enforcer has to do about a primary now.
type Action uint8

// The actions. ActionRequest, ActionCheck, ActionBind and ActionDrop are requests to the leader.
const (
	ActionNone    Action = iota
	ActionRequest        // ask whether the guest may run
	ActionCheck          // ask whether the guest, which is not serving, was failed over
	ActionBind           // have the ledger record that the guest serves only together with its COLO secondary
	ActionDrop           // ask that its secondary be outdated
	ActionOutdate        // attach the replicas that the guest was started without, or else have them outdated
	ActionPause          // pause the guest
)

var actionNames = enum.Names{"none", "request", "check", "bind", "drop", "outdate", "pause"}

func (a Action) String() string { return actionNames.Text(int(a)) }

// actions gives the action for each condition and state. A missing entry is ActionNone. A guest that depends on heartbeats is
// paused and resumed by its guard, and not by these actions.
var actions = [...][Revoked + 1]Action{
	condUnclear:        {},
	condDown:           {Pending: ActionCheck},
	condDownIsolated:   {},
	condWithoutReplica: {Unknown: ActionOutdate, Pending: ActionOutdate, Held: ActionOutdate, Lapsed: ActionOutdate, Expired: ActionOutdate, Revoked: ActionCheck},
	condNoHeartbeats:   {Lapsed: ActionCheck, Expired: ActionCheck, Revoked: ActionCheck},
	condFreeIsolated:   {Expired: ActionPause, Revoked: ActionPause},
	condFree:           {Pending: ActionRequest, Expired: ActionRequest, Revoked: ActionRequest},
	condIsolated:       {Pending: ActionPause, Held: ActionPause, Lapsed: ActionPause, Expired: ActionPause, Revoked: ActionPause},
	condSecondaryLost:  {Pending: ActionRequest, Held: ActionDrop, Lapsed: ActionRequest, Expired: ActionRequest, Revoked: ActionRequest},
	condUnbound:        {Pending: ActionRequest, Held: ActionBind, Lapsed: ActionRequest, Expired: ActionRequest, Revoked: ActionRequest},
	condSteady:         {Pending: ActionRequest, Lapsed: ActionRequest, Expired: ActionRequest, Revoked: ActionRequest},
}

func (l *Lease) apply(e event) { l.state = transitions[l.state][e] }

// State returns the lease's state.
func (l *Lease) State() State { return l.state }

// Paused reports whether the guest must not run.
func (l *Lease) Paused() bool { return l.state.Paused() }

// Next updates the lease from one observation of the guest, and returns the action to take.
func (l *Lease) Next(o Observation) Action {
	c := l.observe(o)
	return actions[c][l.state]
}

// Request returns the request to the leader that belongs to an action.
func (l *Lease) Request(host ft.HostID, uuid string, meta ft.PairMetadata, a Action) wire.LeaseRequest {
	holder := ft.LeaseHolder{Pair: meta.Name, UUID: uuid, Host: host, Generation: meta.Replication.Generation}
	if a == ActionBind {
		holder.Bound, holder.RecordRevision = true, l.ledgerCount
	}
	return wire.LeaseRequest{Instance: holder, Standalone: a == ActionDrop, Down: a == ActionCheck}
}

// Grant records that the leader has granted the request q. record is the ledger's record of the guest from the answer.
func (l *Lease) Grant(request wire.LeaseRequest, record ft.FailoverRecord) {
	l.apply(eventGranted)
	if l.neverRan && hasOnlyCopy(request.Instance, record) { // otherwise the new process would depend on the leader for one more request
		l.outdatedUpTo = max(l.outdatedUpTo, request.Instance.Generation)
	}
	l.replicaSuspect, l.neverRan = false, false
	if record.Revision >= l.ledgerCount { // answers may arrive out of order
		// record.Revision is the version of the record
		l.ledgerCount, l.bindAnswered = record.Revision, record.Bound
	}
	if request.Instance.Bound && record.Outdated(request.Instance.Generation) {
		l.bindAnswered = request.Instance.Generation // that secondary is outdated, so the guest can no longer be bound to it
	}
	if request.Instance.Bound && l.bindAnswered == request.Instance.Generation {
		l.boundTo = l.bindAnswered
	}
	if request.Standalone { // the request was to outdate the secondary
		l.outdatedUpTo = max(l.outdatedUpTo, request.Instance.Generation)
	}
}

// hasOnlyCopy reports whether the ledger has the guest on the holder's host, with no failover under way and all secondaries
// outdated.
func hasOnlyCopy(h ft.LeaseHolder, record ft.FailoverRecord) bool {
	if record.FailoverInProgress() || record.UUID != h.UUID || record.Host != h.Host {
		return false
	}
	return record.OutdatedSet().Gapless() >= h.Generation
}

// Deny makes a held lease pending, so that the leader is asked again whether the guest may run.
func (l *Lease) Deny() { l.apply(eventDenied) }

// Expire records that the guest must be paused until the leader grants the lease again. It returns true if the lease allowed
// the guest to run until now.
func (l *Lease) Expire() (first bool) {
	first = !l.Paused()
	l.apply(eventExpired)
	l.boundTo = 0 // a pause ends lock-step
	return first
}

// Revoke records that the guest serves on another host.
func (l *Lease) Revoke() { l.apply(eventRevoked) }

// Switchover records that the leader has ordered a switchover, which lets the guest run.
func (l *Lease) Switchover() { l.apply(eventSwitchover) }

// BeginPause records that a drill or a lapse is about to pause the guest. It invalidates the answers to all earlier requests.
func (l *Lease) BeginPause() { l.pausesBegun++ }

// SuspectReplica records that the replica must be dropped before the guest is resumed, however healthy it looks.
func (l *Lease) SuspectReplica() { l.replicaSuspect = true }

// MustDrop reports whether a paused guest has to give up its secondary before it is resumed.
//
// A COLO guest always has to, because a pause ends lock-step execution. A replica is kept only if it certainly has all writes
// and can still be promoted. That is always true of a required replica, because the relay acknowledges no write without it.
func (l *Lease) MustDrop(g ft.Guest) bool {
	if g.Pair.Replication.ReplicaRequired {
		return false
	}
	if lockStep(g) || l.replicaSuspect {
		return true
	}
	if l.claim.isOpen() { // the work that has paused the guest may be only half done
		return true
	}
	inSync := g.Health != nil && g.Health.Protection == ft.ProtectionProtected
	return !inSync || g.Pair.State().Standalone()
}
