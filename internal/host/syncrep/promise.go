package syncrep

import (
	"context"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
)

// A guest may run only while it has a lease, which its replica renews by answering heartbeats. The replica's host takes over
// only after that lease has ended. The "tolerance" (failover.tolerate_silence) lengthens both the lease and that wait.
//
// A longer lease is safe only if the replica's host waits at least as long, whatever the settings of the two hosts are or
// become. So the replica's host promises, for a limited time, which tolerance it will wait for. The type Promises is the side
// that gives promises, and the type promise is the side that relies on them. See "The tolerance" in DESIGN.md.

const (
	// promiseLifetime is how long a promise is valid after it was requested. No lease that is based on the promise lasts longer. It
	// exceeds the longest possible lease.
	promiseLifetime = 3 * time.Minute
	// inheritedPromiseLifetime is how long a new agent honours the promises of its predecessor. The extra minute allows for a watchdog, and for
	// clocks that run at different rates.
	inheritedPromiseLifetime = promiseLifetime + time.Minute
	// promiseRenewInterval is how often a promise is renewed.
	promiseRenewInterval = 5 * time.Second

	promiseFile = "tolerance.json"
)

// Promises tracks the tolerance that this host, as the host of replicas, has promised to the hosts of their guests.
type Promises struct {
	store          statefile.Store
	own            ft.Tolerance // what this agent promises
	agentStartedAt time.Time    // when this agent started

	mu      sync.Mutex
	longest ft.Tolerance // the longest promise that may still be valid, including the predecessor's
}

// OpenPromises returns the Promises of a starting agent whose configured tolerance is own. A higher value than the stored one
// is promised only once it is stored, because otherwise the next agent might take over too early.
func OpenPromises(now time.Time, own ft.Tolerance, s statefile.Store, log zerolog.Logger) *Promises {
	stored, err := statefile.Load[ft.Tolerance](s, promiseFile)
	if err != nil {
		log.Warn().Err(err).Msg("the previous agent's failover.tolerate_silence is not known: for a few minutes, failovers wait for the maximum value")
		stored = ft.MaxTolerance
	}
	p := &Promises{store: s, own: own, agentStartedAt: now, longest: max(own, stored)}
	if own.Extra() > stored.Extra() {
		if err := p.save(); err != nil {
			log.Error().Err(err).Msg("failover.tolerate_silence could not be stored: guests with a replica on this host keep the previous value")
			p.own, p.longest = stored, stored
		}
	}
	return p
}

// Current returns the tolerance that this host currently promises.
func (p *Promises) Current() ft.Tolerance { return p.own }

// Longest returns the tolerance for which a takeover on this host must wait. During the first inheritedPromiseLifetime, that includes the
// promises of the previous agent.
func (p *Promises) Longest(now time.Time) ft.Tolerance {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.longest != p.own && now.Sub(p.agentStartedAt) >= inheritedPromiseLifetime {
		p.longest = p.own
		_ = p.save() // if this fails, the next agent only waits longer than necessary
	}
	return p.longest
}

func (p *Promises) save() error { return statefile.Save(p.store, promiseFile, p.own) }

// promise is a tolerance that the host of a replica has promised, limited to this host's own. askedAt is when the request was
// sent, and receivedAt when the answer arrived. The zero value means that there is no promise.
type promise struct {
	tolerance           ft.Tolerance
	askedAt, receivedAt time.Time
}

// recordHeartbeat records that the replica or its agent has answered a heartbeat that was sent at the given time, and updates the
// tolerance.
//
// A promise counts only for heartbeats that were sent after it arrived. Before that, the replica's host may already have taken
// over after a shorter wait, and a longer lease would let the guest run on both hosts.
func (r *replica) recordHeartbeat(sentAt time.Time) {
	r.leaseRenewedAt = latest(r.leaseRenewedAt, sentAt)
	if !r.leaseRenewedAt.Before(r.newestPromise.receivedAt) {
		r.activePromise = r.newestPromise
	}
	r.tolerance = r.activePromise.tolerance
	if r.leaseRenewedAt.Add(r.tolerance.Lease()).Sub(r.activePromise.askedAt) > promiseLifetime {
		// the lease would outlast the promise, so use the default tolerance
		r.tolerance = 0
	}
}

// needsPromise reports whether the host of a replica should be asked for a new promise now.
func (m *Monitor) needsPromise(r *replica, now time.Time) bool {
	return m.o.Tolerance.Extra() > 0 && now.Sub(r.newestPromise.askedAt) >= promiseRenewInterval
}

// askPromise asks the host of a replica for a promise.
func (m *Monitor) askPromise(ctx context.Context, id Replica) {
	askedAt := clock.Now(ctx)
	quick, cancel := clock.WithTimeout(ctx, callTimeout)
	defer cancel()
	promised, err := m.o.Promise(quick, id.Host)
	if err != nil {
		_ = clock.Sleep(ctx, retryEvery) // the last promise is still valid
		return
	}
	p := promise{tolerance: min(promised, m.o.Tolerance), askedAt: askedAt, receivedAt: clock.Now(ctx)}
	m.withReplica(id, func(r *replica) { r.newestPromise = p })
}
