package leader

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
)

// State is the input and output of Step, apart from the view. Ledger is the replicated cluster state, and Settings is the
// configuration. All other fields are this leader's own memory. They may be lost at any time, and a leader without them at
// worst waits longer.
type State struct {
	Ledger   ledger.Ledger
	Settings Settings
	// AwaitsArchives is true if the cluster may have been down, and has not learned yet which of its guests were started on an
	// archive (a backup server) in the meantime. No guest is restarted or failed over automatically until it knows.
	AwaitsArchives bool

	// Term is the Raft term to which the leader's memory belongs. The memory is discarded in any other term, because other
	// hosts may have led in between.
	Term ft.Term

	// RunName is the name of the run to which SentAt, Aborted, Blocked, DoubtSince and RetryAt belong.
	RunName string
	// SentAt is when this leader last sent each order, by order ID. It must be kept for the whole term, because an order that was
	// sent may still arrive.
	SentAt map[string]time.Time
	// Aborted is when this leader last asked for an order to be aborted, by order ID.
	Aborted map[string]time.Time
	// Blocked is since when each move has been waiting for capacity that no other move will free up, by move ID.
	Blocked map[int]time.Time
	// DoubtSince is since when the reports have contradicted each open move, by move ID. For example, a migrating guest is on neither
	// host, or the executing host is unreachable.
	DoubtSince map[int]time.Time
	// RetryAt is when a failed move may start again, by move ID.
	RetryAt map[int]time.Time

	// LastDone has, by pair, the move that has succeeded last, for as long as reports may predate it. The next plan may begin sooner.
	LastDone map[string]DoneMove

	// Observed is when the pairs' compliance was last compared with the ledger's history.
	Observed time.Time
	// FollowNext is when another plan may be made for the last run's unfinished moves.
	FollowNext time.Time
	// EmptyNext is when another plan may be made for hosts that are being drained.
	EmptyNext time.Time
	// LostSince is since when each host has been unreachable. A zero time means that an operator has confirmed the loss, or that an
	// earlier leader fenced the host. The map is nil before this leader's first Step.
	LostSince map[ft.HostID]time.Time
	// Brake is the state of the mass-failure brake. It is nil unless too many hosts were lost at once.
	Brake *Braked
	// AutoNext is when the automatic mode may plan again. AutoNote is the reason why its last attempt started no plan.
	AutoNext time.Time
	AutoNote ft.Reason
	// CrowdedSince is since when this leader has seen that the replicas of a guest could be farther apart, by pair.
	CrowdedSince map[string]time.Time
	// UnevenSince is since when the hosts' memory use has differed by more than Auto.Even. EvenNext is when it will be checked
	// again.
	UnevenSince, EvenNext time.Time

	// Failbacks has the guests whose failback is open or may begin automatically, by pair.
	Failbacks map[string]FailbackProgress
	// ReserveRepair says whether the reserve may still need a repair after automatic failbacks.
	ReserveRepair ReserveRepair
	// Healthy says since when each healthy host has been healthy.
	Healthy map[ft.HostID]HostHealth
	// Links says since when the network links of each protected guest and each replica have been up or down.
	Links map[LinkPlace]LinkPeriod

	// MajoritySince is since when this leader has had a majority without interruption.
	MajoritySince time.Time
	// PausedAt is when this leader last found the cluster paused, or the zero time if it never has.
	PausedAt time.Time
	// GoneSince is since when each primary's host has reported that the primary is not running, by pair.
	GoneSince map[string]time.Time
	// LastHeartbeats is when a replica last received a heartbeat from each host that has not reported since. Only the status
	// uses it.
	LastHeartbeats map[ft.HostID]time.Time
	// Attempts has the open failovers, by pair.
	Attempts map[string]Attempt
	// StartSlots has the guests that are waiting to start or are being started, by pair. Ordered is true if any guest has
	// start-order settings.
	StartSlots map[string]StartSlot
	Ordered    bool
	// Replies are the hosts' refusals and errors. The agent fills them in.
	Replies Replies
	// Probes says which hosts' kernels answer, and is filled in by the agent. Probing is when this leader last requested a
	// probe of each host that it is watching.
	Probes  Probes
	Probing map[ft.HostID]time.Time
	// Offers has the pairs that can be failed over now.
	Offers []Offer
	// SwitchingOff has the running attempts to fence hosts, and TriedOff has the failed attempts.
	SwitchingOff, TriedOff map[ft.HostID]FenceAttempt
	// Waiting says, for each lost host with guests that could continue elsewhere, what the leader is
	// waiting for.
	Waiting []Waiting
	// Repairs has the state of the guests that need a secondary or have just got one, by pair.
	Repairs map[string]RepairState
	// Restoring is when this leader last asked for a guest's metadata to be written again, by pair. The key for a retired
	// copy is its UUID.
	Restoring map[string]time.Time
	// Unsetting is when each unprotected guest was first seen to still have its metadata, or when its host was last asked to
	// remove them, by UUID.
	Unsetting map[string]time.Time
	// Dropping is when this leader last asked for a copy to be removed, by its host, UUID and generation.
	Dropping map[string]time.Time
	// Verifying is when this leader last requested a scheduled verification, by pair.
	Verifying map[string]time.Time
	// Ungrouping is since when each guest has been reported with the metadata of a group that has been removed.
	Ungrouping map[ft.Instance]time.Time
	// SplitBrain is since when each guest has been reported as running on several hosts, by UUID. Alarms has the resulting
	// alarms.
	SplitBrain map[string]time.Time
	Alarms     []ft.Alarm

	// Auto is the status of the automatic mode.
	Auto overview.AutoStatus
	// HoldReason is the reason why no further move may start now. It is zero if nothing prevents moves.
	HoldReason ft.Reason
}

// Interrupted returns the state to continue with after a batch of actions was interrupted. next is the state that Step returned
// with that batch. The result keeps the record of all requests that may have been sent, and everything else is decided again.
// It has the batch's term, because the next Step would otherwise discard that record as the memory of an earlier term.
func (s State) Interrupted(next State) State {
	s = s.ForTerm(next.Term)
	s.RunName = next.RunName
	s.SentAt = next.SentAt
	s.Aborted = next.Aborted
	s.Attempts = next.Attempts
	return s
}

// ForTerm returns the state for the given term. The first Step of a term starts without memory. Another host may have led briefly
// without the agent noticing, and old timers would then be wrong. For example, a host's silence would include time in which it
// was reporting to the other leader.
func (s State) ForTerm(term ft.Term) State {
	if s.Term == term {
		return s
	}
	return State{Term: term, Ledger: s.Ledger, Settings: s.Settings, Replies: s.Replies, Probes: s.Probes}
}

// Automatic reports whether the leader may start or reset guests without an operator.
func (s State) Automatic(now time.Time) bool {
	pause := s.Ledger.Controls.Pause
	return s.Settings.Failover.Mode == FailoverAuto && (pause == nil || pause.Over(now))
}
