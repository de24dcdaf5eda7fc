package assess

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

// checkWaitedLongEnough checks how long the lost host has been unreachable. Before PausedAfter, the failover is unsafe because
// the guest may still run. Between PausedAfter and LostAfter it needs --force: forceReason says why, and wait is the remaining
// time.
func (a *Assessment) checkWaitedLongEnough() (safety Safety, forceReason ft.Reason, wait time.Duration) {
	silence := a.hostSilence()
	pausedAfter := a.state.PausedAfter(a.view, a.primaryHost)
	lostAfter := a.state.LostAfter(a.view, a.primaryHost)
	lastContact := reasons.LastResponded.With(a.primaryHost, silence.Round(time.Second))
	switch {
	case silence < pausedAfter:
		remaining := (pausedAfter - silence + time.Second - 1).Truncate(time.Second)
		return SafetyBy(reasons.MayStillRun.With(lastContact, remaining)), ft.Reason{}, 0
	case silence < lostAfter:
		// Without arguments, SafetyBy returns a safe result.
		return SafetyBy(), reasons.SilenceTooShort.With(lastContact, lostAfter), lostAfter - silence
	}
	return SafetyBy(), ft.Reason{}, 0
}
