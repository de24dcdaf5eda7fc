package reasons

// These reasons say why a guest is not known to be running. A guest that is down causes a critical condition if it is protected.
var (
	HostDead             = warning("host-dead", "its host, {host}, is dead")
	HostSuspect          = note("host-suspect", "its host, {host}, is suspect")
	HostUnreported       = note("host-unreported", "its host, {host}, has not reported to this leader")
	OnlyAgentSilent      = note("only-agent-silent", "the agent of {host} is not responding, but the guest may still be running")
	Crashed              = warning("crashed", "it crashed on {host}")
	NoUsableCopy         = warning("no-usable-copy", "no host has a usable copy")
	MovedWhileOff        = note("moved-while-off", "it is off, and is being moved from {source} to {destination}")
	SwitchedToSilentHost = note("switched-to-silent-host", "it was switching to {host}, which is {state}")
	BeingFailedOver      = critical("being-failed-over", "it is being failed over")
	BeingFailedOverFrom  = critical("being-failed-over-from", "it is being failed over from {host}")
	StoppedOnPurpose     = note("stopped-on-purpose", "it was {stopped} on {host}")
	StoppedOnDeadHost    = note("stopped-on-dead-host", "it was {stopped} on {host}, which is dead")
	HostShutDown         = critical("host-shut-down", "its host, {host}, has shut down and may be rebooting")
	ReplicaInContact     = warning("replica-in-contact", "{silence}, but its replica is still in contact with the guest")
	HostAndGuestSilent   = critical("host-and-guest-silent", "{silence}, and its replica has lost contact with the guest")
	AgentSilent          = warning("agent-silent", "the agent of {host} is not responding")
	LibvirtSilent        = warning("libvirt-silent", "libvirt on {host} is not responding")
	ReportLate           = warning("report-late", "the report of {host} is late")
)

// These reasons say why a guest is down although its host is alive.
var (
	FoundOff            = critical("found-off", "it was found off on {host}, possibly after a power failure or a signal; no shutdown was observed")
	CrashedWhilePaused  = critical("crashed-while-paused", "it crashed on {host} while it was paused, so it is not restarted")
	Terminated          = critical("terminated", "it was terminated, because {breakdown}")
	ProcessCrashed      = critical("process-crashed", "{crash_and_remedy}")
	StoppedUnexpectedly = critical("stopped-unexpectedly", "it has stopped on {host}")
	RelayBlocksWrites   = critical("relay-blocks-writes", "the relay on {host} is not responding, so its writes are blocked",
		"run `systemctl restart ftagent-relay` on {host}")
	PausedByDiskError      = critical("paused-by-disk-error", "it is paused, because its disk on {host} is not accepting writes ({error})")
	StartAwaitsReplica     = note("start-awaits-replica", "it has just been started, and waits until its replica is attached or outdated")
	StartAwaitsSlowReplica = critical("start-awaits-slow-replica", "it has been started, and waits for its replica to be attached")
	PausedByAgent          = critical("paused-by-agent", "the agent of {host} has paused it")
	NotStartedSinceBoot    = critical("not-started-since-boot", "it has not started since {host} booted")
	BrokenDown             = critical("broken-down", "{breakdown}")
	HostFaultStopsGuest    = critical("host-fault-stops-guest", "{fault}")
)

// These reasons say which hosts have the current data of a guest that is shut off.
var (
	OutdatedWhileOff    = note("outdated-while-off", "its replica is outdated: {cause}")
	ComparedAtNextStart = note("compared-at-next-start", "at its next start its disks will be compared, and it will be protected again")
	CopyUnready         = note("copy-unready", "on {host}, {problem}")
	OwnImageMissing     = note("own-image-missing", "on {host}, one of its images does not exist")
	ReplicaHostDead     = warning("replica-host-dead", "the host of its replica, {host}, is dead")
	NoCurrentCopy       = warning("no-current-copy", "no live host has its current data")
	OneCurrentCopy      = warning("one-current-copy", "its only current copy is on {host}")
	FewCurrentCopies    = warning("few-current-copies", "its only current copies are on {hosts}")
	CopyProgress        = note("copy-progress", "its new replica has {percent} % of its disks")
)
