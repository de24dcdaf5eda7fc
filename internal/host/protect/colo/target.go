package colo

import (
	"context"
	"sync/atomic"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
)

// targetEvery is how often we check the new secondary's host, from the resync of its disks until the secondary protects.
const targetEvery = 500 * time.Millisecond

// watchTarget watches the new secondary's host while the disks are being copied to it. If that host falls silent, the next
// checkpoint would block the guest and QEMU's monitor until TCP gives up, because QEMU waits for the writes in flight.
// So this kills the connections at once. silent reports whether that happened.
func (t *job) watchTarget(ctx context.Context, next protect.Target) (silent func() bool, stop func()) {
	var is atomic.Bool
	stop = clock.Go(ctx, func(ctx context.Context) {
		for clock.Sleep(ctx, targetEvery) == nil {
			if t.Peers.Silent(ctx, next.Host) {
				t.Log.Warn().Str("host", string(next.Host)).Msg("the new secondary's host is silent: its connections are killed")
				is.Store(true)
				t.KillConnections(t.Order.Move.Domain, next.Host, next.Link)
				return
			}
		}
	})
	return is.Load, stop
}

// checkTarget refuses if the new secondary's host is silent. It also kills the connections, because the guest's writes
// wait for them.
func (t *job) checkTarget(ctx context.Context, next protect.Target) error {
	if !t.Peers.Silent(ctx, next.Host) {
		return nil
	}
	t.KillConnections(t.Order.Move.Domain, next.Host, next.Link)
	return protect.Refuse(ft.RefusedUnreachable, "%s has fallen silent while memory was copied to it", next.Host)
}
