package reasons

const (
	restoreStatusHint    = "`ftctl status`"
	waitForRestoreHost   = "wait for the host, or first start the guest elsewhere as `ftctl status {guest}` advises"
	discardSavedMemory   = "to discard that memory, run on {host}: `virsh managedsave-remove {guest}`"
	removeCopyInTheWay   = "to remove its definition and keep its images, run on {host}: {command}"
	completeJointRestore = "`ftctl status {guest}` shows how to complete the restore; --cancel with --force abandons it, and accepts guests from different times"
)

// Why a restore is refused.
var (
	RestoreMalformed = refusal("restore-malformed", "a restore needs an id, a UUID in lower case, and one of the actions prepare, finish and close")
	RestoreHostLost  = refusal("restore-host-lost", "{guest} cannot be restored on {host}, which is lost", waitForRestoreHost)
	ReturnHostLost   = refusal("return-host-lost", "{guest} cannot be restored on {host}, which is lost",
		waitForRestoreHost+", after you have shut down {recovery_instance} on the archive")
	RestoreHostSilent     = refusal("restore-host-silent", "{guest} cannot be restored on {host}, which is not reporting its guests", restoreStatusHint)
	RestoreArchiveUnknown = refusal("restore-archive-unknown", "{guest} cannot be restored from {archive}, which is not an archive of this cluster", restoreStatusHint)
	RestoreNotInvited     = refusal("restore-not-invited", "{guest} is not among the guests in the invitation of the archive {archive}", restoreStatusHint)
	RestoreWrongGuest     = refusal("restore-wrong-guest", "{guest} is not the guest {uuid} on {host}", restoreStatusHint)
	RestoreDiskFailed     = refusal("restore-disk-failed", "{guest} has a failed disk on {host}, and must move to its replica first", restoreStatusHint)
	RestoreGuestMoved     = refusal("restore-guest-moved", "{guest} has moved to {host}", restoreStatusHint)
	RestoreSavedMemory    = refusal("restore-saved-memory", "{guest} has saved memory, which would not match the restored disks",
		"first run `ftctl start {guest}`; or, "+discardSavedMemory)
	RestoreUnusableMemory = refusal("restore-unusable-memory", "{guest} has saved memory, which would not match the restored disks", discardSavedMemory)
	RestoreSplitsMembers  = refusal("restore-splits-members",
		"{guest} is being restored together with other guests, and could end up with data from another time", completeJointRestore)
)

// Why a restore may not create a guest.
var (
	RestoreMayDuplicate = refusal("restore-may-duplicate", "another host may have {guest}, because {why}")
	RestoreHostsMayRun  = refusal("restore-hosts-may-run", "{guest} was not restored, because {hosts} may only be cut off, and the guest may still be running there",
		"if a host is permanently lost, run {commands}; or make sure that each is off, and add --force")
	RestoreMeetsNamesake = refusal("restore-meets-namesake", "{guest} cannot be restored on {host}, which has a copy of another guest with that name", removeCopyInTheWay)
	RestoreMeetsOldCopy  = refusal("restore-meets-old-copy", "{guest} cannot be restored on {host}, which still has an old copy of it that may hold data", removeCopyInTheWay)
	RestoredCopyExists   = refusal("restored-copy-exists", "the copy {guest} already exists on {host}, and is never overwritten",
		"choose another name with --as, or first run `ftctl restore {guest} --remove`")
	RestoreNameTaken = refusal("restore-name-taken", "{other_guest} on {host} has the name or the UUID of {guest}, and is never overwritten",
		"`ftctl status {other_guest}`; to restore a copy under another name, use --as")
	RestoreReplicaNewer = refusal("restore-replica-newer", "{guest} was not restored, because its replica on {host} may have newer data",
		"`ftctl status {guest}` shows how to start it from the replica")
	RestoredElsewhere = refusal("restored-elsewhere", "{guest} is being restored on {host}", "`ftctl status {guest}`")
)

// Why a restored copy is not removed.
var (
	RemovalHostSilent  = refusal("removal-host-silent", "{guest} was not removed, because {host} is not reporting its guests")
	RemovalNotACopy    = refusal("removal-not-a-copy", "{guest} was not removed, because it is not a copy that `ftctl restore` has made")
	RemovalOfProtected = refusal("removal-of-protected", "{guest} was not removed, because it is protected", "first run `ftctl unprotect {guest}`")
)

// Why a rollback refuses another request.
var (
	RollbackRunning = refusal("rollback-running", "the rollback of {guest} to {source} is in progress on {host}",
		"wait until it has finished; `ftctl status` shows its progress")
	RollbackFetching = refusal("rollback-fetching", "the rollback of {guest} to {source} is in progress on {host}",
		"wait until it has finished, or run `ftctl restore {guest} --cancel`")
	RollbackPartlyWritten = refusal("rollback-partly-written", "the rollback of {guest} to {source} has written only a part of its disks on {host}",
		"repeat `ftctl restore` to finish it")
	RollbackAwaitsMembers = refusal("rollback-awaits-members", "the rollback of {guest} to {source} involves other guests, and is unfinished on {host}", completeJointRestore)
)

// What the status says about a restore.
var (
	BeingRestored           = note("being-restored", "it is being restored from the archive {archive}")
	StartsAfterRestore      = note("starts-after-restore", "it will start when the restore has finished")
	AwaitsRestoredMembers   = critical("awaits-restored-members", "it stays off until the guests that are restored with it are from the same time")
	RestoreInterrupted      = critical("restore-interrupted", "its restore was interrupted")
	JointRestoreInterrupted = critical("joint-restore-interrupted", "{guest} stays off, because a restore of several guests was interrupted; to complete it, run {command}")
	RestoreWriteFails       = critical("restore-write-fails",
		"{guest} cannot start until {host} has finished writing its restored disks, which is failing ({error}); fix the cause, or repeat `ftctl restore`")
)

// What the restore of a lost guest would lose, and how to avoid that.
var (
	OnlyRestorePointLeft = critical("only-restore-point-left", "no usable copy is left, and its newest restore point is {age} old; all later writes would be lost")
	OnlyOldPointsLeft    = critical("only-old-points-left", "no usable copy is left, and it has only restore points from when it was protected; all later writes would be lost")
	LosslessNeedsHost    = note("lossless-needs-host", "to lose no data, bring {hosts} back online")
	LosslessNeedsImages  = note("lossless-needs-images", "to lose no data, make its images available again on {host}")
)
