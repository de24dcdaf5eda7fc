package reasons

// These are the alarm about a guest that has broken down, and the advice with which it ends.
var (
	BreakdownNeedsOperator = critical("breakdown-needs-operator", "{guest} is not restarted automatically, although {breakdown}, because {cause}. {advice}")
	RepairHostOrRestart    = note("repair-host-or-restart", "Repair the host, or run `ftctl stop {guest} --force` and then `ftctl start {guest}`")
	RepairDiskOrFence      = note("repair-disk-or-fence", "Repair the disk, or switch the host off (`ftctl fence {host}`)")
	StopAndFailOver        = note("stop-and-fail-over", "Run `ftctl stop {guest} --force` and then `ftctl failover {guest} --force`")
	RepairHostOrRecreate   = note("repair-host-or-recreate", "Repair the host, or destroy the guest with virsh and create it again")
	RestartIfJobStalls     = note("restart-if-job-stalls", "If that job makes no progress, run `ftctl stop {guest} --force` and then `ftctl start {guest}`")
)

// These are the alarms about guests that are down, and about their failovers.
var (
	DownAfterFailedStart = critical("down-after-failed-start", "{guest} is down, because {cause}")
	FailoverFailsToStart = critical("failover-fails-to-start",
		"{guest} fails to start on {host}: {error}; fix the cause on that host, and the leader will start it")
	DownWithLostHost      = critical("down-with-lost-host", "{guest} is down, because {host} is lost")
	DownOnLiveHost        = critical("down-on-live-host", "{guest} has stopped on {host}")
	FailoverOffered       = note("failover-offered", "To start it on {host}: `ftctl failover {guest}`")
	ForcedFailoverOffered = note("forced-failover-offered", "To start it on {host}: `ftctl failover {guest} --force`")
	RelaySilent           = critical("relay-silent",
		"the relay on {host} is not responding, so the writes of {guests} are blocked: `systemctl restart ftagent-relay`")
)

// These are the alarms about a deleted guest that a failover has started.
var (
	StartedAfterDeletion  = warning("started-after-deletion", "{guest} was deleted on {source}, but a failover started it on {target}")
	RevivedBesideNamesake = warning("revived-beside-namesake", "{revival}, and another {guest} is running on {host}. Delete or rename one of them")
	RevivedUnwanted       = warning("revived-unwanted", "{revival}. To delete it again, run on that host: {command}")
)

// These sentences follow the alarm about a guest's lost link.
var (
	CheckCable             = note("check-cable", "Check the cable and the switch")
	CheckCableOrSwitchOver = note("check-cable-or-switch-over", "Check the cable and the switch, or move the guest to {host}: `ftctl switch {guest}`")
	StaysWithoutLink       = note("stays-without-link", "It is not moved automatically, because {cause}. {advice}")
	MovingToLink           = note("moving-to-link", "It is moving to {host}. {advice}")
	MovesToLinkSoon        = note("moves-to-link-soon", "It moves to {host} if the link stays down for {duration}. {advice}")
)

// These reasons say that the allowed hosts of a guest or a rule leave no place for a replica.
var (
	SelectorUnmatched        = warning("selector-unmatched", "{selector} matches no host any more")
	NoAllowedHostsApart      = warning("no-allowed-hosts-apart", "no two of them are in different fault domains")
	AllowedHostsLeaveNoPlace = warning("allowed-hosts-leave-no-place",
		"its allowed hosts leave no place for a replica, because {cause}; choose others with `ftctl protect {guest} --allowed-hosts HOSTS`")
	RuleLeavesNoPlace = warning("rule-leaves-no-place",
		"the allowed hosts of {rule} leave no place for a replica, because {cause}; set the rule again with other --allowed-hosts")
)

// This is the alarm about a host whose agent has an unsupported version.
var (
	AgentUnsupported = warning("agent-unsupported", "{unsupported_version}; upgrade it")
)
