package leader

import (
	"time"

	"ftagent/internal/ft"
)

// switchOffTimeout is how long a failover waits for the first attempt to fence the primary's host, in addition to the usual
// wait. The failover then proceeds as if there were no fence device, and relies on a live agent having paused its guests.
const switchOffTimeout = 40 * time.Second

// FenceAttempt is an attempt to fence a host, with the time at which this leader learned that the attempt had started or failed.
type FenceAttempt struct {
	Attempt int
	Since   time.Time
}

// OrNew returns a if it describes the given attempt. Otherwise it returns a new record that starts now.
func (a FenceAttempt) OrNew(attempt int, now time.Time) FenceAttempt {
	if a.Attempt == attempt {
		return a
	}
	return FenceAttempt{attempt, now}
}

// FencingWait returns how much longer a failover should wait for the primary's host to be fenced. It waits only for the first
// attempt, and at most switchOffTimeout. The wait is worthwhile because fencing proves that the guest has stopped, while a
// timeout only makes it likely.
func (s State) FencingWait(now time.Time, h ft.HostID) (wait time.Duration) {
	if current := s.SwitchingOff[h]; current.Attempt == 1 {
		return max(0, switchOffTimeout-now.Sub(current.Since))
	}
	return 0
}
