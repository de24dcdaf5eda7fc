package reasons

// These reasons say why the cluster or the replica is not ready for a failover. Nobody can override them.
var (
	FailoverUnderWay         = refusal("failover-under-way", "its failover to {host} is under way")
	NotProtected             = refusal("not-protected", "it is not protected")
	ConflictBlocksAction     = refusal("conflict-blocks-action", "ftagent takes no action on it: {conflict}")
	TargetHostSilent         = refusal("target-host-silent", "{host}, the host of its {replica}, is not responding")
	ContactUnknown           = refusal("contact-unknown", "it is not known yet whether its {replica} on {host} has lost contact with {guest}")
	SecondaryGetsCheckpoints = refusal("secondary-gets-checkpoints", "its secondary on {host} is still receiving checkpoints, so its primary is running")
	RunsWithReplica          = refusal("runs-with-replica", "it is running on {host}, and its replica on {replica_host} is still connected to it")
	ReplicaStillConnected    = refusal("replica-still-connected", "its replica on {host} is still connected to it, as far as is known; try again in a few seconds")
	NotKnownToBeSafe         = refusal("not-known-to-be-safe", "it is not known to be safe")
	NoMemoryToStart          = refusal("no-memory-to-start", "{host} is {amount} of memory short to start it; stop or move a guest there")
	NoMemoryToRun            = refusal("no-memory-to-run", "{host} is {amount} of memory short to run it")
	NoCurrentReplicaOnHost   = refusal("no-current-replica-on-host", "it has no current replica on {host}")
)

// These reasons say why a guest may still be running on its host. Nobody can override them.
var (
	PrimaryHostUnknown   = refusal("primary-host-unknown", "it is not known which host it is running on")
	AgentJustStopped     = refusal("agent-just-stopped", "the agent of {host} was stopped, and its guests may still be running")
	HostNotDeadYet       = refusal("host-not-dead-yet", "{host} is not responding, but has not been declared dead yet")
	PausedOnLiveHost     = refusal("paused-on-live-host", "{guest} is paused on {host}, which is alive and will request permission to resume it")
	PrimaryRuns          = refusal("primary-runs", "{guest} is running on {host}")
	GuestsNotReportedYet = refusal("guests-not-reported-yet", "{host} is alive, but has not reported its guests")
	JustDisappeared      = refusal("just-disappeared", "{guest} has just disappeared from {host}; try again in a few seconds")
	ShutOffOnLiveHost    = refusal("shut-off-on-live-host", "{host} is alive, and the guest is shut off there; use `ftctl start`")
	LastResponded        = note("last-responded", "{host} last responded {duration} ago")
	MayStillRun          = refusal("may-still-run", "{last_contact}, and the guest may still be running there; try again in {duration}")
	SilenceTooShort      = refusal("silence-too-short", "{last_contact}, less than failover.promote_after ({duration})")
	HostMayBeBooting     = refusal("host-may-be-booting",
		"its replica on {replica_host} has stopped, and {host} may be booting. It has failover.promote_after ({duration}) to return")
	RecentHeartbeat = refusal("recent-heartbeat", "its replica on {host} was in contact with it less than {duration} ago")
	RecentReport    = refusal("recent-report", "{host} last reported less than {duration} ago")
	KernelResponds  = refusal("kernel-responds",
		"the kernel of {host} still responds to {prober}, so the guest may only be slow. Repair {host}, or switch it off (`ftctl fence {host}`)")
	KernelNotProbedYet = refusal("kernel-not-probed-yet", "the leader has not yet determined whether the kernel of {host} responds")
)

// These reasons say why a replicated pair cannot be failed over.
var (
	NoRunningSecondary     = refusal("no-running-secondary", "it has no secondary that is known to be running")
	SecondaryBeingMoved    = refusal("secondary-being-moved", "its secondary is being moved; wait until the move has finished")
	PrimaryBeingMoved      = refusal("primary-being-moved", "its primary is being moved; wait until it is known where it runs")
	SecondaryNeedsResume   = refusal("secondary-needs-resume", "its secondary is paused on {host}; resume it first")
	PromotionProgramBroken = warning("promotion-program-broken", "{error}", "correct its promotion program on {host}")
	PromotionProgramNeeded = refusal("promotion-program-needed", "{host} has no promotion program for it; see \"Provide a promotion program\" in man 7 ftagent")
	GuestsNotReported      = refusal("guests-not-reported", "{host} is alive, but is not reporting its guests")
	EarlierPromotionFailed = refusal("earlier-promotion-failed", "its promotion on {host} has failed: {error}")
)

// These reasons say why a guest that its own host cannot start is not failed over.
var (
	StartBeingRetried       = refusal("start-being-retried", "{host} is trying to start it again")
	StartFailureNotRecorded = refusal("start-failure-not-recorded", "the cluster state has not recorded yet that {host} cannot start it")
	StopNotDetectedYet      = refusal("stop-not-detected-yet", "its replica on {host} has not yet detected that the guest has stopped")
	HostCannotStart         = critical("host-cannot-start", "{start_failure}")
	NoCurrentReplica        = refusal("no-current-replica", "it has no current replica")
	SharedDisksOnLiveHost   = refusal("shared-disks-on-live-host", "a guest with shared disks cannot be failed over while its host is powered on")
	NoTakeoverFromLiveHost  = refusal("no-takeover-from-live-host", "its replica cannot take over from a host that is alive")
)

// These reasons say why no replica can take over. In their texts, "the one" is a replica.
var (
	DiskFailedWithoutReplica = refusal("disk-failed-without-replica", "its own disk has failed, and it has no current replica; {problem}")
	NoReplicaToTakeOver      = refusal("no-replica-to-take-over", "it has no current replica; {problem}")
	NoSecondaryToTakeOver    = refusal("no-secondary-to-take-over", "it has no secondary that is in sync; {problem}")
	TargetImageMissing       = note("target-image-missing", "an image of the one on {host} does not exist")
	TargetOutdated           = note("target-outdated", "the one on {host} is outdated")
	TargetOfEndedProtection  = note("target-of-ended-protection", "the one on {host} is outdated, because the protection was ended")
	TargetLeftBehind         = note("target-left-behind", "the one on {host} is outdated, because the guest kept running without it")
	TargetStale              = note("target-stale", "the one on {host} dates from before the guest ran on {primary_host}")
	TargetUncompared         = note("target-uncompared", "the one on {host} has not been compared yet")
	TargetAwaitsState        = note("target-awaits-state", "the one on {host} is still waiting for the guest's state")
	TargetIncomplete         = note("target-incomplete", "the one on {host} is not complete")
	TargetStopped            = note("target-stopped", "the one on {host} has stopped, and may be missing writes")
	TargetUnconfirmed        = note("target-unconfirmed", "{host} has not confirmed that its copy is receiving the guest's writes")
	TargetNotFound           = note("target-not-found", "none was found")
)
