package lease

import (
	"context"
	"maps"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// A guest that has crashed is restarted when the leader's note says so. Its new process is started paused, with an expired lease, and
// is then a restarted guest like any other: its replica is outdated, the leader grants the lease, and the guest is resumed. So a
// start that fails leaves the replica current, and an agent that ends half-way is continued by the next one.

// restarts reports whether the process of a crashed guest is being started.
func (k *Keeper) restarts() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(k.tasks)), func(t *task) bool { return t.restart })
}

// beginRestart starts the guest with the highest priority of those that the leader has just asked for, unless one is being started.
func (k *Keeper) beginRestart(ctx context.Context, guests []ft.Guest, startable map[string]bool) {
	if k.restarts() || k.shutsDown() {
		return
	}
	var wanted []ft.Guest
	orders := ft.StartOrders{}
	for _, g := range guests {
		if !startable[g.UUID] || !restartable(g) {
			continue
		}
		k.with(g.UUID, func(p *primary) {
			if p.told.Record.Failing() { // only its promotion starts the target's half, and records that
				return
			}
			if c := p.told.Record.Guest.Crashes; c.Remedy == ft.RemedyRestart && !c.At.Equal(p.restartedFor) && !k.busy(g.UUID) {
				wanted, orders[g.UUID] = append(wanted, g), p.told.Record.Start
			}
		})
	}
	if len(wanted) == 0 {
		return
	}
	g := slices.MinFunc(wanted, func(a, b ft.Guest) int { return orders.Compare(a.UUID, b.UUID) })
	k.with(g.UUID, func(p *primary) {
		p.restartedFor, p.own, p.stands = p.told.Record.Guest.Crashes.At, true, true
		p.Expire()
	})
	k.startTask(ctx, g.UUID, func(ctx context.Context) outcome {
		if err := k.o.Host.StartPaused(ctx, g.UUID); err != nil {
			k.o.Log.Error().Err(err).Str("guest", g.Name).Msg("the guest has crashed, and could not be restarted")
			return kept
		}
		k.o.Log.Warn().Str("guest", g.Name).Msg("the guest has crashed, and is restarted")
		return kept
	}).restart = true
}

// restartable reports whether this host knows nothing against the leader's note, which may be older: that the guest's owner has
// stopped it since, or that its own images are stale.
func restartable(g ft.Guest) bool {
	return Needed(g) && (g.Stopped == ft.StopCrashed || g.StopUnknown) && g.Pair.State() != ft.Diskless
}

// pace returns the time between two checks. A restarted guest needs several before it runs.
func (k *Keeper) pace(now time.Time) time.Duration {
	if k.restarts() || now.Before(k.eagerUntil) {
		return eagerEvery
	}
	return CheckEvery
}
