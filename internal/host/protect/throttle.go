package protect

import (
	"context"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/budget"
)

// Throttle keeps a copy, comparison or verification within the budgets of both its hosts.
type Throttle struct {
	Short bool // see budget.Work

	e    *Engine
	uuid string
	peer ft.HostID
	most int64

	asked        time.Time
	bytes        uint64 // the count at that time
	limit, there int64
}

// Throttle returns one for work on the replica of a guest. most is that work's own limit; 0: none.
func (e *Engine) Throttle(uuid string, replica ft.HostID, most int64) *Throttle {
	return &Throttle{e: e, uuid: uuid, peer: replica, most: most}
}

// Limit takes a count of the bytes that the work has read or sent, and returns its limit in bytes per second; 0: none. If the other host
// does not answer, its last answer holds.
func (t *Throttle) Limit(ctx context.Context, bytes uint64) int64 {
	now, rate := clock.Now(ctx), int64(0)
	if !t.asked.IsZero() {
		if now.Sub(t.asked) < budget.Every {
			return t.limit
		}
		rate = int64(float64(bytes-min(t.bytes, bytes)) / now.Sub(t.asked).Seconds())
	}
	t.asked, t.bytes = now, bytes
	soon, cancel := clock.WithTimeout(ctx, budget.Every)
	defer cancel()
	if share, err := t.e.Peers.BudgetShare(soon, t.peer, wire.ShareRequest{By: t.e.Host, UUID: t.uuid, Rate: rate, Short: t.Short}); err == nil {
		t.there = share.Limit
	}
	t.limit = 0
	for _, limit := range []int64{t.most, t.there, t.e.Budget.Share(ctx, t.uuid, budget.Work{Rate: rate, Short: t.Short})} {
		if limit > 0 && (t.limit == 0 || limit < t.limit) {
			t.limit = limit
		}
	}
	return t.limit
}

// Wait is Limit for work that the agent does itself. It returns when the limit has allowed all bytes so far.
func (t *Throttle) Wait(ctx context.Context, bytes uint64) error {
	for t.limit > 0 && bytes > t.bytes {
		step := min(bytes-t.bytes, uint64(float64(t.limit)*budget.Every.Seconds()))
		due := t.asked.Add(time.Duration(float64(step) / float64(t.limit) * float64(time.Second)))
		if err := clock.Sleep(ctx, max(due.Sub(clock.Now(ctx)), 0)); err != nil {
			return err
		}
		if t.bytes+step == bytes {
			break
		}
		t.Limit(ctx, t.bytes+step) // the budgets forget work that does not ask
	}
	t.Limit(ctx, bytes)
	return nil
}
