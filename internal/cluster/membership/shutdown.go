package membership

import (
	"context"
	"time"
)

// Shutdown is a shutdown of this host that is in progress.
type Shutdown struct {
	// BeganAt is when the shutdown was first announced, and AnnouncedAt is when it was last announced.
	BeganAt, AnnouncedAt time.Time
}

// BeginShutdown records that this host is shutting down. That state lasts until CancelShutdown ends it.
func (c *Cluster) BeginShutdown() {
	next := Shutdown{BeganAt: time.Now(), AnnouncedAt: time.Now()}
	if current := c.shutdown.Load(); current != nil {
		next.BeganAt = current.BeganAt
	}
	c.shutdown.Store(&next)
	c.shutdownBegan.Raise()
}

// IsShuttingDown reports whether this host is shutting down.
func (c *Cluster) IsShuttingDown() bool { return c.shutdown.Load() != nil }

// AwaitShutdown waits until this host is shutting down. It returns nil if ctx ends first. Only one goroutine may call it.
func (c *Cluster) AwaitShutdown(ctx context.Context) *Shutdown {
	for ctx.Err() == nil {
		if current := c.shutdown.Load(); current != nil {
			return current
		}
		c.shutdownBegan.Wait(ctx, time.Hour)
	}
	return nil
}

// CancelShutdown ends a shutdown that AwaitShutdown has returned. It returns false if the shutdown continues, because it has
// been announced again in the meantime.
func (c *Cluster) CancelShutdown(s *Shutdown) bool { return c.shutdown.CompareAndSwap(s, nil) }
