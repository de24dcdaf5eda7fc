package reasons

// The protection of a guest cannot be ended, or its removal is not finished.
var (
	ReplicaMayBeLastCopy    = refusal("replica-may-be-last-copy", "{guest} is no longer defined on {host}, so its replica may be its last copy", "`ftctl failover {name_or_uuid} --force` starts it from the replica; `ftctl unprotect {uuid}` removes the replica with all its data")
	RemovalDuringFailover   = refusal("removal-during-failover", "{guest} is being started on {host}")
	RemovalNeedsOfflineHost = refusal("removal-needs-offline-host", "nothing was removed, because {host} has a replica and is not responding", "try again when that host is online")
	KindNotUnprotectable    = refusal("kind-not-unprotectable", "{pair} is a {kind} pair, and only a mirrored guest or a COLO pair can be unprotected; `ftctl pair unset {pair}` removes the metadata of its guests")
	UnprotectInConflict     = refusal("unprotect-in-conflict", "{guest} is in conflict, because {conflict}", "see `ftctl status {guest}`")
	UnprotectNeedsMetadata  = refusal("unprotect-needs-metadata", "{reason}", "then it can be unprotected")
	UnprotectUnanswered     = note("unprotect-unanswered", "it has not answered yet")
	UnprotectAwaitsReport   = note("unprotect-awaits-report", "it has not reported its guests yet")
)

// Guests cannot become a replicated pair or a group.
var (
	PairOnOneHost            = refusal("pair-on-one-host", "both guests are on {host}: the primary and the secondary of a pair must run on different hosts")
	PairChangeDuringFailover = refusal("pair-change-during-failover", "a failover of {pair} to {host} is under way", "see `ftctl events --kind failover`")
	PairHasOtherGuest        = refusal("pair-has-other-guest", "guest {guest} on {host} is already the {role} of pair {pair}: first run `ftctl pair unset {pair}`")
	PairsHostUnreported      = refusal("pairs-host-unreported", "{host} has not reported its guests to the leader yet")
	InOtherGroup             = refusal("in-other-group", "guest {guest} on {host} is in group {group}: first run `ftctl group unset {group}`, or remove the guest from that group")
)

// Another request about one guest is refused.
var (
	RebootOfOffGuest          = refusal("reboot-of-off-guest", "{guest} is off on {host}", "`ftctl start {guest}`")
	KindNotSuspendable        = refusal("kind-not-suspendable", "{pair} is a {kind} pair, not a mirrored guest")
	SuspendOfDownGuest        = refusal("suspend-of-down-guest", "{guest} is down, or its host is not responding", "see `ftctl status`")
	SuspendDuringMove         = refusal("suspend-during-move", "the replica of {guest} is being created or moved: {reason}")
	OtherReplicaBeingVerified = refusal("other-replica-being-verified", "another replica of {guest} is being verified")
	HostDoesNotKnowLeader     = refusal("host-does-not-know-leader", "{error}", "try again in a moment")
	NothingToMove             = refusal("nothing-to-move", "{guest} or its {secondary} was not found: there is nothing to move")
	NoReplicaToMove           = refusal("no-replica-to-move", "{guest} has no replica on {host}")
	CopiesNotRetiredYet       = refusal("copies-not-retired-yet", "the old copies of {guest} are not retired yet", "try again")
	SwitchoverNotCancellable  = refusal("switchover-not-cancellable", "the switchover of {guest} cannot be cancelled, because its disk on {host} has failed", "`ftctl status {guest}`")
	FailoverSuperseded        = refusal("failover-superseded", "the leader has just decided something else about the guest", "see `ftctl status`")
)

// A plan or a failback cannot begin.
var (
	PlanUnsettled          = refusal("plan-unsettled", "cannot create a plan while the view is not settled: {reason}", "try again in a moment; `ftctl status` shows what is missing")
	RequestDuringPause     = refusal("request-during-pause", "{pause}", "run `ftctl resume` to end the pause")
	FailbackDuringBrake    = refusal("failback-during-brake", "the mass-failure brake is on: {reason}", "run `ftctl resume` to confirm the loss")
	PairHasNoPreferredHost = refusal("pair-has-no-preferred-host", "{pair} is a replicated pair, which has no preferred host")
)

// A failback has ended early, or a start has to wait.
var (
	FailbackReplacedByRequest   = note("failback-replaced-by-request", "an operator's request has replaced it")
	FailbackCancelledByOperator = note("failback-cancelled-by-operator", "an operator has cancelled it")
	AskingArchives              = note("asking-archives", "the leader is checking whether it is running on an archive")
)
