package ft

// This file declares the code of every alarm, with its severity, its meaning and what to do about it. The two texts are Markdown,
// from which "make docs" generates the tables in docs/reasons.md.

// The codes of the alarms about guests and their replicas.
var (
	AlarmFailover = GuestAlarms.critical("failover",
		"A guest's host is lost, or cannot start the guest.",
		"See [A host is dead](troubleshooting.md#a-host-is-dead).")
	AlarmSplitBrain = GuestAlarms.critical("seen-twice",
		"A guest runs on two hosts (split brain).",
		"[Stop one of the copies](troubleshooting.md#a-guest-runs-on-two-hosts-split-brain).")
	AlarmRelay = GuestAlarms.critical("relay",
		"A relay is not responding, so the writes of its guests are blocked.",
		"Run `systemctl restart ftagent-relay`.")
	AlarmHung = GuestAlarms.critical("hung",
		"A guest's QEMU or disk [does not respond](failover.md#guests-that-hang), and the guest cannot be failed over automatically.",
		"Remove the obstacle that the alarm names, or run its commands.")
	AlarmFrozen = GuestAlarms.critical("frozen",
		"A guest's file systems were frozen for a backup, and its guest agent has not confirmed the thaw. The guest counts as down.",
		"If the guest cannot write, run `virsh reset GUEST` on its host. The alarm clears when the guest agent answers or the guest is shut off.")
	AlarmReplicaState = GuestAlarms.warning("replica-state",
		"A replica's disks are in sync, but its host's record of it is damaged, or it does not get the guest's TPM state.",
		"Follow the alarm's advice.")
	AlarmIOError = GuestAlarms.critical("io-error",
		"A guest's [disk fails](failover.md#disk-failures), and the guest has no replica in sync or waits for you to boot it.",
		"Repair the disk, and run the commands that the alarm names.")
	AlarmDiffered = GuestAlarms.warning("differed",
		"A replica differed from the guest's disk, and either may be wrong.",
		"Check the guest's data, and the disks and memory of both hosts. If the guest's disk was wrong, [get the block back](protect.md#when-a-replica-differs). The alarm clears when `ftctl verify` finds no difference.")
	AlarmLink = GuestAlarms.critical("link",
		"A guest's bridge or network device has no link. The alarm says whether the guest [is moved automatically](networking.md#when-a-link-fails), or why not.",
		"Check the cable, the switch port and the card, or move the guest with `ftctl switch GUEST`.")
	AlarmAddress = GuestAlarms.critical("address",
		"The call `up` of a guest's address hook fails, so clients may not reach the guest.",
		"See [An address hook fails](troubleshooting.md#an-address-hook-fails).")
	AlarmAddressHook = GuestAlarms.warning("address-hook",
		"The call `down` or `check` of a guest's address hook fails.",
		"See [An address hook fails](troubleshooting.md#an-address-hook-fails).")
	AlarmStaleCopy = GuestAlarms.warning("left-over",
		"A stale copy of a guest still exists, or [holds a change that a failover has left behind](failover.md#copies-with-unique-writes).",
		"Stop it if it runs, or is the old primary of a replicated pair. When you do not need its data, run [`ftctl discard`](failover.md#stale-copies).")
	AlarmRevived = GuestAlarms.warning("revived",
		"A guest was deleted on its old host during a failover, but the failover still started it.",
		"Delete the guest again on its new host, or, if you have created a new guest with the same name, rename that guest. If you keep the guest, the alarm clears after an hour.")
	AlarmRoles = GuestAlarms.critical("roles",
		"Two guests claim the same role, for example after cloning.",
		"Run `virsh metadata GUEST https://ftagent.org/xmlns/pair/1 --remove` for the wrong one.")
	AlarmMetadata = GuestAlarms.warning("metadata",
		"A guest's metadata is malformed, or the agent does not understand part of it.",
		"Upgrade the agent on that host, or correct the metadata with `virsh edit`. For a replicated pair, repeat `ftctl pair set`.")
)

// The codes of the alarms about storage.
var (
	AlarmDisk = StorageAlarms.warning("disk",
		"The disk of an agent or of a guest is full, read-only or has failed, or the agent's directory in `/run` is full.",
		"See [A disk is full](troubleshooting.md#a-disk-is-full).")
	AlarmPool = StorageAlarms.warning("pool",
		"[Thin-provisioned disks](devices.md#thin-provisioned-disks) are about to fill a storage pool.",
		"Enlarge the pool, run `fstrim` in the guests that the alarm names, or move replicas to other hosts.")
	AlarmKeptImage = StorageAlarms.warning("kept-image",
		"A host has [unused images](storage.md#files-that-are-in-the-way). They were in the way of a replica, have snapshots, or were never mirrored and may be the only copy. They block nothing.",
		"When you no longer need an image, delete it. Its backing files may also belong to other guests.")
)

