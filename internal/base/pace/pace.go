// Package pace limits the combined throughput of several goroutines.
package pace

import (
	"context"
	"sync"
	"time"

	"ftagent/internal/base/clock"
)

// burst is how much idle time callers may catch up on, so that timers that fire late do not reduce the throughput.
const burst = 100 * time.Millisecond

// Limit is a rate limiter in bytes per second. The zero value is unlimited.
type Limit struct {
	BytesPerS int64 // Once the Limit is in use, only Set may change BytesPerS.

	mu        sync.Mutex
	busyUntil time.Time // busyUntil is the time at which all bytes counted so far would have been transferred at the allowed rate.
}

// Set changes the rate, also for goroutines that are already using the Limit.
func (l *Limit) Set(bytesPerS int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.BytesPerS = bytesPerS
}

// Wait counts bytes against the limit, and sleeps until transferring them no longer exceeds the rate. It fails only if ctx
// ends.
func (l *Limit) Wait(ctx context.Context, bytes int) error {
	now := clock.Now(ctx)
	l.mu.Lock()
	if l.BytesPerS == 0 {
		l.mu.Unlock()
		return nil
	}
	if earliest := now.Add(-burst); l.busyUntil.Before(earliest) {
		l.busyUntil = earliest
	}
	l.busyUntil = l.busyUntil.Add(time.Duration(bytes) * time.Second / time.Duration(l.BytesPerS))
	wait := l.busyUntil.Sub(now)
	l.mu.Unlock()
	if wait <= 0 {
		return nil
	}
	return clock.Sleep(ctx, wait)
}
