package reasons

// These say why the reported instances do not form one valid guest or pair.
var (
	InConflict       = critical("in-conflict", "{guest} is in conflict, because {why}")
	RunsOnTwoHosts   = critical("runs-on-two-hosts", "{guest} is running on both {host} and {other_host}; ftagent takes no action on it until an operator resolves this")
	RunsInBothRoles  = critical("runs-in-both-roles", "{guest} is running on both {host} and {other_host}, as primary and as secondary")
	RoleClaimedTwice = critical("role-claimed-twice", "two guests claim to be its {role}: {guest} on {host} and {other_guest} on {other_host}; correct one with `ftctl pair set`")
	MechanismsDiffer = critical("mechanisms-differ", "its primary and secondary specify different mechanisms: {mechanism} on {host}, {other_mechanism} on {other_host}")
	UUIDsDiffer      = critical("uuids-differ", "{guest} on {host} and {other_guest} on {other_host} are two guests, with different UUIDs. Use `ftctl pair unset`, then `ftctl protect`")
)

// These are about the instances of a replicated pair.
var (
	SecondaryOnNoReportingHost = warning("secondary-on-no-reporting-host", "its secondary is not on any host that has reported to this leader")
	SecondaryInTransit         = note("secondary-in-transit", "its secondary is in transit between hosts")
	PromotionProgramUnusable   = critical("promotion-program-unusable", "{pair} cannot be promoted on {host}: {error}")
	OldPrimaryOff              = warning("old-primary-off", "{guest} on {host} is the old primary of {pair}, and is shut off. {advice}")
	OldPrimaryRunning          = warning("old-primary-running", "{guest} on {host} is the old primary of {pair}, and is still running. Stop it, because writes that it accepts are lost. {advice}")
	MakeItStandby              = note("make-it-standby", "Make it a standby for {host}, then run `ftctl pair set {pair} --primary {primary} --secondary {secondary}`")
)

// These are about two guests with the same name.
var (
	DeletedNamesakeRenamed = note("deleted-namesake-renamed", "if it gets a replica on {host}, the copy of the deleted {guest} there is renamed to {new_name}")
	NamesakeIsOldGuest     = note("namesake-is-old-guest", "rename the new guest, or add a host; otherwise, `ftctl discard {uuid} {host}` removes that old guest with all its data")
	NamesakeIsDeleted      = note("namesake-is-deleted", "rename the new guest, or add a host; otherwise, `ftctl unprotect {uuid}` removes the replicas of that deleted guest, its last copies")
	NamesakeExists         = note("namesake-exists", "give one of the two guests another name, or add a host")
)
