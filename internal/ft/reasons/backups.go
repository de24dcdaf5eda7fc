package reasons

// These are the alarms about an archive.
var (
	ArchiveOverdue     = warning("archive-overdue", "the archive {archive} has not reported since {time}, so it gets no restore points; check its link and its service")
	ArchiveProblem     = warning("archive-problem", "on the archive {archive}, {problem}")
	ArchiveClockAhead  = warning("archive-clock-ahead", "the clock is {amount} ahead of the cluster's, so restore points get wrong times; check both with timedatectl")
	ArchiveClockBehind = warning("archive-clock-behind", "the clock is {amount} behind the cluster's, so restore points get wrong times; check both with timedatectl")
	PassphraseNotSaved = warning("passphrase-not-saved", "the encrypted backups at the archive {archive} are lost without its passphrase; keep a copy elsewhere, then run `ftctl archive acknowledge {archive}`")
)

// These say that a guest's restore points are late, or why it gets none.
var (
	NoRestorePointYet    = warning("no-restore-point-yet", "the archive {archive} has no restore point of {guest} yet")
	RestorePointLate     = warning("restore-point-late", "the archive {archive} has taken no restore point of {guest} since {time}")
	BackupInProgress     = note("backup-in-progress", "{cause}, and `ftctl points` shows the progress")
	BackupsEnded         = warning("backups-ended", "{guest} is no longer backed up to {archive}, because {why}")
	DeleteOldPoints      = note("delete-old-points", "If intended, run `ftctl points --delete` on the archive")
	BackupNeedsMirroring = note("backup-needs-mirroring", "it is not mirrored, so there is no replica to read")
	BackupAwaitsReplica  = note("backup-awaits-replica", "it has no replica yet")
	AllDisksShared       = note("all-disks-shared", "all its disks are on shared storage")
	NotInInvitation      = note("not-in-invitation", "no invitation includes it; see `ftctl archive invite`")
)

// These are the changes to backups that an operator must acknowledge.
var (
	Unacknowledged        = warning("unacknowledged", "{change}; if intended, run `ftctl archive acknowledge {archive}`")
	ArchiveRemoved        = warning("archive-removed", "the archive {archive} was removed at {time} and gets no more restore points")
	BackupsReduced        = warning("backups-reduced", "the restore points of {guest} at {archive} {reduction}")
	ManyBackupsReduced    = warning("many-backups-reduced", "the restore points of {count} guests at {archive} are reduced, including {guests}")
	BackupSuspicious      = warning("backup-suspicious", "{suspicion} at {archive}")
	ManyBackupsSuspicious = warning("many-backups-suspicious", "the backups of {count} guests at {archive} look like the work of ransomware")
)

// These are about a guest that was started on an archive.
var (
	RunsAlsoOnArchive  = critical("runs-also-on-archive", "{guest} is running twice with the same addresses, in the cluster and as a recovery instance on {archive}; {advice}")
	NewerDataOnArchive = warning("newer-data-on-archive", "{guest} was restored on the archive {archive}, and the cluster does not have the data that it has written there; {advice}")
	KeepOneCopy        = note("keep-one-copy", "to keep the archive's data, run `ftctl restore {guest} --home` in the cluster; to keep the cluster's, run `ftctl restore {recovery_instance} --remove` on the archive")
	AwayOnArchive      = critical("away-on-archive", "it was restored on the archive {archive}, so the cluster does not start it", "`ftctl restore {guest} --home`")
)
