package ft

import "time"

// The defaults of failover.fence_after and failover.promote_after, for the configuration and the leader.
const (
	DefaultFenceAfter   = 10 * time.Second
	DefaultPromoteAfter = 20 * time.Second
)

// FenceMargin is how long the leader waits after the time at which a primary without a majority must have
// paused its guest. So failover.promote_after must exceed failover.fence_after by more than this.
const FenceMargin = 5 * time.Second
