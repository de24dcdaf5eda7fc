package reasons

// These reasons say why a running guest is not protected by a replica.
var (
	ProtectionSuspended     = note("protection-suspended", "{suspension}")
	NotInSyncYet            = warning("not-in-sync-yet", "its replica is not in sync yet")
	ProtectionUnreported    = warning("protection-unreported", "its host has not reported yet how it is protected")
	PairNotCompliant        = warning("pair-not-compliant", "{placement_problem}")
	PairIncomplete          = note("pair-incomplete", "{pair_problem}")
	SecondaryPaused         = warning("secondary-paused", "its secondary is paused on {host}")
	NothingCouldTakeOver    = warning("nothing-could-take-over", "nothing could take over now")
	TooFewVotersLeft        = warning("too-few-voters-left", "without {host}, too few voters are left for a failover")
	PromotionProgramUnknown = note("promotion-program-unknown", "a snapshot names no promotion program")
	NoPromotionProgram      = note("no-promotion-program", "no promotion program on {host}")
	DomainHasMostVoters     = note("domain-has-most-voters", "not protected against the loss of {level} {domain}, which has most of the live voters")
	RunsInReplica           = warning("runs-in-replica", "it was started on {host} after an interrupted switchover, and cannot be protected until it is restarted")
	RivalOnArchive          = warning("rival-on-archive", "it is also running as a recovery instance on the archive {archive}")
	ReplicaHostShort        = note("replica-host-short", "{shortage}")
	GroupDegraded           = warning("group-degraded", "group {group} is {status}: {cause}")
)

// These reasons concern a guest with several replicas.
var (
	NoReplicaApart       = warning("no-replica-apart", "no replica in sync is known to be outside the fault domain of {host}")
	ReplicasCrowded      = note("replicas-crowded", "two of its hosts share a fault domain, and could be farther apart; see `ftctl rebalance`")
	TooFewReplicas       = note("too-few-replicas", "{count} of {wanted} replicas")
	NoHostForNextReplica = warning("no-host-for-next-replica", "it has {count} of {wanted} replicas, and {obstacle}")
	NextReplicaUnplaced  = warning("next-replica-unplaced", "{obstacle}")
)

// These reasons name a flaw in the setup of a guest, its hosts or the cluster.
var (
	DeviceUnsupported = warning("device-unsupported", "{unsupported_device}",
		"remove or replace that part of its definition; until then, a failover may lose its data or fail to start the guest")
	DisksLeftOut = warning("disks-left-out", "a failover would leave out its {disks}",
		"its replica is about to get the new definition; if this lasts, repeat virsh attach-disk with --config")
	FailoverNeedsOperator = warning("failover-needs-operator", "{cause}, so its failover would wait for an operator")
	FailoverModeNotAuto   = warning("failover-mode-not-auto", "failover.mode is {mode}")
	ClusterIsPaused       = note("cluster-is-paused", "the cluster is paused")
	NoFenceDevice         = warning("no-fence-device", "no fence device powers off a lost host",
		"set up a fence device and failover.fence; see \"Fencing\" in man 7 ftagent")
	SharedDisksWithoutFence = warning("shared-disks-without-fence", "it has shared disks and {host} has no fence device",
		"set up a fence device and failover.fence; see \"Fencing\" in man 7 ftagent")
	NoWatchdogOrFence = warning("no-watchdog-or-fence", "{host} has neither a watchdog nor a fence device",
		"set up one of them; see \"Use a watchdog\" in man 7 ftagent")
	TransientStaysDown = warning("transient-stays-down", "it is transient, so it would stay down if its QEMU crashed or hung",
		"run virsh define on {host} with the XML file from which the guest was created")
	DifferenceUnrepaired = warning("difference-unrepaired", "it differed from its replica, which was not repaired",
		"find out which of them is right; see \"When a replica differs\" in man 7 ftagent")
	HostFaultRisksFailover = warning("host-fault-risks-failover", "{fault}")
	VoterCannotVote        = warning("voter-cannot-vote", "{voter} cannot vote, so without {host} too few voters are left for a failover")
	AddressStaysBehind     = warning("address-stays-behind", "{address_problem}")
)

// These reasons name a normal operation that is in progress.
var (
	ProtectionEnding      = note("protection-ending", "its protection is being removed")
	ReplicaBeingAttached  = note("replica-being-attached", "it has just been started, and its replica is being attached")
	FirstReplicaDue       = note("first-replica-due", "its first replica is about to be created")
	NewReplicaUnconfirmed = note("new-replica-unconfirmed", "its host has not confirmed the new replica yet")
	ResyncAfterBackup     = note("resync-after-backup", "its backup has finished, and its resync is starting")
	SwitchingOver         = note("switching-over", "switching to {host}")
	LastAttemptFailed     = warning("last-attempt-failed", "{reason}. The last attempt failed: {error}")
	SavingMemory          = note("saving-memory", "libvirt has paused it to save its memory")
	ReplicaMoving         = note("replica-moving", "its replica is moving from {source} to {destination}")
	AwaitsSwitchover      = note("awaits-switchover", "its disks have been copied to {host}, but it has not been switched over yet",
		"run `ftctl switch {guest} --to {host}`")
)

// These reasons say what a standing rule does about a guest without protection.
var (
	ExemptFromRule = note("exempt-from-rule", "`ftctl unprotect` exempted it from {rule}")
	SkippedByRule  = note("skipped-by-rule", "{rule} skips it, because {cause}")
	RefusedByRule  = warning("refused-by-rule", "{rule} cannot protect it; {cause}")
)

// This note says why a status that was made from a snapshot does not count all guests.
var (
	SnapshotIsPartial = note("snapshot-is-partial", "this snapshot has only the protected guests")
)
