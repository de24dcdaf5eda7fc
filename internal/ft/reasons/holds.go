package reasons

// These reasons say why the leader holds back moves or starts.
var (
	NotInStartOrderYet  = note("not-in-start-order-yet", "the leader has not placed it in the start order yet")
	BrakeHoldsMoves     = note("brake-holds-moves", "{losses}: moves resume after {duration} without another loss")
	BrakeAwaitsOperator = note("brake-awaits-operator", "{losses}; run `ftctl resume` to confirm the loss")
	PausedByOperator    = note("paused-by-operator", "{pause}")
)

// These reasons say who has cancelled a plan, and why.
var (
	PlanCancelled   = note("plan-cancelled", "cancelled")
	PlanCancelledBy = note("plan-cancelled-by", "cancelled by {operator}")
)

// These reasons say why a guest is without a replica for now.
var (
	FirstReplicaNotCreated = note("first-replica-not-created", "its first replica could not be created; {error}")
	NoReplicaYet           = warning("no-replica-yet", "no replica; {wait}")
	NoReplicaRequest       = note("no-replica-request", "the leader has no request for it, because its protection was ended")
)
