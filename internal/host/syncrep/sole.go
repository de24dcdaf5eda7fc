package syncrep

import (
	"context"
	"errors"

	"github.com/rs/zerolog"

	"ftagent/internal/base/statefile"
)

// A replica is "sole" when the guest's own disk has failed, so that the replica has the only current data. The relay forgets
// this at a boot, and a power failure may undo the change to the guest's metadata. If the guest were then started from its
// stale images while no leader is reachable, it would make the sole replica declare itself outdated, that is, unfit for any
// failover.
//
// To prevent that, this host also records the sole replica in its durable local copy state (package copystate). The record is
// the replica's generation, the number that identifies it.

// proposedSoleFile stores Monitor.proposedSole.
const proposedSoleFile = "proposed-sole-replicas.json"

func readProposedSole(s statefile.Store, log zerolog.Logger) map[string]int {
	all, err := statefile.Load[map[string]int](s, proposedSoleFile)
	if err != nil {
		log.Error().Err(err).Msg("cannot read which disk failures were reported to a leader")
	}
	if all == nil {
		return map[string]int{}
	}
	return all
}

// ProposeSole must be called before the ledger is asked to record a disk failure. That request may take effect at any later time, even
// if it gets no answer. So this host never again asks the replica to declare itself outdated: the guest would write to images that the
// ledger calls stale. The ledger can still outdate the replica, because it accepts only the first of the two requests.
//
// ProposeSole fails if the replica is not required any more, or is about to be dropped.
func (m *Monitor) ProposeSole(ctx context.Context, uuid string, generation int) error {
	m.PollRelay(ctx)
	m.storingProposed.Lock()
	defer m.storingProposed.Unlock()
	m.mu.Lock()
	r := m.guests[uuid].replica(generation)
	isCurrent := r != nil && !r.isOutdated && !r.isSelfOutdated
	isNew := isCurrent && m.proposedSole[uuid] != generation
	if isNew {
		m.proposedSole[uuid] = generation
	}
	m.mu.Unlock()
	if !isCurrent {
		return errors.New("the replica is outdated")
	}
	if isNew {
		m.storeProposedSole()
	}
	return nil
}

// storeProposedSole only logs an error, because the state directory may be on the disk that has failed. The caller holds
// m.storingProposed, but not m.mu, because that disk may also hang.
func (m *Monitor) storeProposedSole() {
	if err := statefile.Save(m.o.Store, proposedSoleFile, m.proposedSole); err != nil {
		m.o.Log.Warn().Err(err).Msg("could not store which disk failures were reported to a leader")
	}
}

// forgetProposedSole undoes ProposeSole.
func (m *Monitor) forgetProposedSole(uuid string) {
	m.storingProposed.Lock()
	defer m.storingProposed.Unlock()
	m.mu.Lock()
	_, wasProposed := m.proposedSole[uuid]
	delete(m.proposedSole, uuid)
	m.mu.Unlock()
	if wasProposed {
		m.storeProposedSole()
	}
}

// errProposedSole means that only the ledger may outdate a replica. See ProposeSole.
var errProposedSole = errors.New("a disk of the guest has failed, so only a leader can outdate this replica")

// isProposedSole reports whether ProposeSole was called for a replica.
func (m *Monitor) isProposedSole(id Replica) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	generation, found := m.proposedSole[id.UUID]
	return found && generation == id.Generation
}

// acceptSelfOutdate records that a replica has declared itself outdated, unless it was proposed as sole while the answer was on its way.
func (m *Monitor) acceptSelfOutdate(id Replica) error {
	m.withReplica(id, func(r *replica) { r.isSelfOutdated = true }) // from here on, ProposeSole fails
	if m.isProposedSole(id) {
		return errProposedSole
	}
	return nil
}

// StoreSole durably records a guest's sole replica, so that this host never asks it to declare itself outdated, even after a
// power failure.
func (m *Monitor) StoreSole(uuid string, generation int) error {
	return m.o.CopyStates.SetSole(uuid, generation)
}

// NewPair forgets the sole replica of a guest that is protected anew. If the ledger was lost, generations start over, and a new
// replica could be mistaken for the old sole one.
func (m *Monitor) NewPair(uuid string) error {
	m.forgetProposedSole(uuid)
	return m.o.CopyStates.SetSole(uuid, 0)
}

// isSole reports whether a replica has the guest's only current data, according to the relay or the local copy state.
func (m *Monitor) isSole(id Replica) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.guests[id.UUID].replica(id.Generation)
	if r != nil && r.Sole {
		return true
	}
	return id.Generation > 0 && m.o.CopyStates.Of(id.UUID).Sole == id.Generation
}
