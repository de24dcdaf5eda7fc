package reasons

// Why a move was given up.
var (
	CancelledBeforeOrder = note("cancelled-before-order", "{cancellation}, before its order was sent")
	EarlierMoveNotDone   = note("earlier-move-not-done", "it depends on move {move}, whose result was {result}")
	FailedOnHost         = note("failed-on-host", "on {host}, {problem}")
	AttemptsUsedUp       = note("attempts-used-up", "gave up after {count} attempts; {why}")
	RetryForbidden       = note("retry-forbidden", "gave up after {attempts} ({code}); {why}")
)

// How a live migration has ended. A switchover is the moment at which the guest changes hosts.
var (
	DiedAfterSwitchover   = note("died-after-switchover", "{host} died after the switchover")
	DiedBeforeSwitchover  = note("died-before-switchover", "{host} died before the switchover")
	LeftForSilentLibvirt  = note("left-for-silent-libvirt", "it has left {source}; libvirt on {destination} has not responded since then")
	LeftForDeadHost       = note("left-for-dead-host", "it has left {source}, and {destination} died after the switchover")
	MoveHostsForgotten    = note("move-hosts-forgotten", "abandoned, because {source} and {destination} are permanently lost; the result is unknown")
	DestinationForgotten  = note("destination-forgotten", "abandoned, because it is running on {source}, and {destination} is permanently lost")
	GoneFromDestination   = note("gone-from-destination", "it is no longer on {host}; it was moved or stopped in the meantime")
	GoneFromBothMoveHosts = note("gone-from-both-hosts",
		"{guest} is not running on {source}, and apparently not on {destination} either; it was moved or stopped in the meantime")
)

// How the move of a replica or a COLO secondary has ended.
var (
	ExecutingHostGone      = note("executing-host-gone", "{host}, which was to execute the move, is gone")
	DiedBeforeMove         = note("died-before-move", "{host}, which was to execute the move, died")
	DiedDuringMove         = note("died-during-move", "{host}, which was executing the move, died")
	DeletedDuringMove      = note("deleted-during-move", "{guest} was deleted on {host}")
	NewReplicaDropped      = note("new-replica-dropped", "{guest} has dropped its new replica in the meantime")
	MoveResultNotVisible   = note("move-result-not-visible", "{host} reports success, but the result is no longer visible")
	FailedOverDuringMove   = note("failed-over-during-move", "{guest} was failed over from {host} meanwhile")
	MetadataLostDuringMove = note("metadata-lost-during-move", "{guest} no longer has ftagent's metadata")
	GoneDuringMove         = note("gone-during-move", "{guest} is no longer running on {host}; it was moved or stopped in the meantime")
)

// Why the automatic mode starts no plan.
var (
	OutsideWindows      = note("outside-windows", "outside the maintenance windows")
	PlanCooldown        = note("plan-cooldown", "plan {plan} was {cancellation}; automatic plans resume in {duration}")
	HourlyMovesUsedUp   = note("hourly-moves-used-up", "{moves_were} made in the last hour, and the limit is {limit}")
	PlanOverHourlyLimit = note("plan-over-hourly-limit", "the plan for {guest} needs {moves}, but the hourly limit is {limit}, with {remaining} left")
)
