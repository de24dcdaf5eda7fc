package reasons

// Why a failover is given up.
var (
	TargetLostToo           = note("target-lost-too", "{host} is lost, too")
	TargetLostBeforeStart   = note("target-lost-before-start", "{host} was lost before it had started the guest")
	TargetLostGuestStopped  = note("target-lost-guest-stopped", "{target} is lost, and the guest has stopped on {host}")
	TargetFailedToStart     = note("target-failed-to-start", "{host} could not start it ({error})")
	TargetFailedOldHostBack = note("target-failed-old-host-online", "{target} could not start it ({error}), and {host} is online again")
	TargetHasWithdrawn      = note("target-has-withdrawn", "{host} has withdrawn from the failover")
	UndefinedOnTarget       = note("undefined-on-target", "the guest is no longer defined on {host}")
	RunsOnThirdHost         = note("runs-on-third-host", "the guest is running on {host}")
	DrillPauseTimedOut      = note("drill-pause-timed-out", "{host} did not pause its guest within {duration}")
	PromotionTimedOut       = note("promotion-timed-out", "{host} has not reported a result within {duration}")
	RestoredInstead         = note("restored-instead", "the guest is restored from the archive instead")
)

// Why a failover stays open.
var (
	FailoverBeingAbandoned = critical("failover-being-abandoned", "the failover of {guest} is being abandoned: {why}")
	WithdrawalRefused      = critical("withdrawal-refused",
		"{why}, but {refusal}. Fix the cause; or, to discard what {guest} has written there, run {command} on {host}, and move its images away")
	AwaitsLastWrites = critical("awaits-last-writes",
		"{guest} is waiting for {host}, which was lost and may have its last writes. Bring it back; or, to discard them and continue on {other_host}: `ftctl forget {host}`")
	AwaitsSharedDisks = critical("awaits-shared-disks",
		"{guest} is waiting for {host}, which was lost and may be using its shared disks. Bring {host} back; or make sure that it is off, and run `ftctl forget {host}`")
	TargetPausedWithoutMetadata = critical("target-paused-without-metadata",
		"{guest} is paused on {host} without metadata, which blocks its failover")
	ResumeOrDestroyTarget = note("resume-or-destroy-target", "Run `virsh resume {guest}` there; if that fails, `virsh destroy {guest}` (loses its memory)")
	FailoverAwaitsRepair  = critical("failover-awaits-repair", "{guest} is down, because {why}. Repair either host, and run `ftctl start {guest}`")
)

// What a guest waits for in the order of starts.
var (
	StartAwaitsDependency = note("start-awaits-dependency", "{guest} starts after {other_guest}, which is not up yet; it waits at most {duration}")
	StartAwaitsPriority   = note("start-awaits-priority", "{guest} starts after {other_guest}, which has a higher priority")
	StartAwaitsOthers     = note("start-awaits-others", "{guest} starts after {count} other guests on {host}")
)

// Why the guests of a lost host are not failed over yet, and what happens next.
var (
	GuestsOfLostHostWait = critical("guests-of-lost-host-wait", "{host} is lost, and its guests are waiting: {why}")
	NotBeingFailedOver   = critical("not-being-failed-over", "{host} is lost, and {guest} is not being failed over: {why}")
	AwaitsWatchdogReset  = note("awaits-watchdog-reset", "its watchdog will have reset it by {time}")
	AwaitsAgentPause     = note("awaits-agent-pause", "its agent will have paused them by {time}, if it is still running")
	AfterTheWait         = note("after-the-wait", "then {next_steps}")
	OtherHostsWillStart  = note("other-hosts-will-start", "other hosts will start {guests}")
	StartsAfterPause     = note("starts-after-pause", "other hosts will start {guests} when the pause is over: {why}")
	OperatorCanStart     = note("operator-can-start", "`ftctl failover` can start {guests} elsewhere")
	AwaitsKnownOff       = note("awaits-known-off", "{guests} only when it is known to be off")
)

// How far the fencing of a lost host has got.
var (
	FencingKeepsFailing = note("fencing-keeps-failing", "no fence device has been able to switch it off since {time} ({error})")
	FencingUnderWay     = note("fencing-under-way", "fencing has been in progress since {time}")
	FencingPaused       = note("fencing-paused", "it is not switched off while moves are paused")
	FencingBraked       = note("fencing-braked", "it is not switched off, because many hosts were lost at once: {why}")
	FencingAtLimit      = note("fencing-at-limit", "it is not switched off, because auto.brake_share allows no more hosts to be off")
)

// A guest runs on several hosts.
var (
	RunsOnSeveralHosts = critical("runs-on-several-hosts", "{guest} ({uuid}) is running on {hosts} at the same time. Find out which one serves its clients, and stop the other")
)

// Why a pause of the cluster does not end automatically.
var (
	PauseOverdue = critical("pause-overdue",
		"the pause continues beyond its time, because {why}. Until that is over, no guest is failed over unless you run `ftctl resume`")
	HostsOutOfService    = note("hosts-out-of-service", "not all hosts are in service ({hosts})")
	ReplicatedPrimaryOff = note("replicated-primary-off", "the primary of the replicated pair {pair} is off")
	PauseAwaitsQEMU      = note("pause-awaits-qemu", "the QEMU of {guest} on {host} does not respond")
)
