package reasons

// These reasons say why a guest may still be running on its lost host. An operator can accept the risk with --force.
var (
	CheckPower             = note("check-power", "{guest} may still be running on {host}. First check whether {host} has power, or use `ftctl fence {host}`")
	LeaderStartsAfterFence = note("leader-starts-after-fence", "{advice}: the leader then starts {guest}")
	BeingSwitchedOff       = refusal("being-switched-off", "{host} is being switched off, which also stops the guest; wait until it is off")
	LastHostUnknown        = refusal("last-host-unknown", "it is not known where it was running: check whether it still accepts writes, and stop it")
	GuestsRunWithoutAgent  = refusal("guests-run-without-agent",
		"the agent of {host} was stopped, and its guests may still be running. Start the agent, or switch the host off (`ftctl fence {host}`)")
	NotKnownToBeOff        = refusal("not-known-to-be-off", "nobody knows that {host} is off. Check its power, or switch it off with `ftctl fence {host}`")
	MayBeRebooting         = refusal("may-be-rebooting", "{host} has shut down, and may be rebooting")
	AgentStoppedBeforeLoss = refusal("agent-stopped-before-loss", "the agent of {host} was stopped before it was lost, so the guest may still be running there")
	HostLongUnseen         = refusal("host-long-unseen",
		"{host} has not responded for a day, or since the other agents started, and the guest may still be running there")
)

// These reasons say why the replica may be missing writes. An operator can accept the risk with --force.
var (
	SecondaryMoveUnfinished = refusal("secondary-move-unfinished",
		"its secondary was being moved to {new_host}. The guest would lose its connections, and all changes since it stopped replicating to {host}")
	NoRecordOfGuest = refusal("no-record-of-guest",
		"the process of the replica on {host} has ended, and the cluster state has no record of the guest, so the replica may be old")
	ReplicaStoppedEarlier = refusal("replica-stopped-earlier",
		"the replica on {replica_host} has stopped, as in a reboot. It has all flushed writes, unless the guest kept running without the agent of {host}")
	LastResponseUnknown      = note("last-response-unknown", "it is not known when {host} last responded")
	ReplicaDisconnectedEarly = refusal("replica-disconnected-early",
		"the replica on {host} was disconnected {duration} ago, and {last_contact}. Everything written in between would be lost")
	MayHaveRunWithoutAgent = refusal("may-have-run-without-agent",
		"{host} may have been up without its agent, so the replica on {replica_host} is missing writes if the guest was restarted in that time")
	WasUpWithoutAgent = refusal("was-up-without-agent",
		"the replica on {replica_host} may be missing writes, because {host} was up without its agent, or the cluster state was recovered")
	LostDuringStart = refusal("lost-during-start",
		"the guest was being started on {host}, and the replica on {replica_host} may be missing the guest's writes since then")
	LostDuringResize = refusal("lost-during-resize",
		"a disk was being resized on {host}, and the replica on {replica_host} may be missing the guest's writes since then")
	MayHaveBeenStartedAgain = refusal("may-have-been-started-again",
		"if it was started again with ftagent allow-start, the replica on {host} is missing its writes since then")
)

// These reasons say what a failover would change. An operator can accept the change with --force.
var (
	StoppedBeforeFailover   = note("stopped-before-failover", "the guest was {stopped} on {host}")
	StoppedBeforeFailoverAt = note("stopped-before-failover-at", "the guest was {stopped} on {host} at {time}")
	FailoverWouldResume     = refusal("failover-would-resume", "{stop}, and a failover would set it running again")
	FailoverWouldStart      = refusal("failover-would-start", "{stop}, and a failover would start it")
	FailoverWouldLoseMemory = refusal("failover-would-lose-memory", "{stop}, and a failover would boot it without its memory contents")
	NoLongerDefined         = refusal("no-longer-defined",
		"{guest} is no longer defined on {host}; its replica on {replica_host} has everything that it wrote until {duration} ago")
	NoLongerDefinedReplicaStopped = refusal("no-longer-defined-replica-stopped",
		"{guest} is no longer defined on {host}; its replica on {replica_host} has everything that it wrote until the replica's process ended")
	FailoverWithoutNewDisks = refusal("failover-without-new-disks",
		"its replica on {host} is missing the new {disks}, which the guest may have written to, and a failover would start the guest without that data")
	MayMissNewDisk = refusal("may-miss-new-disk",
		"its replica on {host} may be missing a disk that was attached to the guest, and a failover would start the guest without that data")
	MayMissTPMChange = refusal("may-miss-tpm-change",
		"its replica on {host} may be missing the last change of the guest's TPM, and a failover would lose any key stored with it")
	FailoverWithOldSharedDisk = refusal("failover-with-old-shared-disk",
		"a disk on shared storage was detached or has a different image, and a failover would start the guest with the old one")
)
