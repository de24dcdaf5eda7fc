package reasons

// A guest cannot be protected.
var (
	InOtherPair            = refusal("in-other-pair", "guest {guest} on {host} is the {role} of pair {pair}: remove the pair first (`ftctl pair unset`)")
	StateNotProtectable    = refusal("state-not-protectable", "guest {guest} on {host} is {state}, and only a guest that is running or shut off can be protected")
	ProtectionBeingRemoved = refusal("protection-being-removed", "the protection of {guest} is being removed, and its host has not confirmed the removal yet", "try again when that host has been up for a few seconds")
	PairHasGuestsName      = refusal("pair-has-guests-name", "there is already a {kind} pair {pair}: unset it first")
	RuleCannotRestart      = refusal("rule-cannot-restart", "it needs a new QEMU process, because {reason}", "`ftctl protect {guest} --kind mirror --restart`")
	ProtectOnDeadHost      = refusal("protect-on-dead-host", "{guest} cannot be protected now, because its host, {host}, is dead", "try again when that host is online")
	WatchdogNeedsMirror    = refusal("watchdog-needs-mirror", "--require-watchdog is for mirrored guests")
	ActivityLogNeedsMirror = refusal("activity-log-needs-mirror", "--activity-log is for mirrored guests")
	PlacementUnsettled     = refusal("placement-unsettled", "the view is not settled: {reason}", "try again in a moment")
	NoHostForFirstReplica  = refusal("no-host-for-first-replica", "{guest} cannot be protected: {reason}", "{remedy}")
)

// A guest is left out when many are protected, by an operator or by a standing rule.
var (
	GuestsHostNotAlive      = refusal("guests-host-not-alive", "{host} is {state}")
	GuestsHostUnable        = refusal("guests-host-unable", "{host} {limitation}")
	MalformedMetadataDetail = refusal("malformed-metadata-detail", "its metadata is malformed: {error}", "correct or remove it with `virsh edit`")
	NamesakeDefined         = refusal("namesake-defined", "another host has a guest with the same name", "rename or undefine one")
	OffAndNotIncluded       = refusal("off-and-not-included", "it is {state}", "start it, or add --stopped")
	StartingOrArriving      = refusal("starting-or-arriving", "it is still starting, or is being migrated to this host", "try again when it runs")
	MustRunFirst            = refusal("must-run-first", "it is {state}", "start it")
	NamesakesActive         = refusal("namesakes-active", "there is a guest {guest} on {host} and on {other_host}", "rename one")
	MetadataUnreadable      = refusal("metadata-unreadable", "its metadata is malformed", "correct or remove it with `virsh edit`")
	NamedLikeReplicatedPair = refusal("named-like-replicated-pair", "a replicated pair has the same name", "rename the guest")
	NamesakeRunning         = refusal("namesake-running", "a guest with the same name is running on {host}", "rename one")
	RuleOvertaken           = refusal("rule-overtaken", "the rule no longer applies to the guest")
)

// A guest cannot be migrated to give it a new QEMU process.
var (
	ProtectedNotMigrated          = refusal("protected-not-migrated", "{guest} is protected, so it cannot be migrated", "`ftctl switch {guest}` moves it")
	MigrationForProtectionRefused = refusal("migration-for-protection-refused", "{guest} cannot be migrated to {host}: {reason}; nothing was changed")
	ProtectedStays                = refusal("protected-stays", "it is protected, so it cannot be migrated")
	MigrationUnsettled            = refusal("migration-unsettled", "the view is not settled: {reason}")
	MigrationHostNotAllowed       = refusal("migration-host-not-allowed", "{host} is not among its allowed hosts")
)

// A guest that is already protected cannot be changed as requested.
var (
	ReplicaNeedsRunningGuest     = refusal("replica-needs-running-guest", "{guest} cannot get a replica now, because it is not known to be running; {reason}", "see `ftctl status {guest}`")
	ProtectInConflict            = refusal("protect-in-conflict", "{guest} is in conflict: {conflict}", "see `ftctl status`")
	ProtectedAsOtherKind         = refusal("protected-as-other-kind", "{guest} is {kind}. For another kind of protection, first run `ftctl unprotect {guest}`")
	ProtectedWithOtherSeparation = refusal("protected-with-other-separation", "{guest} is already protected, and keeps its separation. To change that, run `ftctl protect` again")
	ProtectedWithoutWatchdog     = refusal("protected-without-watchdog", "{guest} is already protected, without --require-watchdog. To change that, run `ftctl protect` again")
	ProtectionHasEnded           = refusal("protection-has-ended", "{guest} is no longer protected")
	GuestNotRecordedYet          = refusal("guest-not-recorded-yet", "the cluster state has no record of {guest} yet", "try again when it is running")
)

// A request for replicas is refused or withdrawn.
var (
	KindHasNoReplica           = refusal("kind-has-no-replica", "{pair} is a {kind} pair, and only a mirrored guest or a COLO pair gets a replica")
	ReplicaHostRefused         = refusal("replica-host-refused", "{guest} cannot get a replica on {host}: {reason}")
	PairNotReportedYet         = refusal("pair-not-reported-yet", "the host of {guest} has not reported it yet", "try again")
	KindHasOneReplica          = refusal("kind-has-one-replica", "{pair} is a {kind} pair, and only a mirrored guest can have several replicas")
	RequestEndedWithProtection = note("request-ended-with-protection", "its protection was ended")
	RequestCancelled           = note("request-cancelled", "its request was cancelled{by_whom}")
)

// These notes say what an operator must still do for a guest that is being protected.
var (
	WillNeedAddressHook        = note("will-need-address-hook", "it will be degraded unless it has an address hook, or you state with --no-clients that no client needs its address")
	CopiesToMoveToAllowedHosts = note("copies-to-move-to-allowed-hosts", "{reason}; run `ftctl rebalance` to move it")
	PreferredHostExcluded      = note("preferred-host-excluded", "its preferred host, {host}, is not allowed, so choose another one")
)
