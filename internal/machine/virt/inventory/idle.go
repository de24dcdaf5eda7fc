package inventory

import "time"

// RecordMonitorIdle records that a guest's QEMU has just been seen idle.
func (c *Cache) RecordMonitorIdle(uuid string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.monitorIdleAt[uuid] = time.Now()
}

// SinceIdle returns the time since a guest's QEMU was last seen idle. If it never was, the time counts from the first call.
func (c *Cache) SinceIdle(uuid string) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.monitorIdleAt[uuid].IsZero() {
		c.monitorIdleAt[uuid] = now
	}
	return now.Sub(c.monitorIdleAt[uuid])
}
