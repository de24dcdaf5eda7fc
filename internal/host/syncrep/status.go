package syncrep

import (
	"cmp"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/relay"
)

// Status is what the relay has last said about the current process of a guest. The lease enforcer uses it to decide whether the
// guest may run: each heartbeat that its replicas answer extends the guest's lease.
type Status struct {
	// PolledAt is when the relay was asked for its last answer. It is zero if the relay has never answered this agent.
	PolledAt time.Time
	// Fresh is true if the relay has answered, and no later call has failed.
	Fresh bool
	// Attached is true if the relay knows the process.
	Attached bool
	// Required are the replicas without which no write is acknowledged, sorted by generation.
	Required []Replica
	// Joining has the generations of the replicas that have joined the relay, but are not required.
	Joining []int
	// LeaseUntil is when the lease from the heartbeats of the required replicas ends. It is zero if there are none.
	LeaseUntil time.Time
	// Presumed is true if a required replica has answered no heartbeat since the relay and this agent started. The lease may then
	// have ended before LeaseUntil.
	Presumed bool
	// Tolerance is the longest time for which any of the required replicas may fail to answer before it counts as lost.
	Tolerance ft.Tolerance
	// Dropped is the newest generation (replica number) that the relay was told to stop waiting for.
	Dropped int
	// WaitReason is why the guest's writes wait for a lost replica. It is empty if no replica is lost.
	WaitReason string
}

// Replica identifies one replica of a guest that runs on this host. Host is the replica's host.
type Replica struct {
	Pair, UUID string
	Generation int
	Host       ft.HostID
}

func (g *guest) idOf(r *replica) Replica {
	return Replica{Pair: g.Pair, UUID: g.UUID, Generation: r.Generation, Host: ft.HostID(r.Host)}
}

// Status returns the relay's last known state of a guest. It does not block.
func (m *Monitor) Status(uuid string) Status {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := Status{PolledAt: m.polledAt, Fresh: !m.polledAt.IsZero() && !m.relayDown}
	g := m.guests[uuid]
	if g == nil || g.Ended {
		return s
	}
	s.Attached, s.Dropped = true, g.Dropped
	for _, r := range g.Replicas {
		if !r.Required {
			s.Joining = append(s.Joining, r.Generation)
		}
	}
	for i, r := range g.required {
		s.Required = append(s.Required, g.idOf(r))
		if i == 0 || r.leaseEnd().Before(s.LeaseUntil) {
			s.LeaseUntil = r.leaseEnd()
		}
		s.Tolerance = max(s.Tolerance, r.tolerance)
		s.Presumed = s.Presumed || r.leaseRenewedAt.IsZero()
		s.WaitReason = cmp.Or(s.WaitReason, r.lostReason)
	}
	return s
}

// Guests returns the UUIDs of the guests that the relay knows.
func (m *Monitor) Guests() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return sortedKeys(m.guests)
}

// Relayed returns the relay's record of a guest's current process, and when the relay was asked for it. Both are zero if the
// relay has no such record, or if the last call to the relay has failed. It does not block. The caller must not modify the
// record.
func (m *Monitor) Relayed(uuid string) (record relay.Guest, polledAt time.Time) {
	m.with(uuid, func(g *guest) {
		if !g.Ended && !m.relayDown {
			record, polledAt = g.Guest, m.polledAt
		}
	})
	return record, polledAt
}
