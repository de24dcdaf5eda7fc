package loop

import "ftagent/internal/leader/failover"

// RetryPromotion makes the leader retry the promotion of a pair's open failover, if no host has been able to start the guest so
// far.
func (c *Core) RetryPromotion(pair string) {
	record := c.FailoverRecord(pair)
	if !record.FailoverInProgress() || !failover.HasWithdrawn(new(c.View()), record.Failover.From, record.UUID) {
		return
	}
	defer c.o.Wake()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.replies = c.replies.Retried(pair)
}
