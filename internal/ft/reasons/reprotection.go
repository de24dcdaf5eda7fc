package reasons

// What a guest that is missing a replica waits for.
var (
	ResyncsNext              = note("resyncs-next", "resyncing to {host} next")
	ReplicaInPlan            = note("replica-in-plan", "it gets a {replica} in plan {plan}")
	JustOutdated             = note("just-outdated", "its replica has just been outdated, and its host has not reported why")
	NextReplicaAwaitsCompare = note("next-replica-awaits-comparison", "it gets its next replica when the one on {host} has been compared")
	AwaitsMaintenanceEnd     = note("awaits-maintenance-end", "it is waiting for the maintenance of {host} to finish")
	AwaitsReplicaHost        = note("awaits-replica-host", "it is waiting for {host} until {time}, and will then get a replica on another host")
	ProtectionDelayed        = note("protection-delayed", "it will be protected later ({why})")
	ReprotectionDelayed      = note("reprotection-delayed", "it will be protected again later ({why})")
	HostNotDeclaredDead      = note("host-not-declared-dead", "a host is not responding, but has not been declared dead yet")
	StartsComeFirst          = note("starts-come-first", "guests that are down are started first")
)

// Why a guest has not got its replica.
var (
	NewReplicaLost            = note("new-replica-lost", "its new replica was lost immediately")
	ReplicaNotCreated         = note("replica-not-created", "its replica could not be created on {host}; {why}")
	RepairRetried             = note("repair-retried", "{failure}; the leader will retry at {time}")
	RepairRetriedOnly         = note("repair-has-no-alternative", "{failure}; the leader will retry at {time}, because {why}")
	NoHostForReplica          = note("no-host-for-replica", "no host can take its replica")
	NoOtherHostForReplica     = note("no-other-host-for-replica", "no other host can take its replica, and {why}")
	WouldOverwriteLastReplica = refusal("would-overwrite-last-replica",
		"a copy to {host} would overwrite its last complete replica; `ftctl protect {guest} --to {host}` allows that")
)

// Why the standing rules skip a guest whose name matches.
var (
	ExemptedByUnprotect = note("exempted-by-unprotect", "it was exempted by `ftctl unprotect`")
	ExemptedByPattern   = note("exempted-by-pattern", "its name matches an exemption (see `ftctl export`)")
	RuleSkipsIgnored    = note("rule-skips-ignored", "it is listed in protect.ignore")
	RuleSkipsMember     = note("rule-skips-member", "it is a member of a group")
	RuleSkipsOwnGuest   = note("rule-skips-own-guest", "its name marks it as one of ftagent's own")
	NotSeenRunning      = note("not-seen-running", "it has not been seen running")
)

// Why a standing rule cannot protect a guest.
var (
	RuleFindsNoHost = refusal("rule-finds-no-host", "{why}", "{remedy}")
)

// What a standing rule waits for.
var (
	RuleIsHeld          = note("rule-is-held", "{rule} will protect it later ({why})")
	RuleAwaitsTime      = note("rule-awaits-time", "{rule} will protect it after {time}")
	RuleAwaitsHost      = note("rule-awaits-host", "{rule} will protect it when {host} responds")
	RuleAwaitsGuest     = note("rule-awaits-guest", "{rule} will protect it when it is running again")
	RuleAwaitsMigration = note("rule-awaits-migration", "{rule} will protect it after its migration")
	RuleAwaitsTurn      = note("rule-awaits-turn", "{rule} will protect it when its turn comes")
)
