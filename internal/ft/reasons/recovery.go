package reasons

// These reasons say how a guest that is down will be recovered.
var (
	CannotStartYet      = critical("cannot-start-yet", "it cannot start on {host} yet: {cause}")
	BeingStarted        = note("being-started", "it is being started on {host}")
	AwaitsConfirmedLoss = note("awaits-confirmed-loss", "the failover will start when the loss is confirmed")
	FailoverModeOff     = note("failover-mode-off", "failover.mode is off")
	NoStartsWhilePaused = note("no-starts-while-paused", "the leader does not start guests while the cluster is paused")
	RestoredOnArchive   = note("restored-on-archive", "it was restored on the archive {archive}")
)

// These reasons say how to recover a guest with all of its data.
var (
	LosslessByRepair = note("lossless-by-repair", "to lose no data, repair {host} and start the guest there")
	LosslessByStart  = note("lossless-by-start", "to lose no data, run the guest on {host}")
)

// These reasons say what the guest would lose if it started from an outdated replica.
var (
	LastResortUncompared   = note("last-resort-uncompared", "its replica on {host} has every acknowledged write, but has not been compared yet")
	LastResortOfUnknownAge = note("last-resort-of-unknown-age", "its replica on {host} is outdated, and is missing writes since an unknown time")
	LastResortOutdated     = note("last-resort-outdated", "the replica on {host} is outdated, and is missing all writes since {time} at the latest")
	WouldLoseUnknownWrites = note("would-lose-unknown-writes", "the replica on {host} is outdated, and is missing writes since an unknown time")
	WouldLoseWrites        = note("would-lose-writes", "the replica on {host} is outdated: it is missing at least all writes since {time}, {duration} ago")
	MayHoldOlderWrites     = note("may-hold-older-writes",
		"the replica on {host} has every acknowledged write, but has not been compared yet, so a few blocks may hold older, unacknowledged writes")
	AlsoHoldsOlderWrites = note("also-holds-older-writes", "A few blocks may hold older writes that were never acknowledged")
	OpensOldSharedPaths  = note("opens-old-shared-paths", "It opens the guest's disks on shared storage at the paths that they had when it became outdated")
	NewerDisksAreKept    = note("newer-disks-are-kept", "If {host} comes back online after the failover, its newer disks are kept until you discard them")
)

// These reasons say why the process of a guest that has broken down is not terminated.
var (
	KilledProcessLingers  = refusal("killed-process-lingers", "its killed QEMU may still write to its shared disks")
	MayBeBusyWithJob      = refusal("may-be-busy-with-job", "it may be busy with a dump, a save, a snapshot or the start of a backup")
	NoReplicaInSync       = refusal("no-replica-in-sync", "it has no replica in sync")
	IsTransient           = refusal("is-transient", "it is transient")
	CrashedRepeatedly     = refusal("crashed-repeatedly", "it has crashed repeatedly")
	MayRunOnArchive       = refusal("may-run-on-archive", "it may be running on an archive")
	FailoversNotAutomatic = refusal("failovers-not-automatic", "failover.mode is not auto, or the cluster is paused")
	TargetCouldNotStart   = refusal("target-could-not-start", "{host} could not start it")
)

// These reasons say why a guest does not return to its preferred host without an operator.
var (
	FailbackIsManual         = note("failback-is-manual", "it needs `ftctl failback`, because only mirrored guests with local disks return automatically")
	FailedOnPreferredHost    = note("failed-on-preferred-host", "its disk or its start has failed on {host}; after the repair, run `ftctl failback {guest}`")
	FailbackHostGone         = note("failback-host-gone", "{host} is gone for good")
	FailbackHostNotAllowed   = note("failback-host-not-allowed", "{host} is not among its allowed hosts")
	FailbackWouldLoseAddress = note("failback-would-lose-address", "it does not return automatically, because its address would stay behind; {cause}")
)
