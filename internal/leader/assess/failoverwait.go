package assess

import (
	"fmt"
	"time"
)

// checkWaitedLongEnough checks how long the lost host has been unreachable. Before PausedAfter, the failover is unsafe because
// the guest may still run. Between PausedAfter and LostAfter it needs --force: forceReason says why, and wait is the remaining
// time.
func (a *Assessment) checkWaitedLongEnough() (safety Safety, forceReason string, wait time.Duration) {
	silence := a.hostSilence()
	pausedAfter := a.state.PausedAfter(a.view, a.primaryHost)
	lostAfter := a.state.LostAfter(a.view, a.primaryHost)
	lastContactText := fmt.Sprintf("%s last responded %v ago", a.primaryHost, silence.Round(time.Second))
	switch {
	case silence < pausedAfter:
		remaining := (pausedAfter - silence + time.Second - 1).Truncate(time.Second)
		return SafetyBy(fmt.Errorf("%s, and the guest may still be running there; try again in %v", lastContactText, remaining)), "", 0
	case silence < lostAfter:
		// Without arguments, SafetyBy returns a safe result.
		return SafetyBy(), fmt.Sprintf("%s, less than failover.promote_after (%v)", lastContactText, lostAfter), lostAfter - silence
	}
	return SafetyBy(), "", 0
}
