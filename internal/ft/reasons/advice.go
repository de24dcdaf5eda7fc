package reasons

// These details say what happens next to a guest that is not running, or what an operator can do.
var (
	AwaitsSwitchoverTarget = note("awaits-switchover-target", "ftagent is waiting until {host} responds again, or cannot be running the guest")
	AwaitsReplicaReport    = note("awaits-replica-report", "the next report of the replica will show whether the guest is still running")
	RepairDiskFirst        = note("repair-disk-first", "repair that disk or free up space first")
	ResumesWhenConfirmed   = note("resumes-when-confirmed", "it will resume when the leader confirms that it may run")
	MayStartElsewhere      = note("may-start-elsewhere", "to start it on {host}, run `ftctl failover {guest} --force`")
	RepairEitherHost       = note("repair-either-host", "repair either host first")
	FixProblemFirst        = note("fix-problem-first", "fix the problem first")
	RepairHostFirst        = note("repair-host-first", "{cause}, so repair {host} first")
	LookingForHost         = note("looking-for-host", "the leader is looking for another host")
	ProvideImages          = note("provide-images", "make its images available again on {host}")
	BringHostBack          = note("bring-host-back", "bring {host} back online")
	UsePausedCopy          = note("use-paused-copy", "{advice}; or, to use the older copy that is paused on {host}")
	ProvideOrDiscardImage  = note("provide-or-discard-image",
		"an image is missing on {host}. Make it available again; or, to discard that copy and use an older one")
	SwitchoverToBeAbandoned = note("switchover-to-be-abandoned", "its switchover is about to be abandoned")
	BootsFromReplicaSoon    = note("boots-from-replica-soon", "it is about to be booted from its replica")
	NotRestarted            = critical("not-restarted", "it is not restarted automatically, because {cause}")
)

// These details say what ftagent is waiting for, before a degraded guest is protected again.
var (
	AwaitsEndOfConflict = note("awaits-end-of-conflict", "ftagent takes no action on it until you resolve the conflict")
	AwaitsLibvirt       = note("awaits-libvirt",
		"libvirt blocks for up to 40s while it kills a QEMU that hangs; if this lasts longer, check the libvirt daemon on {host}")
	AwaitsHypervisor          = note("awaits-hypervisor", "ftagent is waiting for QEMU, and treats the guest as hung after two minutes")
	NoReplicaWhilePaused      = note("no-replica-while-paused", "no replica is created while the cluster is paused", "run `ftctl resume`")
	ResyncStartsAutomatically = note("resync-starts-automatically", "the resync will start automatically")
	OutdatesLostReplica       = note("outdates-lost-replica", "ftagent is about to mark the lost replica as outdated")
	AwaitsSuspectHost         = note("awaits-suspect-host", "ftagent is waiting until {host} responds again or is declared dead")
	AwaitsReplica             = note("awaits-replica", "ftagent is waiting until its replica is in sync again or is abandoned")
)

// These details say what an operator can do for a degraded guest.
var (
	FixReplicaHost = note("fix-replica-host", "fix the problem on {host}")
	ProvideHost    = note("provide-host", "uncordon or add a host, or free up capacity on one")
	CreateStandby  = note("create-standby",
		"ftagent does not create standbys: create one, then run `ftctl pair set {pair} --primary {primary} --secondary HOST/GUEST`")
	ReplaceLostStandby = note("replace-lost-standby",
		"ftagent does not create standbys, and is waiting for {host}; if that host is permanently lost, run `ftctl forget {host}`, then `ftctl pair set` with a new standby")
	ShutDownAndFailOver = note("shut-down-and-fail-over", "shut it down, and then run `ftctl failover {guest} --to {host}`")
	PauseAndFailOver    = note("pause-and-fail-over",
		"run `ftctl pause` so that it does not restart from older disks, shut it down, and then run `ftctl failover {guest} --to {host}` and `ftctl resume`")
	RemoveRecoveryInstance   = note("remove-recovery-instance", "remove its recovery instance there")
	TurnOnAutomaticFailovers = note("turn-on-automatic-failovers", "turn automatic failovers on", "run `ftctl config set failover.mode auto`")
	EndThePause              = note("end-the-pause", "end the pause", "run `ftctl resume`")
	StartGroupMembers        = note("start-group-members", "start the members that are not running: ftagent does not start them")
	RenameForAddressHook     = note("rename-for-address-hook", "rename the guest, because address hooks are not called for its name")
	FixAddressHook           = note("fix-address-hook", "fix {program} on {host}; a failover is still possible, but clients might not find the guest")
	CopyAddressHook          = note("copy-address-hook", "copy {program} from {source} to {host}")
	AddAddressHook           = note("add-address-hook", "add an address hook ({reference}), or state that no client needs its address",
		"run `ftctl protect {guest} --no-clients`")
)

// These details say how to make capacity for a guest's failover.
var (
	FreeCapacity           = note("free-capacity", "no data is at risk; stop or move a guest on {host}, or add or reopen a host")
	FailBackForCapacity    = note("fail-back-for-capacity", "no data is at risk, and the guests of {host} can return to it", "run `ftctl failback --all {host}`")
	RebalanceForCapacity   = note("rebalance-for-capacity", "no data is at risk, and another host has enough capacity", "run `ftctl rebalance`")
	MoveReplicaForCapacity = note("move-replica-for-capacity", "no data is at risk, and another host has enough capacity",
		"run `ftctl protect {guest} --to {host} --move`")
)

// These details say how to get enough voters for a failover.
var (
	RepairVoter             = note("repair-voter", "repair or replace that voter", "run `ftctl voters`")
	DeadVoterNeedsHost      = note("dead-voter-needs-host", "the voter {voter} is dead. Bring it back online, or add a host that can replace it")
	DeadVoterWillBeReplaced = note("dead-voter-will-be-replaced",
		"the voter {voter} is dead. Bring it back online, or the leader replaces it after ten minutes. To choose the voters yourself from now on:",
		"run `ftctl voters replace {voter} {host}`")
	ReplaceDeadVoter = note("replace-dead-voter", "the voter {voter} is dead. Bring it back online, or replace it:",
		"run `ftctl voters replace {voter} {host}`")
)
