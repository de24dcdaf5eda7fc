package reasons

// These say why a stale copy is kept, or when it is removed.
var (
	CopyWithoutGuest       = warning("copy-without-guest", "its guest was not found on any host, and it may be the last copy, so first copy what you need")
	CopyFromBeforeFailover = warning("copy-from-before-failover", "it may have writes from before a failover that the guest does not have, so first copy what you need")
	CopyReusable           = note("copy-reusable", "its failover gave up no flushed write, but is not known to be clean; a new replica may reuse it")
	CopyRedundant          = note("copy-redundant", "its failover was clean, and no acknowledged write was lost")
	CopyPassedOver         = warning("copy-passed-over", "it may have writes that were discarded when the guest used older disks, so first copy what you need")
	CopyOnFailedDisk       = warning("copy-on-failed-disk", "its disk has failed, so first repair that disk")
	CopyHasSnapshots       = warning("copy-has-snapshots", "it has snapshots that the guest does not have ({snapshots})")
	CopyAlsoHasSnapshots   = note("copy-also-has-snapshots", "it also has snapshots ({snapshots})")
	CopyAwaitsGuestHost    = note("copy-awaits-guest-host", "it may be the last copy, and is removed when the guest's host has responded")
	CopyAwaitsReplacement  = note("copy-awaits-replacement", "it is removed when the guest runs with all of its replicas")
	CopyAwaitsExpiry       = note("copy-awaits-expiry", "its failover was clean, so it is removed automatically")
	CopyAwaitsFailback     = note("copy-awaits-failback", "its failover was clean, and it is kept until the guest has returned to its preferred host")
	CopyExpired            = note("copy-expired", "the leader will remove it, because its failover was clean and protect.keep_stale has passed")
	CopyOfUnprotected      = note("copy-of-unprotected", "the leader will remove it, because its guest is no longer protected")
	CopyReplaced           = note("copy-replaced", "the leader will remove it, because it was replaced")
	CopySetAside           = warning("copy-set-aside", "it was set aside, and may have writes that the guest does not have, so first copy what you need from {images}")
	MayBeLastCopy          = warning("may-be-last-copy", "it may be the guest's last copy, because no host that responds has a current one")
	IsLastCopy             = warning("is-last-copy", "it is the guest's last copy")
	CopyCannotBeStarted    = note("copy-cannot-be-started", "no command starts this replica, but a new guest can use its images")
	NoSuchStaleCopy        = refusal("no-such-stale-copy", "{host} reports no stale copy of guest {uuid}", "`ftctl status` lists the stale copies")
)

// These say why a copy that may hold unique writes cannot make way for a replica.
var (
	UniqueCopyInTheWay   = refusal("unique-copy-in-the-way", "the old copy on {host} may hold unique writes, and {why}; {advice}")
	HostHasUniqueCopy    = note("host-has-unique-copy", "has an old copy that may hold unique writes, and {why}")
	RescueAndDiscard     = note("rescue-and-discard", "copy what you need from it, and then run `ftctl discard {guest} {host}`")
	CopyUnchecked        = note("copy-unchecked", "it has not been checked yet")
	CopyImagesMayBeInUse = note("copy-images-may-be-in-use", "another guest may use its images")
	CopyMayHaveMemory    = note("copy-may-have-memory", "it may have saved memory")
	CopyHasTPMState      = note("copy-has-tpm-state", "a replica would replace its TPM state")
	CopyDiskFailed       = note("copy-disk-failed", "its disk has failed")
	NoSpaceBesideCopy    = note("no-space-beside-copy", "there is no space beside it")
)

// These are the alarms about stale copies.
var (
	StaleCopyActive          = warning("stale-copy-active", "{guest} on {host} is a stale copy: {why}")
	OldInstanceActive        = warning("old-instance-active", "{guest} on {host} is an old {role} of {pair} (generation {generation}): {why}")
	CopySuperseded           = warning("copy-superseded", "{host} has taken over; its agent stops it")
	CopyUnlisted             = warning("copy-unlisted", "it stays paused while {host} has the guest. If you have moved it, undefine it on {host}")
	CopyPausedUntilGuestRuns = warning("copy-paused-until-guest-runs", "it stays paused until the guest runs on {host}, which loses no data. To discard writes since it went stale, destroy it and run `ftctl failover {guest} --outdated`")
	CopyBlocksStart          = warning("copy-blocks-start", "it was started from stale disks. Run `virsh destroy {guest}` on that host, so that the guest can start on {host}")
	CopyProtectsNothing      = warning("copy-protects-nothing", "it protects nothing, and is waiting to be resynced or removed")
	ChangesLeftBehind        = warning("changes-left-behind", "the old disks of {guest} on {host} have changes that the guest is missing; copy what you need, and then run `ftctl discard {guest} {host}`")
	CopyAboutToRetire        = warning("copy-about-to-retire", "{guest} on {host} has stale disks, and its agent is about to retire it")
	OldDisksRemain           = warning("old-disks-remain", "{guest} on {host} has stale disks from before a failover; once you need nothing on them, `ftctl discard {guest} {host}` deletes them")
	StartedFromStaleDisks    = warning("started-from-stale-disks", "{guest} was started on {host} from stale disks. Run `virsh destroy {guest}` on that host")
)

// These are the commands that inspect, recover or remove a copy.
var (
	ListCopySnapshots      = note("list-copy-snapshots", "see `qemu-img snapshot -l {image}`")
	ListCopyImages         = note("list-copy-images", "`virsh domblklist {guest}`")
	FailOverToCopy         = note("fail-over-to-copy", "`ftctl failover {guest} --outdated`")
	FreeAndStartCopy       = note("free-and-start-copy", "`ftctl free {guest}` && `virsh start {guest}`")
	DiscardCopy            = note("discard-copy", "`ftctl discard {guest} {host}`")
	UndefineCopy           = note("undefine-copy", "`virsh undefine {guest} --keep-nvram --keep-tpm --managed-save --snapshots-metadata --checkpoints-metadata`")
	DestroyAndUndefineCopy = note("destroy-and-undefine-copy", "`virsh destroy {guest}`; {undefine}")
)
