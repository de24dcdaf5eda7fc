package reasons

// Why a plan cannot start any more.
var (
	PlanAwaitsView = refusal("plan-awaits-view", "the view is not settled: {why}", "try again in a moment; `ftctl status` shows what is missing")
	PlanStale      = refusal("plan-stale", "plan {plan} is stale:\n  {changes}", "create a new plan: `ftctl rebalance`")
	PreventsMove   = refusal("prevents-move", "{why}: move {move}")
	PreventsMoves  = refusal("prevents-moves", "{why}: moves {moves}")
	MoreChanges    = refusal("more-changes", "and {count} more")
)

// What has happened to a guest since its move was planned.
var (
	LeftGroup            = refusal("left-group", "{guest} is no longer in group {group}")
	ProtectedSincePlan   = refusal("protected-since-plan", "{guest} is protected now")
	MovedSincePlan       = refusal("moved-since-plan", "{guest} has moved since the plan was made")
	StoppedSincePlan     = refusal("stopped-since-plan", "{guest} was stopped after the plan was made")
	HasSecondaryAlready  = refusal("has-secondary-already", "{guest} already has a {replica}, on {host}")
	NoSecondaryToMove    = refusal("no-secondary-to-move", "{guest} has no running {replica}")
	NotWherePlanned      = refusal("not-where-planned", "{guest} is on {host}, not on {source} as planned")
	PinnedSincePlan      = refusal("pinned-since-plan", "{guest} is pinned")
	GuestOrSourceGone    = refusal("guest-or-source-gone", "{guest} or {host} no longer exists")
	NotRunningOnSource   = refusal("not-running-on-source", "{guest} is not running on {host}")
	NoLongerPrimary      = refusal("no-longer-primary", "{guest} on {host} is no longer the primary of {pair}")
	NoSurplusReplica     = refusal("no-surplus-replica", "{guest} has no replica to spare on {host}")
	KeptReplicaNotInSync = refusal("kept-replica-not-in-sync", "the replica of {guest} on {host}, which was to be kept, is not in sync")
)

// Why a waiting move gives way to a better one.
var (
	MustResyncFirst   = note("must-resync-first", "{guest} must first resync its replica on {host}")
	ReplicaToMoveLost = note("replica-to-move-lost", "{guest} has lost the replica that was to be moved")
	OldImagesOnline   = note("old-images-online", "{host} is online again, and has its old images")
	NowRunsElsewhere  = note("now-runs-elsewhere", "{guest} is now running on {host}")
	OtherReplicasLost = note("other-replicas-lost", "{guest} has lost its other replicas, which may catch up sooner")
)

// Why the destination of a move does not fit.
var (
	DestinationHasSecondary  = refusal("destination-has-secondary", "{host} has the secondary of {pair}")
	DestinationNearSecondary = refusal("destination-near-secondary", "{host} is not in a different fault domain from {other_host}, where the secondary of {pair} is")
	DestinationNotAllowed    = refusal("destination-not-allowed", "{host} is not among the allowed hosts of {guest}")
	DestinationHasGuest      = refusal("destination-has-guest", "{host} already has {guest}, or its replica")
	DestinationHasReplica    = refusal("destination-has-replica", "{host} already has a replica of {guest}")
	DestinationMayBeNear     = refusal("destination-may-be-near", "{host} or {other_host} is missing a label, so they may be in the same {level}")
	DestinationNearGuest     = refusal("destination-near-guest", "{host} is in {fault_domain}, and so is {guest}")
	DestinationFull          = refusal("destination-full", "{host} has too little free capacity: {shortage}")
	OldCopyNotSetAside       = refusal("old-copy-not-set-aside", "its old copy of the guest was not set aside")
	RuleNeedsLabel           = refusal("rule-needs-label", "{host} is missing a label that rule {rule} needs")
	MoveViolatesRule         = refusal("move-violates-rule", "rule {rule} ({type}) would be violated more than it is now")
	MoveHarmsGroup           = refusal("move-harms-group", "group {group} would lose more members if one fault domain failed")
)
