package reasons

import "ftagent/internal/ft"

// These say why the protection of a guest is unknown.
var (
	GuestNotFound           = warning("guest-not-found", "{instance} was not found on any host")
	GuestWasStopped         = note("guest-was-stopped", "its guest was {stopped} on {host}")
	GuestShutOffOn          = note("guest-shut-off-on", "its guest is shut off on {host}")
	GuestPausedOn           = note("guest-paused-on", "it is paused on {host}")
	GuestUndefined          = warning("guest-undefined", "its guest is no longer defined on {host}")
	UndefinedButRecoverable = warning("undefined-but-recoverable", "{problem}; `ftctl failover {guest} --force` starts it from its replica on {host}")
	GuestHostUnreachable    = warning("guest-host-unreachable", "{host}, where {instance} runs, is {state}")
	GuestHostAgentStopped   = warning("guest-host-agent-stopped", "the agent of {host}, where {instance} runs, was stopped")
	GuestHostReportOld      = warning("guest-host-report-old", "the last report of {host}, where it runs, is {age} old")
	GuestOnNoReportingHost  = warning("guest-on-no-reporting-host", "it is not on any host that has reported to this leader")
	JustTookOver            = note("just-took-over", "it has just taken over")
)

// These say what is wrong with a guest's replica.
var (
	NoReplica                    = warning("no-replica", "it has no {replica}")
	ReplicaOutdated              = warning("replica-outdated", "its {replica} is outdated")
	ReplicaOutdatedOn            = aboutReplica("replica-outdated-on", ft.LevelWarning, "is outdated")
	ReplicaGone                  = aboutReplica("replica-gone", ft.LevelWarning, "is gone")
	ReplicaStopped               = aboutReplica("replica-stopped", ft.LevelWarning, "has stopped")
	ReplicaSyncingOn             = aboutReplica("replica-syncing-on", ft.LevelNote, "is not in sync yet")
	SyncingWithoutEarlierState   = aboutReplica("syncing-without-earlier-state", ft.LevelNote, "is not in sync yet, and {why}")
	BeingCompared                = aboutReplica("being-compared", ft.LevelNote, "has caught up, and is being compared")
	ReplicaUnreported            = warning("replica-unreported", "{host} has not reported its replica")
	ReplicaHostUnreachable       = warning("replica-host-unreachable", "the host of its replica, {host}, is {state}")
	ReplicaHostReportOld         = warning("replica-host-report-old", "the last report of {host}, which would take over, is {age} old")
	ReplicaLostContact           = aboutReplica("replica-lost-contact", ft.LevelWarning, "has had no contact with it for {duration}")
	RunningWithoutReplica        = warning("running-without-replica", "it is running without its replica on {host}")
	BlockedByReplica             = warning("blocked-by-replica", "{why}. It waits for a leader, or for `ftctl standalone {guest}` on {host}")
	WritesHeldUnreported         = warning("writes-held-unreported", "{host} is holding writes while it waits for a replica, and its report has not reached the leader")
	ReplicaHostUnready           = warning("replica-host-unready", "{host} could not start the guest, because {why}")
	ReplicaHostWithoutLink       = warning("replica-host-without-link", "no client would reach the guest on {host}, which has no link on {networks}")
	ReplicaMissingNewDisks       = aboutReplica("replica-missing-new-disks", ft.LevelWarning, "is missing the new {disks}")
	SharedDiskChanged            = warning("shared-disk-changed", "a disk on shared storage was detached, or has a different image")
	FailoverWouldNeedForce       = warning("failover-would-need-force", "a failover to {host} would need --force")
	ReplicaMissingOfflineChanges = warning("replica-missing-offline-changes", "its replica is missing changes made while the guest was shut off ({changes})")
	AwaitsHostUpgrade            = note("awaits-host-upgrade", "it is waiting until ftagent is upgraded on {host}")
	UpgradeBlocksMoves           = refusal("upgrade-blocks-moves", "{guest} cannot be moved, resynced or switched over now: {why}")
)

// These are about ftagent's metadata in a guest's definition.
var (
	MetadataBeingRewritten       = warning("metadata-being-rewritten", "its guest on {host} has lost ftagent's metadata; the leader is rewriting it")
	MetadataLost                 = warning("metadata-lost", "its guest has lost ftagent's metadata; `ftctl protect {guest}` rewrites it")
	MetadataLostAfterDiskFailure = warning("metadata-lost-after-disk-failure", "it has lost ftagent's metadata, and its images have been stale since a disk failed. Stop it on {host}, and run `ftctl failover {guest} --force`")
	MetadataMalformed            = warning("metadata-malformed", "ftagent's metadata in its guest on {host} is malformed")
	MetadataFaulty               = warning("metadata-faulty", "guest {guest} on {host}: {problem}")
	MetadataOfNewerVersion       = warning("metadata-of-newer-version", "it is protected as {name} in a way that only a newer version supports, so this leader takes no action on it")
)

// These are the alarms about a guest's disks and links.
var (
	OnlyDiskFailingPaused     = critical("only-disk-failing-paused", "a disk of {guest} on {host} is failing ({error}), and the guest has no replica in sync. Repair the disk or free up space, and then run `virsh resume {guest}`")
	OnlyDiskFailing           = critical("only-disk-failing", "a disk of {guest} on {host} is failing ({error}), and the guest has no replica in sync. Repair the disk or free up space, and then run `ftctl reboot {guest}`")
	LocalDiskFailed           = warning("local-disk-failed", "a disk of {guest} on {host} has failed ({error})")
	FailedDiskLeftBehind      = warning("failed-disk-left-behind", "{failure}. The guest has moved off that host. Repair the disk, and then delete the stale copy: `ftctl discard {guest} {host}`")
	FailedDiskNeedsSwitchover = warning("failed-disk-needs-switchover", "{failure}. The guest depends on its replica on {host}; move it there: `ftctl switch {guest}`")
	FailedDiskNeedsFailover   = warning("failed-disk-needs-failover", "{failure}. Its images there are stale, so start it from its replica: `ftctl failover {guest}`")
	DiskRefusesWrites         = warning("disk-refuses-writes", "the disk of {guest} on {host} is not accepting writes ({error}). Free up space there and run `virsh resume {guest}`, or move the guest: `ftctl switch {guest}`")
	GuestWithoutLink          = critical("guest-without-link", "no client can reach {guest} on {host}, which has no link on {networks}")
)
