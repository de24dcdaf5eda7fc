package leader

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

// FailbackProgress is the leader's memory of a guest whose failback is open, or that is waiting for an automatic failback.
type FailbackProgress struct {
	Requested time.Time // the time of the open request; zero if there is none
	// Detail says what is being done, or what the guest is waiting for. It is zero while the guest only waits for its turn.
	Detail            ft.Reason
	StuckSince        time.Time // since when the guest has been unable to move; zero if it is able
	NextPlan          time.Time // when an automatic failback may be planned again, after a plan in which the guest could not return
	IsDue             bool      // an operation may begin the automatic failback now
	Switchovers       int       // the number of switchovers that this leader has begun for the request
	AskedForSecondary uint64    // the revision of the switchover after which this leader has requested a COLO secondary
}

// HasPendingFailbacks reports whether any open failback may take its next step, or end, at any moment.
func (s State) HasPendingFailbacks() bool {
	for _, progress := range s.Failbacks {
		if !progress.Requested.IsZero() && progress.Detail.IsZero() {
			return true
		}
	}
	return false
}

// ReserveRepair is the leader's memory of the repair that follows automatic failbacks.
type ReserveRepair struct {
	DoneFor  time.Time // the end of the latest automatic failback after which no move was left that would help
	NextPlan time.Time // when the next plan may be made
}

// LinkPlace identifies a guest or one of its replicas.
type LinkPlace struct {
	Host ft.HostID
	Uuid string
}

// LinkPeriod is a period in which all reports of a host have said the same about the links of an instance.
type LinkPeriod struct {
	IsUp  bool
	Since time.Time // when the first of these reports arrived
}

// DoneMove is a move that has succeeded.
type DoneMove struct {
	ft.Move
	Ended time.Time
}

// StartSlot is the queue entry of a guest that is waiting to start.
type StartSlot struct {
	Since     time.Time // when this leader first saw the guest waiting
	GrantedAt time.Time // when the guest was allowed to start; zero if it is still waiting
	NotYet    ft.Reason // why the guest must still wait
}

// NotYet returns why a guest must not start now, or no reason if it may. If any guest has start-order settings, a guest
// must also wait until a Step has put it in the queue.
func (s State) NotYet(pair string) ft.Reason {
	if slot, seen := s.StartSlots[pair]; seen || !s.Ordered && s.Term != 0 { // Term is zero before the first Step
		return slot.NotYet
	}
	return reasons.NotInStartOrderYet.With()
}
