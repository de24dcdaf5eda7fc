package syncrep

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/relay"
)

// This file has the calls with which other parts of the agent make a guest run standalone, without some or all of its replicas.
// Unlike the Monitor's own loop, they wait for the result. Each first has the replicas marked as outdated, so that no failover
// uses them, and then "drops" them: the relay stops holding writes for them. A replica is "required" until it is dropped, and its
// generation is a number that grows with each new replica of the guest.

// Outdate ensures that the given replicas of one guest are never promoted, and drops those that are required. It asks the
// leader first. If no leader answers, it asks each replica to declare itself outdated. The replicas must be sorted by
// generation.
//
// It returns ErrTakenOver if another host has taken over the guest, or is about to.
func (m *Monitor) Outdate(ctx context.Context, all []Replica) error {
	err := m.askLedger(ctx, outdateRequest{Replica: all[len(all)-1]}, callTimeout) // the newest generation covers all older ones
	if err == nil {
		m.dropJoining(ctx, all[len(all)-1])
	}
	if err == nil || errors.Is(err, ErrTakenOver) {
		return err
	}
	if err := m.OutdateSelf(ctx, all); err != nil {
		return fmt.Errorf("no leader is reachable, and the replica has not declared itself outdated: %w", err)
	}
	return nil
}

// OutdateSelf asks each of the given replicas to declare itself outdated, without involving the leader. It drops the replicas
// only if all of them agree. The error wraps ErrTakenOver if one of them is no longer a replica.
func (m *Monitor) OutdateSelf(ctx context.Context, all []Replica) error {
	errs := make([]error, len(all))
	work := make([]func(context.Context), len(all))
	for i, id := range all {
		work[i] = func(ctx context.Context) {
			errs[i] = m.askHostToOutdate(ctx, id)
			if refusalCode(errs[i]) == ft.RefusedNotSecondary {
				errs[i] = fmt.Errorf("%w: %w", ErrTakenOver, errs[i])
			}
		}
	}
	clock.All(ctx, work)
	if err := errors.Join(errs...); err != nil {
		return err
	}
	for _, id := range all {
		m.dropWithoutLedger(ctx, outdateRequest{Replica: id})
	}
	m.dropJoining(ctx, all[len(all)-1])
	return nil
}

// dropJoining drops the outdated replicas up to newest that a failed attempt to keep them at the guest's start has left in the
// relay. They may be missing older blocks, so new writes would turn them into a state that the guest's disks never had.
func (m *Monitor) dropJoining(ctx context.Context, newest Replica) {
	m.PollRelay(ctx)
	quick, cancel := clock.WithTimeout(ctx, relayTimeout)
	defer cancel()
	for _, generation := range m.Status(newest.UUID).Joining {
		if generation <= newest.Generation {
			_ = m.o.Relay.Drop(quick, newest.UUID, generation) // A relay that restarts gives such a replica up.
		}
	}
}

// Override implements ftctl standalone. It tries Outdate, and drops the replicas even if neither a leader nor their hosts
// answer. forced is then true, and the operator accepts that a replica may take over without the writes that follow.
//
// It still fails with ErrTakenOver if a takeover is known. It fails with relay.ErrSole if a replica has the only current data,
// because the guest's own disk has failed.
func (m *Monitor) Override(ctx context.Context, all []Replica) (forced bool, err error) {
	if slices.ContainsFunc(all, m.isSole) {
		return false, relay.ErrSole
	}
	m.overrides.Add(1)
	defer m.overrides.Add(-1)
	m.o.OnChange() // report at once, so that a reachable leader learns of the override before the guest writes
	if err = m.Outdate(ctx, all); err == nil || errors.Is(err, ErrTakenOver) || ctx.Err() != nil {
		return false, err
	}
	lastRequest := resultSettled
	m.with(all[0].UUID, func(g *guest) { lastRequest = g.lastRequest })
	if lastRequest >= resultSwitching { // a leader has refused an earlier request because of a switchover or failover
		return false, ErrTakenOver
	}
	for _, id := range all {
		m.dropWithoutLedger(ctx, outdateRequest{Replica: id})
	}
	m.dropJoining(ctx, all[len(all)-1])
	return true, nil
}

// Dismiss drops one healthy replica, as when its host shuts down, and returns once no write waits for it. It does nothing if
// the replica is not required.
//
// The replica first declares itself outdated. Its host may be powered off before the ledger's entry reaches it, and would
// otherwise still consider the replica current.
func (m *Monitor) Dismiss(ctx context.Context, id Replica, why string) error {
	m.PollRelay(ctx)
	status := m.Status(id.UUID)
	index := slices.Index(status.Required, id)
	switch {
	case !status.Fresh:
		return errors.New("the relay does not answer")
	case index < 0:
		return nil
	}
	if err := m.askHostToOutdate(ctx, id); err != nil {
		return fmt.Errorf("the replica has not declared itself outdated: %w", err)
	}
	// Only the oldest replica is queued. For a newer one, the ledger might outdate the older replicas too.
	if index == 0 {
		m.queueOutdate(m.requestFor(id))
	}
	m.withReplica(id, func(r *replica) { r.unwantedReason, r.isOutdated = why, true })
	m.drop(ctx, id.UUID)
	for slices.Contains(m.Status(id.UUID).Required, id) { // if the drop has failed, Run repeats it
		if err := clock.Sleep(ctx, pollEvery); err != nil {
			return err
		}
	}
	return nil
}