// The codes of the alarms about backups and disaster recovery.
var (
	AlarmArchive = BackupAlarms.warning("archive",
		"An archive is unreachable or full, or [its restore points are late or damaged](archive.md#monitor-backups). A wrong clock or [a mistaken retention setting](archive.md#retention) also raises this alarm.",
		"Read `journalctl -u ftagent-archive` on the archive. If the archive is permanently lost, run `ftctl archive remove`.")
	AlarmPassphrase = BackupAlarms.warning("archive-passphrase",
		"An archive has [TPM states](archive.md#backups-of-tpm-states) or [encrypted restore points](archive.md#encrypt-all-restore-points), which cannot be restored without its passphrase.",
		"Copy `/etc/ftagent-archive/passphrase` from the archive to a safe place, and run `ftctl archive acknowledge NAME`.")
	AlarmBackupReduced = BackupAlarms.warning("backup-reduced",
		"An archive was removed, or a guest's backups [cover fewer disks or have a shorter retention](archive.md#stopped-or-reduced-backups).",
		"If you intended the change, run `ftctl archive acknowledge`. Otherwise, depending on the cause, invite the archive again, give a renamed guest its old name, or correct `archive.toml`.")
	AlarmSuspiciousBackup = BackupAlarms.warning("backup-suspicious",
		"A guest's backup was unusually large and did not compress, [as after ransomware](archive.md#the-alarm-for-ransomware). The restore point before it is held.",
		"Examine the guest, and restore the held restore point if it was attacked. Then run `ftctl archive acknowledge NAME`.")
	AlarmAway = BackupAlarms.warning("away",
		"A guest has run on an archive with its networks connected, and the cluster does not have the data that it wrote there.",
		"[Return the guest to the cluster](restore.md#disaster-recovery-after-a-site-failure), or remove it from the archive.")
	AlarmRecoveryInstance = BackupAlarms.critical("twin",
		"A guest runs both in the cluster and on an archive, with the same addresses.",
		"[Decide which of the two copies to keep](restore.md#disaster-recovery-after-a-site-failure).")
	AlarmRestore = BackupAlarms.critical("restore",
		"A rollback cannot finish writing a guest's disks, or [one of several guests](applications.md#if-the-rollback-is-interrupted) was interrupted, so the guest cannot start.",
		"Fix the cause that the alarm names, or [repeat the command](restore.md#interrupted-rollbacks).")
	AlarmTestBoot = BackupAlarms.warning("test-boot",
		"A scheduled test boot has failed.",
		"Look at the screenshot that `ftctl status GUEST` names. The test is repeated every hour until it passes.")
)

// The codes of the alarms about hosts and the cluster.
var (
	AlarmVoters = ClusterAlarms.critical("voters",
		"The voters have no majority, or one voter's copy of the cluster state is damaged.",
		"Run `ftctl voters`, and see [No leader](troubleshooting.md#no-leader).")
	AlarmHypervisor = ClusterAlarms.critical("hypervisor",
		"libvirt is not responding on a host. The host's guests keep running.",
		"Check libvirt's socket, and check that the user `ftagent` is in the group `libvirt`.")
	AlarmSilent = ClusterAlarms.warning("silent",
		"A host is alive, but its reports do not arrive. The host counts as suspect, and plans wait.",
		"Open TCP port 7947, and run `ftctl doctor --host HOST`.")
	AlarmUnlabelled = ClusterAlarms.warning("unlabelled",
		"A host is missing a [fault domain label](concepts.md#fault-domains), so it gets no replicas.",
		"Set the label, and reload the agent.")
	AlarmSameName = ClusterAlarms.warning("same-name",
		"Two hosts have the same name. The newer agent has stopped.",
		"Change `host.name`, and start that agent again.")
	AlarmRule = ClusterAlarms.warning("rule",
		"A placement rule names a guest that is not protected, or a guest that is shut off has a copy outside its [allowed hosts](placement.md#allowed-hosts).",
		"Correct `[[rules]]` on all voters, or run `ftctl rebalance`.")
	AlarmStuck = ClusterAlarms.warning("stuck",
		"Both hosts of a move are dead, so no plan can start.",
		"See [A plan hangs](troubleshooting.md#a-plan-hangs).")
	AlarmCertificate = ClusterAlarms.warning("certificate",
		"[Certificates expire soon](troubleshooting.md#certificates-expire-soon).",
		"Run `ftctl ca renew`.")
	AlarmKey = ClusterAlarms.warning("key",
		"A host does not have the new gossip key.",
		"Bring the host back online, or [continue without it](access.md#rotate-the-gossip-key).")
	AlarmCluster = ClusterAlarms.warning("cluster",
		"Messages are arriving from a host of another cluster.",
		"See [Two clusters](hosts.md#two-clusters).")
	AlarmHosts = ClusterAlarms.warning("hosts",
		"The cluster has [too many hosts](limits.md#maximum-sizes-and-counts), and ignores those beyond the limit.",
		"Split it into two clusters.")
	AlarmVersion = ClusterAlarms.warning("version",
		"A host runs a version below 0.8, so it gets no new replicas and its guests are not moved. Or a voter was rolled back after the upgrade was finished, so its copy of the cluster state is incomplete.",
		"[Upgrade that host](upgrade.md).")
	AlarmPause = ClusterAlarms.critical("pause",
		"A pause without `--for` has reached its end, but a host is offline, a QEMU hangs or the primary of a replicated pair is off. The pause continues, so no guest is failed over automatically.",
		"Finish the work, and the pause ends automatically. If the host or guest has really failed, run `ftctl resume`. To accept a longer pause, run `ftctl pause` again, or `ftctl pause --forever`.")
	AlarmNoStart = ClusterAlarms.critical("no-start",
		"libvirt cannot execute a hook, so no guest can start on the host.",
		"Look for denials in the audit log, and for a `noexec` mount. On RHEL 10, `semodule -l` must list `ftagent`.")
	AlarmLibvirtHook = ClusterAlarms.warning("libvirt-hook",
		"ftagent's libvirt hook has failed its test, so libvirt could start a stale copy.",
		"Run `ftctl doctor`.")
	AlarmUnsupported = ClusterAlarms.warning("unsupported",
		"A host has protected guests or replicas, but its QEMU or libvirt cannot run them any more.",
		"Install another build, or drain the host.")
	AlarmMigrationTLS = ClusterAlarms.warning("migration-tls",
		"libvirt takes the certificates for live migrations from a directory that has none for this host. Mirrored guests are not affected.",
		"Set `migrate_tls_x509_cert_dir = \"/etc/pki/qemu\"` in `qemu.conf`, and restart libvirt and ftagent.")
)
