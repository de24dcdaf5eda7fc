package reasons

// A change cannot be stored in the cluster state, or its result is not known.
var (
	WriteOnFullDisk      = refusal("write-on-full-disk", "{reason}; it is not known whether {effect}", "free some disk space, then see `ftctl status`")
	WriteWithoutMajority = refusal("write-without-majority", "there is no majority of voters: it is not known whether {effect}", "when there is a leader again, see `ftctl status`")
	WriteAfterLeadership = refusal("write-after-leadership", "this host is no longer the leader: nothing was changed", "try again")
	WriteTimedOut        = refusal("write-timed-out", "the update of the cluster state timed out: it is not known whether {effect}", "see `ftctl status`")
	NoLongerLeader       = refusal("no-longer-leader", "this host is no longer the leader", "try again")
	WriteNeedsUpgrade    = refusal("write-needs-upgrade", "this change can be stored only after the cluster's upgrade is finished", "once you no longer need to roll back, run `ftctl cluster finish-upgrade`")
)

// The upgrade of the cluster cannot be finished.
var (
	UpgradeAwaitsLongerRecord  = refusal("upgrade-awaits-longer-record", "{host} has a longer record of the guests, and is about to take over as the leader", "try again in a minute")
	UpgradeAwaitsHosts         = refusal("upgrade-awaits-hosts", "the upgrade cannot be finished while a host has not been upgraded: {hosts}", "upgrade ftagent on that host")
	UpgradeAwaitsVoters        = refusal("upgrade-awaits-voters", "the upgrade cannot be finished while a voter is down, because its version is not known: {voters}", "start its agent; if the host is permanently lost: `ftctl voters remove {voter}`{other_voters}")
	UpgradeAwaitsCompleteState = refusal("upgrade-awaits-complete-state", "{host} has a more complete cluster state than the leader, and is about to become the leader", "try again")
)

// The cluster cannot take another archive.
var (
	TooManyArchives = refusal("too-many-archives", "the cluster already has the maximum of {maximum} archives; remove one with `ftctl archive remove`")
)
