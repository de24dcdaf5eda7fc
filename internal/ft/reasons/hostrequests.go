package reasons

// A host cannot be switched off.
var (
	FenceOfLeader          = refusal("fence-of-leader", "{host} was not switched off: it is the leader, and cannot switch off its own host", "choose another leader with `ftctl leader transfer`, then try again")
	FenceCostsMajority     = refusal("fence-costs-majority", "{host} was not switched off: without it there is no majority of the voters, so its guests could not start elsewhere", "start the agents of the other voters: `ftctl doctor` names them")
	LeaderHasNoFenceDevice = refusal("leader-has-no-fence-device", "{host} was not switched off: the leader {leader} has no fence device for it", "add a [[fence]] to ftagent.toml on all voters")
	VoterHasNoFenceDevice  = refusal("voter-has-no-fence-device", "{voter} has no fence device for {host}")
	SeenSinceFence         = note("seen-since-fence", "{device} reported that it is off, but it has been seen since: see `ftctl events --kind operator`")
	FenceNotStored         = note("fence-not-stored", "the result could not be stored in the cluster state: {error}")
)

// A host cannot be forgotten, or a move still waits for it.
var (
	ForgetOfLiveHost    = refusal("forget-of-live-host", "{host} is {state}: only a host that is dead can be forgotten", "to keep replicas away from it, use `ftctl cordon {host}`; to move them away, `ftctl drain {host}`")
	ForgetOfWritingHost = refusal("forget-of-writing-host", "{host} is not gone: {guest} is still running there, and is writing to its replica", "start the agent on {host}, or repair its network")
	ForgetTooEarly      = refusal("forget-too-early", "{host} may have responded {silence} ago: a host can be forgotten only after the leader {leader} has had no contact with it for {required}", "try again in {remaining}")
	MoveAwaitsOtherHost = note("move-awaits-other-host", "move {number}, {move}, is still waiting for {host}: run `ftctl forget {host}` if that host is also permanently lost")
	ForgottenVoter      = note("forgotten-voter", "{host} is a voter, and still counts as a failed voter: run `ftctl voters replace {host} NEW`")
	MoveHasNoLiveHost   = warning("move-has-no-live-host", "move {number}, {move}, and its plan are blocked until one of the move's hosts is online again: if both are permanently lost, run `ftctl forget HOST` for each")
)

// A host accepts no guests although its cordon has ended.
var (
	ClosedAsWitness       = note("closed-as-witness", "{host} is a witness, and accepts no guests")
	ClosedForShutdown     = note("closed-for-shutdown", "{host} is shutting down, and accepts no guests")
	ClosedByConfiguration = note("closed-by-configuration", "{host} is still cordoned by host.cordoned in its ftagent.toml")
)

// A guest cannot be migrated off a host for its maintenance.
var (
	LeaverUnreported        = refusal("leaver-unreported", "{host} is not reporting its guests")
	LeaverNotRunning        = refusal("leaver-not-running", "it is {state}")
	LeaverInConflict        = refusal("leaver-in-conflict", "it is in conflict: {conflict}")
	LeaverIsStaleCopy       = refusal("leaver-is-stale-copy", "it has the metadata of a protected guest, but is only a stale copy")
	LeaverHasLocalDisks     = refusal("leaver-has-local-disks", "its disks ({size} GiB) are on {host} itself, not on shared storage")
	LeaverRefusedEverywhere = refusal("leaver-refused-everywhere", "no host accepts it: {reason}")
)

// The hosts' certificates need attention.
var (
	CertificatesExpire = warning("certificates-expire", "certificates expire on {dates}: run `ftctl ca renew` on the host that has the CA")
)
