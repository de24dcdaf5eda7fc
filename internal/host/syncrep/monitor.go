// Package syncrep decides when a mirrored guest may write without one of its replicas.
//
// The relay acknowledges a write only when every required replica has it, so writes wait when such a replica is lost. The
// Monitor then has the replica outdated, by the ledger or by the replica's own host, and only afterwards tells the relay to
// drop it. That way no replica that can take over is ever missing an acknowledged write. See DESIGN.md.
package syncrep

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/copystate"
	"ftagent/internal/relay"
)

// Options configure a Monitor. All fields are required, except for Log.
type Options struct {
	Host  ft.HostID
	Relay relay.Control
	// Ask sends a request to the leader.
	Ask func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error)
	// Detour sends a request to the leader through other hosts. The direct path may have failed together with the path to the
	// replica.
	Detour func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error)
	// OutdateSelf asks the host of a replica to promise durably that it will never promote the replica.
	OutdateSelf func(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error
	// Heartbeat sends a heartbeat to the agent of a replica. A successful answer renews the guest's lease.
	Heartbeat func(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error
	// Tolerance is this host's failover.tolerate_silence: how long a replica may fail to answer before it counts as lost.
	Tolerance ft.Tolerance
	// Promise asks the host of a replica how long it will wait for an unreachable guest before it takes the guest over. It is
	// called only if Tolerance is above the default. See Promises.
	Promise func(ctx context.Context, at ft.HostID) (ft.Tolerance, error)
	// Reopen prepares a replica for a new connection. After a *ft.Refusal the replica is given up, unless its host was only
	// busy.
	Reopen func(ctx context.Context, uuid string, generation int) error
	// Term returns the newest leader term that this host knows.
	Term func() ft.Term
	// Store keeps the list of replicas that were dropped before the ledger could outdate them (see pending.go). It must survive
	// a boot.
	Store      statefile.Store
	CopyStates *copystate.Store
	// OnChange is called when a replica is lost, recovers or is dropped. It does not block.
	OnChange func()
	// OnBypass is called when the lease of a guest has ended early. It does not block.
	OnBypass func(uuid string)
	Log      zerolog.Logger
}

// Monitor watches the required replicas of this host's guests, and has lost ones outdated and dropped. It never calls libvirt
// or QEMU, because a write that waits for a replica can block both.
//
// It waits and reads the time only through package clock, and never waits while it holds mu, so the simulator can run it.
type Monitor struct {
	o         Options
	overrides atomic.Int32 // the number of calls of Override that are under way
	// storingProposed is held while proposedSole is changed and stored. It is taken before mu.
	storingProposed sync.Mutex

	mu              sync.Mutex
	guests          map[string]*guest // by UUID
	polledAt        time.Time         // when the relay was asked for its newest answer; zero if it has never answered
	relayDown       bool              // the last call to the relay has failed
	pendingOutdates pendingOutdates
	proposedSole    map[string]int // by UUID, the generation of the replica that the ledger may record as sole (see ProposeSole)
	running         map[taskKey]*task
	silences        silences
}

// guest is the Monitor's state for one guest process that the relay knows. A generation is the number that identifies one
// replica of a guest.
type guest struct {
	relay.Guest
	required    []*replica     // sorted by generation
	dropReasons map[int]string // why each replica was dropped, by generation
	lastRequest leaderResult
}

// New returns a Monitor that knows no guest yet. It loads the pending outdates of earlier agents.
func New(o Options) *Monitor {
	return &Monitor{
		o: o, guests: map[string]*guest{}, running: map[taskKey]*task{},
		pendingOutdates: readPending(o.Store, o.Log), proposedSole: readProposedSole(o.Store, o.Log),
	}
}

// Run polls the relay and sends the requests that are due, until ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		m.PollRelay(ctx)
		m.start(ctx, m.plan(clock.Now(ctx)))
		_ = clock.Sleep(ctx, pollEvery) // fails only when ctx ends
	}
	m.reapTasks(true) // also cancels the tasks that are still running
	return nil
}

