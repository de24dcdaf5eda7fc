package reasons

// These answer a host that asks for permission to run a guest.
var (
	TakeoverOpen           = note("takeover-open", "the guest is being moved to another host, or started there", "ask again")
	StartUnreported        = note("start-unreported", "{host} has not reported the start of the guest", "ask again")
	ClaimedGuestUnreported = note("claimed-guest-unreported", "{host} has not reported the guest", "ask again")
	RunsElsewhere          = refusal("runs-elsewhere", "it is running on {host}")
	MetadataNameTaken      = refusal("metadata-name-taken", "its metadata has the name of another guest, on {host}")
)

// These say why the protection of a guest cannot begin or end.
var (
	SwitchoverInterrupted = refusal("switchover-interrupted", "a switchover of {guest} was interrupted, so its newest data may be on {host} or on {other_host}", "try again when it is running; see `ftctl status {guest}`")
	TakeoverInProgress    = refusal("takeover-in-progress", "{guest} has a failover or switchover to {host} in progress", "try again when that has finished; see `ftctl status {guest}`")
	OnlyReplicaHasData    = refusal("only-replica-has-data", "the disk of {guest} on {host} has failed, and only its replica on {replica_host} has its data", "move it there first: `ftctl switch {guest}`, or `ftctl failover {guest}`")
	BeingMigratedByPlan   = refusal("being-migrated-by-plan", "{guest} is being migrated to {host} by plan {plan}", "try again when the migration has finished; see `ftctl plan show --follow`")
	WasDeletedOn          = note("was-deleted-on", "it was deleted on {host}")
)
