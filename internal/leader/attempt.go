package leader

import (
	"time"

	"ftagent/internal/ft"
)

// Attempt is what this leader remembers of an open failover, mainly which requests it has sent and when. The failover itself is
// in the ledger (the replicated cluster state), but an Attempt exists only in memory and is lost when the leader changes. The
// target is the host of the secondary that should take over. A target that "withdraws" promises never to start the guest for
// this failover.
type Attempt struct {
	FailoverID string // the ID of the failover to which this attempt belongs
	// MaybeAsked is true if this leader or an earlier one may have asked the secondary to serve.
	MaybeAsked bool
	// FirstAsked and LastAsked are the times of this leader's first and last promotion request. They are zero if it has sent
	// none.
	FirstAsked, LastAsked time.Time
	// PauseAsked is when this leader last asked the primary's host to pause the guest or to switch it over.
	PauseAsked time.Time
	// TargetLost is true if the secondary's host was lost after it may have been asked to serve.
	TargetLost bool
	// WaitReason tells operators why the failover stays open: its target is lost, it is being given up, or it waits for another guest.
	WaitReason ft.Reason
	// Queued is true if the guest is only waiting for its turn to start, so that no operator has to act.
	Queued bool
	// GivingUpSince is the time since which the leader has had a reason to abandon the failover, and Why is that reason. GivingUpSince is
	// zero if there is no such reason.
	GivingUpSince time.Time
	Why           ft.Reason
	// WithdrawAsked is when this leader last asked the secondary's host to withdraw.
	WithdrawAsked time.Time
}

// Attempt returns what this leader remembers of a pair's open failover, or the zero value if none is open.
func (s State) Attempt(record ft.FailoverRecord) Attempt {
	if attempt := s.Attempts[record.Pair]; record.FailoverInProgress() && attempt.FailoverID == record.Failover.ID() {
		return attempt
	}
	return Attempt{}
}

// Offer is a failover that may begin now. Its reasons are those of the verdict that allows it.
type Offer struct {
	Failover       ft.Failover
	ForceReason    ft.Reason // why the failover needs --force
	CheckAdvice    ft.Reason // what an operator should check before confirming it
	LosslessAdvice ft.Reason // how to recover the guest with all of its data instead
	// Ended is true if the primary's process has exited on a live host.
	Ended bool
	// StartFailure is the reason why the guest's own host could not start it. It is nil if no start was withdrawn.
	StartFailure *ft.StartFailure
}

// Waiting explains to operators why the guests of a lost host have not been failed over yet: how the leader is making certain
// that they have stopped, and how long that takes.
type Waiting struct {
	Host ft.HostID
	Text ft.Reason
}

// Trouble returns why the guest of an open failover is not running yet. It returns no reason if nothing has gone wrong.
func (s State) Trouble(record ft.FailoverRecord) ft.Reason {
	if attempt := s.Attempt(record); !attempt.WaitReason.IsZero() && !attempt.Queued {
		return attempt.WaitReason
	}
	return ft.Verbatim(s.Replies.LastError(record))
}
