package reasons

// These are the events about the loss and the return of a host.
var (
	HostLost                  = note("host-lost", "{host} is lost")
	HostLostAndBooted         = note("host-lost-and-booted", "{host} was lost and has booted again")
	HostOfflineForMaintenance = note("host-offline-for-maintenance", "{host} has gone offline for its maintenance")
	HostHasShutDown           = note("host-has-shut-down", "{host} has shut down")
	HostOnlineAgain           = note("host-online-again", "{host} is online again")
)

// These say why the mass-failure brake is on.
var (
	ManyHostsLost        = warning("many-hosts-lost", "{count} of {total} hosts lost in {duration}")
	ManyHostsAlreadyDown = warning("many-hosts-already-down", "{count} of {total} hosts already down when this leader was elected")
	WholeDomainsLost     = warning("whole-domains-lost", "{loss} ({level} {domains})")
)

// These say why a host is fenced, or why its fencing ends.
var (
	FencingFreesGuests   = note("fencing-frees-guests", "it is lost, and {guests} could continue elsewhere")
	FencingNotConfigured = note("fencing-not-configured", "the leader's configuration does not allow it")
	NoLongerMember       = note("no-longer-member", "it is no longer a member of the cluster")
	FencedAgentStopped   = note("agent-was-stopped", "its agent was stopped")
	RespondingAgain      = note("responding-again", "it is responding again")
	WrongMachineFenced   = note("wrong-machine-fenced", "its agent never stopped, so it was never off. Its fence device controls another machine")
)

// These are the events about a guest's recovery from the loss of a host.
var (
	ProtectedAgain           = note("protected-again", "{guest} is protected again")
	CompleteAgainWhileOff    = note("complete-again-while-off", "{guest} is shut off, with all replicas complete again")
	CompleteAgainButDegraded = note("complete-again-but-degraded", "{guest} has all of its replicas again, but is still degraded")
	NoLongerAwaited          = note("no-longer-awaited", "{guest} is unprotected or deleted, and gets no new replica")
	RunningAgain             = note("running-again", "{guest} is running again on {host}")
)

// These are the events about a guest's crash.
var (
	RestartedAfterCrash      = note("restarted-after-crash", "{guest} crashed on {host}, and is being restarted there")
	GivenUpAfterCrashes      = note("given-up-after-crashes", "{guest} crashed on {host} repeatedly, and will not be restarted again")
	TerminatedAfterBreakdown = note("terminated-after-breakdown", "{guest} was terminated, because {why}")
)

// These are the events about a host's capacity for failovers.
var (
	ShortageAfterFailure = warning("shortage-after-failure", "{host} would have too little capacity for {guests} after a failure")
	ShortageKeepsDown    = critical("shortage-keeps-down", "{host} has too little free memory to fail over {guests}")
	ShortageEnded        = note("shortage-ended", "{host} has enough capacity for the guests of its replicas again")
)
