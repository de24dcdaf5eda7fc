package lease

import (
	"context"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/gate"
)

// The keeper starts a mirrored guest paused, with an expired lease. It is then a restarted guest like any other: its replicas are outdated,
// the leader grants the lease, and the guest is resumed. So a start that fails leaves the replicas current, and an agent that ends
// half-way is continued by the next one.

// cause is why the keeper starts a guest, as the log says it.
type cause string

const (
	afterBoot  cause = "this host has booted"
	afterCrash cause = "the guest has crashed"
)

// startPaused begins such a start, on the leader's last answer about the guest.
func (k *Keeper) startPaused(ctx context.Context, g ft.Guest, why cause) *task {
	var permit gate.Permit
	k.with(g.UUID, func(p *primary) {
		permit, p.own, p.stands = gate.AtHome(p.told), true, true
		p.Expire()
	})
	t := k.startTask(ctx, g.UUID, func(ctx context.Context) outcome {
		log := k.o.Log.With().Str("guest", g.Name).Str("why", string(why)).Logger()
		if err := k.o.Gate.StartPaused(ctx, k.o.Host, g, permit); err != nil {
			log.Error().Err(err).Msg("the guest could not be started")
			return kept
		}
		log.Warn().Msg("the guest is started, and runs when its replicas are outdated")
		k.due.Raise()
		return startedPaused
	})
	t.cause = why
	return t
}

// starts reports whether the process of any guest is being started for a cause.
func (k *Keeper) starts(why cause) bool {
	for _, t := range k.tasks {
		if t.cause == why {
			return true
		}
	}
	return false
}

// pace returns the time between two checks. A guest that was started paused needs several before it runs.
func (k *Keeper) pace(now time.Time) time.Duration {
	if k.starts(afterCrash) || now.Before(k.eagerUntil) {
		return eagerEvery
	}
	return CheckEvery
}
