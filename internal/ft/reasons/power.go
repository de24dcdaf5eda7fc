package reasons

// These reasons say why a guest cannot be started or stopped on its host now.
var (
	PowerNeedsMirror   = refusal("power-needs-mirror", "{guest} is not a mirrored guest", "use virsh on its host, which `ftctl guests` shows")
	StartExceedsMemory = refusal("start-exceeds-memory", "cannot start {guest}: {host} is {amount} of memory short to run it",
		"stop or move a guest there, or add --overcommit; a host that runs out of memory kills guests")
	PowerDuringFailover  = refusal("power-during-failover", "{guest} has a failover or switchover to {host} in progress", "`ftctl status {guest}`")
	PowerInConflict      = refusal("power-in-conflict", "{guest} is in conflict: {conflict}", "`ftctl status {guest}`")
	LastHostLost         = refusal("last-host-lost", "{guest} last ran on {host}, which is lost", "`ftctl status {guest}`")
	LastHostNotReporting = refusal("last-host-not-reporting", "{guest} last ran on {host}, which is not reporting its guests", "`ftctl status {guest}`")
	NewestDataUncertain  = refusal("newest-data-uncertain", "{guest} is not known to have its newest data on {host}", "`ftctl status {guest}`")
	UndefinedOnLastHost  = refusal("undefined-on-last-host", "{guest} is no longer defined on {host}", "`ftctl status {guest}`")
	DiskFailedOnLastHost = refusal("disk-failed-on-last-host", "{guest} has a failed disk on {host}", "`ftctl status {guest}`")
	RunsOnOlderData      = refusal("runs-on-older-data", "{guest} is running on {host}, although its newest data is on {primary_host}", "`ftctl status {guest}`")
)
