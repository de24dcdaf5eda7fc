package reasons

// These say why a replica cannot be verified or test-booted.
var (
	HostBusyVerifying        = refusal("host-busy-verifying", "{host} is busy with the verification of {guest}")
	NotMirrored              = refusal("not-mirrored", "{guest} is not a mirrored guest")
	NotKnownProtected        = refusal("not-known-protected", "{guest} is not known to be protected: {why}")
	MustBeRunning            = refusal("must-be-running", "{guest} must be running: {why}")
	GuestNotReportedYet      = note("guest-not-reported-yet", "its host has not reported it yet")
	NoReplicaDuringBackup    = refusal("no-replica-during-backup", "{guest} has no replica in sync during its backup; try again when the backup has finished")
	ReplicaStillMoving       = refusal("replica-still-moving", "{guest} is moving or adding a replica; try again when the replica is in sync")
	NoReplicaToVerify        = refusal("no-replica-to-verify", "{guest} has no replica in sync: it is {state}")
	NoReplicaToVerifyOn      = refusal("no-replica-to-verify-on", "{guest} has no replica in sync on {host}")
	NoLocalDiskToVerify      = refusal("no-local-disk-to-verify", "{guest} has no replica, because all its disks are on shared storage")
	RelayNotUsedYet          = refusal("relay-not-used-yet", "{guest} does not use the relay yet; see `ftctl status`")
	OffWithoutReplica        = refusal("off-without-replica", "{guest} is shut off, and has no replica in sync")
	OffWithUnreportedReplica = refusal("off-with-unreported-replica", "{guest} is shut off, and {host} has not reported its replica")
	TestBootHostNotAllowed   = refusal("test-boot-host-not-allowed", "{guest} cannot be test-booted on {host}, which is not among its allowed hosts; run `ftctl rebalance`")
	TestBootSimulated        = refusal("test-boot-simulated", "{host} cannot test-boot a replica, because its guests are simulated and have no operating system")
)

// These are the alarms about verifications and test boots.
var (
	ReplicaDiffered     = warning("replica-differed", "{guest} and its replica on {host} differed, and either may be wrong ({result}). Check the guest's data and both hosts, then run `ftctl verify {guest}`")
	ReplicaStillDiffers = warning("replica-still-differs", "{guest} and its replica on {host} differed, and either may be wrong ({result}). If the guest's data are intact, run `ftctl verify {guest} --overwrite`")
	TestBootFailed      = warning("test-boot-failed", "the test boot of {guest} from {source} failed at {time}; {error}")
)
