package lease

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/gate"
)

// A new process of a guest does not write to the guest's old replicas, so they must be attached to it, or marked as
// outdated, before it runs. The Enforcer therefore starts a guest paused, with an expired lease. Its regular checks then treat
// it like any restarted guest: the replicas are attached or outdated, the leader grants the lease, and the guest is resumed. So a
// start that fails leaves the replicas current for a failover. If the agent exits halfway, the next agent continues the start.

// startCause is the reason why the Enforcer starts a guest, in the wording of the log.
type startCause string

const (
	noStart            startCause = ""
	afterBoot          startCause = "this host booted"
	afterCrash         startCause = "the guest crashed"
	byOperator         startCause = "an operator requested it"
	forStalledFailover startCause = "the target of its failover cannot start it"
)

// startPaused expires the lease of a guest, and begins the task that starts its paused process. The function start must do that
// through the gate.
func (e *Enforcer) startPaused(ctx context.Context, g ft.Guest, why startCause, start func(context.Context) error) *task {
	e.with(g.UUID, func(p *primary) {
		p.agentPaused = true
		p.pauseInEffect = true
		p.neverRan = true
		p.Expire()
	})
	t := e.startTask(ctx, g.UUID, func(ctx context.Context) outcome {
		log := e.o.Log.With().Str("guest", g.Name).Str("why", string(why)).Logger()
		if err := e.attemptStart(ctx, g, start); err != nil {
			e.with(g.UUID, func(p *primary) {
				if gate.Unanswered(err) {
					p.latePauseUntil = clock.Now(ctx).Add(lateCallWindow)
					p.startPending = true
				} else { // no process exists, and orders would wait for as long as the lease is expired
					p.apply(eventStopped)
				}
			})
			log.Warn().Err(err).Msg("the guest could not be started")
			return nothingToStart
		}
		log.Warn().Msg("the guest was started paused, and will run once its replicas are attached or outdated")
		e.checkNow.Raise()
		return startedPaused
	})
	t.cause = why
	return t
}

// isStarting reports whether any guest is being started for one of the given causes.
func (e *Enforcer) isStarting(causes ...startCause) bool {
	for _, t := range e.tasks {
		if slices.Contains(causes, t.cause) {
			return true
		}
	}
	return false
}

// checkInterval returns the time between two checks. It is shorter around a start, because a guest that was started paused
// needs several checks before it runs.
func (e *Enforcer) checkInterval(now time.Time) time.Duration {
	if e.isStarting(afterCrash, byOperator) || now.Before(e.fastChecksUntil) {
		return fastCheckEvery
	}
	return CheckEvery
}
