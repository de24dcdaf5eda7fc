package lease

import "time"

// haltWithin is how much longer than failover.fence_after the writes of a mirrored guest wait for its copy. By then the guest
// either continues alone, confirmed by the leader, or is paused.
const haltWithin = 10 * time.Second

// WritesWait returns Settings.HoldWrites. If the host has a watchdog, nobody may have paused the guest until that resets the
// host. The leader then starts the guest from its copy, if they were disconnected at most failover.fence_after before the
// host was last heard. So no write may have failed by then.
func WritesWait(fenceAfter time.Duration, watchdog bool) time.Duration {
	if watchdog {
		return fenceAfter + ResetsAfter(fenceAfter, WatchdogTimeout)
	}
	return fenceAfter + haltWithin
}
