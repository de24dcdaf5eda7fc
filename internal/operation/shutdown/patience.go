package shutdown

import (
	"errors"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
	"ftagent/internal/operation/move"
)

// This file decides whether the shutdown of a host waits for a guest that cannot move yet. It waits for a state that will pass,
// such as a resync or a backup. That is the usual case when hosts reboot in turn.

const (
	// leaveReserve is the part of leaveTimeout that is reserved for the switchovers of the guests for which the shutdown has waited.
	leaveReserve = time.Minute
	// leavePatience is how long the shutdown waits for a guest that shows no sign of becoming ready in time. The leader needs a
	// few reports before it begins a resync, and the first estimates of a resync's duration are unreliable.
	leavePatience = 30 * time.Second
)

// patience is how long a shutdown has waited for one guest.
type patience struct {
	// lastSign is the time of the last sign that the guest will be able to move. It is zero before the first wait.
	lastSign time.Time
}

func (w *patience) hasWaited() bool { return !w.lastSign.IsZero() }

// shouldWait reports whether the shutdown waits for a guest whose switchover was not possible because of err. timeLeft is how long it
// is until the host stops its guests.
func (w *patience) shouldWait(s overview.Status, p overview.PairStatus, err error, timeLeft time.Duration) bool {
	timeLeft -= leaveReserve
	if timeLeft <= 0 || !mayPass(s, p, err) {
		return false
	}
	if !w.hasWaited() || isPassing(s, p, err, timeLeft) {
		w.lastSign = time.Now()
	}
	return time.Since(w.lastSign) < leavePatience
}

// mayPass reports whether the reason why a guest cannot move may pass without an operator, and without the return of a host.
func mayPass(s overview.Status, p overview.PairStatus, err error) bool {
	if _, hasSnapshots := errors.AsType[*move.SnapshotsError](err); hasSnapshots {
		return false
	}
	if operation.IsBusy(err) || !s.Settled {
		return true
	}
	guest := operation.GuestOf(s, p.Name)
	if guest.State != overview.ServiceRunning {
		return false
	}
	waitsForHost := guest.Cause != "" && guest.Sync == nil && operation.RunningPlan(s) == ""
	if waitsForHost {
		return false
	}
	switch ft.CauseOf(err) {
	case ft.CauseCatchingUp, ft.CauseInPlan, ft.CauseUnsettled:
		return true
	default:
		return p.Protection.State != ft.ProtectionProtected
	}
}

// isPassing reports whether work is in progress after which a guest can move, and whether that work may end in time.
func isPassing(s overview.Status, p overview.PairStatus, err error, timeLeft time.Duration) bool {
	guest := operation.GuestOf(s, p.Name)
	switch {
	case operation.IsBusy(err), p.Suspended(): // A backup may end at any moment.
		return true
	case guest.Sync != nil:
		return guest.Sync.LeftS < timeLeft.Seconds()
	case guest.Recovery == overview.RecoveryResync:
		return time.Until(guest.Until) < timeLeft
	}
	// The guest's resync may be queued behind others.
	return guest.Protection == overview.ProtectionLevelSyncing || operation.RunningPlan(s) != ""
}
