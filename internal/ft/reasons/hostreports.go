package reasons

// These say why the leader cannot plan with its view.
var (
	LeaderWithoutMajority = warning("leader-without-majority", "the leader has no majority")
	ReportsOverdue        = note("reports-overdue", "no fresh report from {hosts}")
	MembersChanged        = note("members-changed", "hosts joined or left less than {duration} ago")
	VotersUnheard         = warning("voters-unheard", "no report from another voter has arrived for {duration}; check its network")
)

// These say why a host accepts no guests.
var (
	HostGone   = refusal("host-gone", "{host} is gone")
	HostClosed = refusal("host-closed", "{host} is {state}")
)

// These are the alarms about a host's reports.
var (
	HostNeverReported       = warning("host-never-reported", "{host} is {state} and has never reported its guests to this leader, so it may have guests or replicas that are not listed")
	AliveButUnreported      = warning("alive-but-unreported", "{host} is alive but has not reported its guests to the leader")
	AliveButReportOld       = warning("alive-but-report-old", "{host} is alive but its last report is {age} old")
	SilentWithBlockedWrites = warning("silent-with-blocked-writes", "{problem}, and a guest's writes are blocked on it. Check its network with `ftctl doctor`")
	HypervisorFails         = critical("hypervisor-fails", "on {host}, {problem}")
	HypervisorNeverAnswered = critical("hypervisor-never-answered", "on {host}, {problem}; its guests are unknown, and nothing is moved to or from it")
	UnusedImages            = warning("unused-images", "{host} has unused images, which may hold snapshots or other data: {images}; delete them when you no longer need them")
	AddressHookCallFails    = critical("address-hook-call-fails", "the address hook of {guest} fails on {host}, where {call} {error}")
)

// These are the alarms about a host's labels.
var (
	NoDomainLabel = warning("no-domain-label", "{host} has no label of level {level} or above, so it is never a destination. Set host.labels in its ftagent.toml")
	NoLevelLabel  = warning("no-level-label", "{host} has no {label} label, so it may be in the same {level} as other hosts. Set host.labels.{label} in its ftagent.toml")
	NoCustomLabel = warning("no-custom-label", "{host} has no {label} label, so it is never a destination, and the placement of its guests is unknown. Set host.labels.{label} in its ftagent.toml")
)

// These say why the voters cannot be changed yet.
var (
	VoterNotResponding       = note("voter-not-responding", "{host} is not responding")
	CannotVoteYet            = note("cannot-vote-yet", "{host} cannot vote yet: {why}")
	VoterCatchingUp          = note("voter-catching-up", "{host} is receiving the cluster state")
	VoteWouldCostMajority    = note("vote-would-cost-majority", "if {host} voted, too few of the voters would be alive")
	RemovalWouldCostMajority = note("removal-would-cost-majority", "without {host}, too few of the voters would be alive")
)
