package reasons

// The refusals of a switchover or a drill.
var (
	CannotDrill      = refusal("cannot-drill", "cannot drill {guest}: {why}", "a drill needs a protected guest; see `ftctl status`")
	CannotSwitch     = refusal("cannot-switch", "cannot switch {guest}: {why}", "a switch needs a protected guest; see `ftctl status`")
	CannotSwitchOff  = refusal("cannot-switch-stopped", "cannot switch {guest}: {why}", "see `ftctl status {guest}`")
	NoMemoryToSwitch = refusal("no-memory-to-switch", "cannot switch {guest}: {why}",
		"stop or move a guest there, or choose another host with --to; `ftctl hosts` shows the used memory")
	GroupMemberMoving = refusal("group-member-moving", "{guest} of the same group is being moved", "try again when that move has finished")
)

// Why a guest is not ready for a switchover or a drill.
var (
	SwitchAwaitsView        = refusal("switch-awaits-view", "the view is not settled ({why})")
	ReplicatedHasNoDrill    = refusal("replicated-has-no-drill", "it is a replicated pair. To test its promotion, shut down its primary, then use `ftctl failover {pair}`")
	MirroredHasNoDrill      = refusal("mirrored-has-no-drill", "a failover reboots a mirrored guest on its replica's host. To test that, cut the power to the guest's host")
	NotKnownToRun           = refusal("not-known-to-run", "it is not running, or its host is not responding")
	SwitchNeedsProtection   = refusal("switch-needs-protection", "it is {protection}, not protected")
	SwitchAwaitsReplicaMove = refusal("switch-awaits-replica-move", "its replica is being moved")
	NoReplicaToSwitchTo     = refusal("no-replica-to-switch-to", "it has no current replica to move to")
	SwitchTargetSilent      = refusal("switch-target-silent", "the host of its replica, {host}, is not responding")
	SwitchTargetUnready     = refusal("switch-target-unready", "{host} could not start it, because {why}")
	MoveNeedsRunningGuest   = refusal("move-needs-running-guest", "it is not running")
	MoveNeedsLiveHost       = refusal("move-needs-live-host", "its host, {host}, is {state}")
	MoveNeedsResume         = refusal("move-needs-resume", "it is {state}, and must be resumed first")
)

// Why a request must wait for a plan.
var (
	SomePlanRunning    = refusal("some-plan-running", "{error}", "`ftctl plan show`")
	PlanRunning        = refusal("plan-running", "plan {plan} is already running: {done} of {moves} done", watchOrStopPlan)
	PlanOfUserRunning  = refusal("plan-of-user-running", "plan {plan} by {user} is already running: {done} of {moves} done", watchOrStopPlan)
	PlanStillFinishing = refusal("plan-still-finishing", "plan {plan} is cancelled, but is still finishing the moves that had begun",
		"to wait for them: `ftctl plan show --follow`; to abort them: `ftctl cancel --abort-running`")
)

const watchOrStopPlan = "to watch it: `ftctl plan show --follow`; to stop it: `ftctl cancel`"

// Why the leader switches a guest over without a request.
var (
	LeavesFailedDisk = note("leaves-failed-disk", "its disk on {host} has failed")
	LeavesLostLink   = note("leaves-lost-link", "{host} has no link on {networks}")
)

// Why a guest stays on a host that has lost its link.
var (
	LinkMoveNotAutomatic = note("link-move-not-automatic", "failover.mode is not auto")
	LinkUnneeded         = note("link-unneeded", "its owner has stated that it has no clients there")
	LinkMoveNeedsMirror  = note("link-move-needs-mirror", "it is not a mirrored guest with local disks")
	LinkMoveFailed       = note("link-move-failed", "its switchover to {host} has failed, and is repeated only after {duration}")
	AwaitsOperation      = note("awaits-operation", "operation {operation} ({request}) is running")
	TargetHasNoUplink    = note("target-has-no-uplink", "{host} has no uplink for {networks}")
	TargetHookUnchecked  = note("target-hook-unchecked", "its address hook has not passed its check on {host}")
	TargetLinksUnproven  = note("target-links-unproven", "its links on {host} must first stay up for {duration}")
)