// PollRelay polls the relay now. If the relay answers, the next call of Status returns a state that is newer than the start of this
// call.
func (m *Monitor) PollRelay(ctx context.Context) {
	askedAt := clock.Now(ctx)
	quick, cancel := clock.WithTimeout(ctx, relayTimeout)
	all, err := m.o.Relay.Guests(quick)
	cancel()
	m.mu.Lock()
	defer m.mu.Unlock()
	if askedAt.Before(m.polledAt) { // a concurrent call has already stored a newer answer
		return
	}
	m.relayDown = err != nil
	if m.relayDown {
		return
	}
	relayStalled := !m.polledAt.IsZero() && askedAt.Sub(m.polledAt) > relayTimeout
	previous := m.guests
	m.guests = make(map[string]*guest, len(all))
	m.polledAt = askedAt
	for _, current := range all {
		g := previous[current.UUID]
		if g == nil || g.Process != current.Process {
			g = &guest{dropReasons: map[int]string{}}
		}
		g.update(current, askedAt, relayStalled)
		for _, r := range g.required {
			m.silences.follow(r, askedAt)
		}
		m.guests[current.UUID] = g
	}
}

// update applies what the relay has said about a guest. polledAt is when the relay was asked, and relayStalled is true if it
// had not answered for a while before.
func (g *guest) update(current relay.Guest, polledAt time.Time, relayStalled bool) {
	var required []*replica
	for _, report := range current.Replicas {
		if !report.Required {
			continue
		}
		r := g.replica(report.Generation)
		if r == nil {
			r = &replica{}
		}
		r.update(report, polledAt, relayStalled)
		required = append(required, r)
	}
	g.Guest, g.required = current, required
}

// replica returns the required replica of a generation, or nil if there is none. g may be nil.
func (g *guest) replica(generation int) *replica {
	if g == nil {
		return nil
	}
	if i := slices.IndexFunc(g.required, func(r *replica) bool { return r.Generation == generation }); i >= 0 {
		return g.required[i]
	}
	return nil
}

// with calls f while it holds m.mu. It does nothing if the relay does not know the guest.
func (m *Monitor) with(uuid string, f func(*guest)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if g := m.guests[uuid]; g != nil {
		f(g)
	}
}

// withReplica calls f while it holds m.mu. It does nothing unless the replica is required.
func (m *Monitor) withReplica(id Replica, f func(*replica)) {
	m.with(id.UUID, func(g *guest) {
		if r := g.replica(id.Generation); r != nil {
			f(r)
		}
	})
}

// Ended tells the Monitor that a guest's process has ended, which the relay cannot report while it is down. The relay's last
// answer then gives the next process no lease, and this agent stops sending heartbeats. It does not block.
func (m *Monitor) Ended(uuid string) {
	m.with(uuid, func(g *guest) { g.Ended = true })
}

// DropReason returns why this agent has dropped a replica, or an empty string if it has not.
func (m *Monitor) DropReason(uuid string, generation int) (why string) {
	m.with(uuid, func(g *guest) { why = g.dropReasons[generation] })
	return why
}

// MarkLost marks the guest's required replicas of the given generations as lost, even if they are healthy. Run then has them
// outdated and drops them. It does not block.
func (m *Monitor) MarkLost(uuid string, generations ft.OutdatedSet, why string) {
	m.with(uuid, func(g *guest) { g.markLost(generations, why) })
}

// Bypassed tells the Monitor that a guest writes without its required replicas, as after a failed mirror job. They then count
// as lost and stop granting a lease, so the guest is paused until they are outdated. The exception is a sole replica, which has
// the only current data (see sole.go). It does not block.
func (m *Monitor) Bypassed(ctx context.Context, uuid, why string) {
	now := clock.Now(ctx)
	m.with(uuid, func(g *guest) {
		for _, r := range g.required {
			if !r.Sole && r.bypassedAt.IsZero() {
				r.unwantedReason = why
				r.bypassedAt = slices.MinFunc([]time.Time{now, r.leaseEnd()}, time.Time.Compare)
			}
		}
	})
	m.o.OnBypass(uuid)
}

func (g *guest) markLost(generations ft.OutdatedSet, why string) {
	for _, r := range g.required {
		if generations.Has(r.Generation) && r.unwantedReason == "" {
			r.unwantedReason = why
		}
	}
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
