package syncrep

import (
	"context"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
)

// Normally the leader marks a lost replica as outdated in the ledger (the cluster state) before the guest writes without it. If
// no leader answers, the replica can also be dropped after its own host has declared it outdated, or at an operator's command.
// The ledger then still lists the replica as fit for a failover. This file keeps such "pending outdates" on disk, and sends them
// to the leader until it accepts them. Replicas are identified by their generation, a number that grows with each new replica.

const pendingFile = "outdated-replicas.json"

// pendingOutdates has, by guest UUID, the replicas that were dropped without the ledger, and that the ledger has yet to
// outdate.
type pendingOutdates map[string]pendingOutdate

// pendingOutdate names the newest such replica of a guest. It also covers all older replicas, except those in Keep.
type pendingOutdate struct {
	Pair       string    `json:"pair"`
	Generation int       `json:"generation"`
	Host       ft.HostID `json:"host"`
	Keep       []int     `json:"keep,omitempty"` // the generations of older replicas that are still required
}

// request returns the request that makes the ledger outdate these replicas of the guest uuid.
func (d pendingOutdate) request(uuid string) outdateRequest {
	return outdateRequest{Replica{Pair: d.Pair, UUID: uuid, Generation: d.Generation, Host: d.Host}, d.Keep}
}

func readPending(s statefile.Store, log zerolog.Logger) pendingOutdates {
	all, err := statefile.Load[pendingOutdates](s, pendingFile)
	if err != nil {
		log.Error().Err(err).Msg("cannot read which replicas were dropped without a leader: the cluster state may still list them as in sync")
	}
	if all == nil {
		return pendingOutdates{}
	}
	return all
}

// storePending writes the pending outdates to disk. A failure is only logged, because a full disk must not block a guest. The
// caller holds m.mu.
func (m *Monitor) storePending() {
	if err := statefile.Save(m.o.Store, pendingFile, m.pendingOutdates); err != nil {
		m.o.Log.Warn().Err(err).Msg("could not store which replicas the leader still has to outdate")
	}
}

// HasPendingOutdates reports whether the ledger may list a replica as current that this host has dropped. That is so while an outdate is
// pending, and while an operator is about to drop a replica.
func (m *Monitor) HasPendingOutdates() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.pendingOutdates) > 0 || m.overrides.Load() > 0
}

// HasPendingOutdate is like HasPendingOutdates, but only for the replicas of one guest.
func (m *Monitor) HasPendingOutdate(uuid string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, isPending := m.pendingOutdates[uuid]
	return isPending || m.overrides.Load() > 0
}

// queueOutdate adds replicas to the pending outdates, which Run sends to the leader until it accepts them.
func (m *Monitor) queueOutdate(o outdateRequest) {
	m.mu.Lock()
	defer m.mu.Unlock()
	pending := m.pendingOutdates[o.UUID]
	queued := pending.request(o.UUID).set()
	if queued.Covers(o.set()) {
		return
	}
	if o.Generation > pending.Generation {
		pending = pendingOutdate{Pair: o.Pair, Generation: o.Generation, Host: o.Host}
	}
	pending.Keep = queued.Union(o.set()).Keep
	m.pendingOutdates[o.UUID] = pending
	m.storePending()
}

// clearPending removes the pending outdate of a guest, if o covers all of its replicas.
func (m *Monitor) clearPending(o outdateRequest) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if pending, ok := m.pendingOutdates[o.UUID]; ok && o.set().Covers(pending.request(o.UUID).set()) {
		delete(m.pendingOutdates, o.UUID)
		m.storePending()
	}
}

// commitOutdate makes one attempt to tell the ledger about a replica that was dropped without it. If that fails, it asks the
// replica to declare itself outdated, because after ftctl standalone the replica's host may not know yet.
func (m *Monitor) commitOutdate(ctx context.Context, o outdateRequest) {
	id := o.Replica
	if m.askLedger(ctx, o, callTimeout) == nil {
		return
	}
	quick, cancel := clock.WithTimeout(ctx, callTimeout)
	defer cancel()
	record, known := m.readRecord(quick, id)
	guestMoved := !record.FailoverInProgress() && record.Stale(m.o.Host, id.Generation)
	nameReused := record.UUID != "" && record.UUID != id.UUID
	if known && (guestMoved || nameReused) { // the guest belongs to another host now, or its name to another guest
		m.clearPending(o)
		return
	}
	_ = m.askHostToOutdate(ctx, id) // the outdate stays pending either way
	_ = clock.Sleep(ctx, retryEvery)
}
