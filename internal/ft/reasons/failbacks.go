package reasons

// Why a failback has ended without success.
var (
	PreferredHostChanged  = note("preferred-host-changed", "its preferred host was changed")
	AutoFailbackTurnedOff = note("auto-failback-turned-off", "auto.failback was turned off")
	LeftPreferredHost     = note("left-preferred-host", "it has arrived, and has then been moved away")
	FailbackGotNoReplica  = note("failback-got-no-replica", "it did not get a replica on {host}; {why}")
)

// What an open failback is doing, or waits for.
var (
	FailbackGuestUnreported  = note("failback-guest-unreported", "no host reports it")
	FailbackAwaitsFailover   = note("failback-awaits-failover", "it is being failed over to {host}")
	FailbackSwitching        = note("failback-switching", "it is moving to {host}")
	FailbackCopying          = note("failback-copying", "its disks are being copied to {host}")
	ArrivedUnprotected       = note("arrived-unprotected", "it is on {host}, but is not protected")
	FailbackAwaitsReplicas   = note("failback-awaits-replicas", "it is waiting for its other replicas")
	FailbackAwaitsComparison = note("failback-awaits-comparison", "its replica is being compared")
	FailbackAwaitsPlan       = note("failback-awaits-plan", "it is waiting for plan {plan}")
	SwitchoverRetried        = note("switchover-retried", "its switchover will be retried; {why}")
)

// Why an automatic failback is not due.
var (
	FailbackNotDue            = note("failback-not-due", "waiting to return automatically; {why}")
	FailbackRetried           = note("failback-retried", "the next attempt is in {duration}; {why}")
	FailbackGuestOff          = note("failback-guest-off", "it is shut off")
	FailbackReplicaPinned     = note("failback-replica-pinned", "its replica is pinned")
	FailbackAwaitsMove        = note("failback-awaits-move", "it is being moved, or has just been moved")
	FailbackAwaitsProtection  = note("failback-awaits-protection", "it must be protected first")
	FailbackAwaitsMaintenance = note("failback-awaits-maintenance", "a rolling maintenance is in progress")
	FailbackAwaitsWindow      = note("failback-awaits-window", "it is waiting for a maintenance window")
	PreferredHostUnhealthy    = note("preferred-host-unhealthy", "{host} is not healthy")
	PreferredHostUnproven     = note("preferred-host-unproven", "{host} must stay healthy for another {duration}")
	PreferredHostUnreliable   = note("preferred-host-unreliable", "{host} must stay healthy for another {duration}, because it has failed {count} times")
)

// Why a guest cannot return to its preferred host.
var (
	FailbackWouldOverwrite  = refusal("failback-would-overwrite", "only `ftctl failback {guest}` overwrites its stale copy on {host}; {why}")
	FailbackNotAllowed      = refusal("failback-not-allowed", "{host} is not among its allowed hosts; to prefer its current host, run `ftctl protect {guest} --prefer ''`")
	FailbackDiskFailed      = refusal("failback-disk-failed", "its disk on {host} has failed; repair the disk, and run `ftctl discard {guest} {host}`")
	FailbackLeavesSnapshots = refusal("failback-leaves-snapshots",
		"its snapshots ({snapshots}) would stay on {host}; delete them, or run `ftctl failback {guest} --leave-snapshots`")
)

// The leader has changed a guest's preferred host.
var (
	PreferredHostForgotten = note("preferred-host-forgotten", "{guest} now prefers {host}, because {old_host} is forgotten")
)
