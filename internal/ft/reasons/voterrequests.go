package reasons

// The voters cannot be changed as requested.
var (
	OnlyVoterWithoutCertificate = refusal("only-voter-without-certificate", "{host} has no certificate, so it is the only voter", "`ftctl cluster init` creates a cluster")
	RemovedHostIsNoVoter        = refusal("removed-host-is-no-voter", "{host} is not a voter: the voters are {voters}")
	AlreadyVoter                = refusal("already-voter", "{host} is already a voter")
	NewVoterDown                = refusal("new-voter-down", "{host} is not up, so it cannot get the cluster state", "start its agent")
	VoterNeedsUpgrade           = refusal("voter-needs-upgrade", "its agent must be upgraded to read the cluster state")
	NewVoterTooOld              = refusal("new-voter-too-old", "{host} cannot vote, because {reason}", "upgrade ftagent on that host")
	NoVoterLeft                 = refusal("no-voter-left", "there would be no voter left", "add another host first")
	TooManyVoters               = refusal("too-many-voters", "{count} hosts would vote, but at most {maximum} can", "`ftctl voters replace HOST NEW`")
	NewVotersWithoutMajority    = refusal("new-voters-without-majority", "only {count} of {voters} would be up, which is not a majority", "first start the agents of the others, or choose hosts that are alive")
	RenewalCostsMajority        = refusal("renewal-costs-majority", "without {host}, too few voters would be up", "see `ftctl voters`")
	RenewalOfLeader             = refusal("renewal-of-leader", "{host} is the leader, and cannot hand over leadership: {error}", "`ftctl leader transfer HOST`, then try again")
	RenewalAfterHandover        = refusal("renewal-after-handover", "{host} has handed leadership over, so that it can be replaced", "try again")
	VoterUnreported             = refusal("voter-unreported", "{host} has not reported to the leader {leader} yet", "try again")
	VoterWithoutCertificate     = refusal("voter-without-certificate", "{host} has no certificate, so it cannot vote with others", "set [tls] in its ftagent.toml")
	VoterIsRecovering           = refusal("voter-is-recovering", "{host} is in the process of becoming the only voter", "see `ftctl voters`")
)

// A change of the voters is under way.
var (
	VoterReinstalled         = note("voter-reinstalled", "it was reinstalled, and has lost its copy of the cluster state")
	VoterCopyUnusable        = note("voter-copy-unusable", "its copy of the cluster state cannot be used: {reason}")
	VoterUnwanted            = note("voter-unwanted", "it is being removed from the voters")
	VotesWhenOnline          = note("votes-when-online", "it will vote when it is online again")
	NotVotingYet             = note("not-voting-yet", "it does not vote yet")
	PromotingVoter           = note("promoting-voter", "{host} is becoming a voter")
	DemotingVoter            = note("demoting-voter", "{host} is shutting down, and does not vote until it is online again")
	RemovingVoter            = note("removing-voter", "{host} is being removed from the voters")
	VoterChangeNeedsHandover = note("voter-change-needs-handover", "another voter must become the leader first")
)

// A voter causes an alarm.
var (
	VoterRolledBack  = warning("voter-rolled-back", "it is a voter, and its agent ({version}) cannot read all of the cluster state; upgrade ftagent on this host")
	VoterDamaged     = critical("voter-damaged", "it cannot vote: {reason}")
	VoterGetsNewCopy = note("voter-gets-new-copy", "wait for a new copy of the cluster state, or run `ftctl voters replace {host}`")
)

// Leadership cannot be handed over.
var (
	NewLeaderIsNoVoter         = refusal("new-leader-is-no-voter", "{host} does not vote, so it cannot lead", "the voters are {voters}")
	NoOtherVoter               = refusal("no-other-voter", "{host} is the only voter, so no other host can lead", "`ftctl voters add`")
	NewLeaderNotAlive          = refusal("new-leader-not-alive", "{host} is not alive, so it cannot lead", "see `ftctl hosts`")
	HandoverOfLeadershipFailed = refusal("handover-of-leadership-failed", "{error}", "run `ftctl leader` to see which host leads")
	NewLeaderUnknown           = refusal("new-leader-unknown", "leadership was handed over, but no new leader is known yet", "run `ftctl leader` to see which host leads")
)

// A host must not continue as the only voter.
var (
	RecoveryVoterSilent       = refusal("recovery-voter-silent", "{host} is alive but is not responding: {error}")
	RecoveryHasOlderState     = refusal("recovery-has-older-state", "{host} has a newer cluster state: run this command on that host")
	RecoveryOnNonVoter        = refusal("recovery-on-non-voter", "{host} is not a voter: run this command on a remaining voter")
	RecoveryWithLeader        = refusal("recovery-with-leader", "{leader} is the leader: there is nothing to recover")
	RecoveryWithMajority      = refusal("recovery-with-majority", "{hosts} are up, which is a majority of the {count} voters: they will elect a leader")
	RecoveryUnderWayElsewhere = refusal("recovery-under-way-elsewhere", "{host} is already being recovered: recover only one host")
	ClusterContinuedElsewhere = refusal("cluster-continued-elsewhere", "{host} has the newest cluster state: run this command on that host")
)
