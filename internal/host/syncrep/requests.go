package syncrep

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/relay"
)

// This file has the requests that the Monitor sends about a required replica, which is one that the guest's writes wait for.
// decide.go chooses among them, and tasks.go runs each in the background. To "outdate" a replica is to record, in the ledger or
// on the replica's host, that no failover may use it. To "drop" it is to tell the relay to stop waiting for it, which is safe
// only afterwards. A replica is identified by its generation, a number that grows with each new replica of the guest.

// ErrTakenOver means that another host has taken over the guest, or is about to. The guest must not write on this host.
var ErrTakenOver = errors.New("the guest has been failed over, or is about to be")

// ref returns the reference that identifies a replica in a request to its host.
func (m *Monitor) ref(id Replica) wire.SecondaryRef {
	return wire.SecondaryRef{Term: m.o.Term(), By: m.o.Host, Pair: id.Pair, UUID: id.UUID, Generation: id.Generation}
}

// holder returns the value that identifies this host's guest, and the generation of a replica, in a request to the leader.
func (m *Monitor) holder(id Replica) ft.LeaseHolder {
	return ft.LeaseHolder{Pair: id.Pair, UUID: id.UUID, Host: m.o.Host, Generation: id.Generation}
}

// Renew sends a heartbeat to each required replica of a guest, and polls the relay. It returns when all calls have ended.
func (m *Monitor) Renew(ctx context.Context, uuid string) {
	work := []func(context.Context){m.PollRelay}
	for _, id := range m.Status(uuid).Required {
		work = append(work, func(ctx context.Context) { m.heartbeat(ctx, id) })
	}
	clock.All(ctx, work)
}

// heartbeat sends a heartbeat to the agent of a replica, whose answer renews the lease. If the agent says that the replica is
// outdated, the replica is marked as lost.
func (m *Monitor) heartbeat(ctx context.Context, id Replica) {
	sentAt := clock.Now(ctx)
	ctx, cancel := clock.WithTimeout(ctx, firstTimeout)
	defer cancel()
	switch err := m.o.Heartbeat(ctx, id.Host, m.ref(id)); {
	case err == nil:
		m.withReplica(id, func(r *replica) { r.recordHeartbeat(sentAt) })
	case refusalCode(err) == ft.RefusedOutdated:
		m.withReplica(id, func(r *replica) { r.unwantedReason = cmp.Or(r.unwantedReason, r.lostReason, err.Error()) })
	}
}

// refusalCode returns the code with which a host has refused a request, or an empty string if err is not a refusal.
func refusalCode(err error) string {
	if refused, ok := errors.AsType[*ft.Refusal](err); ok {
		return refused.Code
	}
	return ""
}

// reopen has the exports of a disconnected replica reopened, and reconnects the relay. The replica is given up if its host
// refuses for any reason other than being busy.
func (m *Monitor) reopen(ctx context.Context, id Replica) {
	began := clock.Now(ctx)
	ctx, cancel := clock.WithTimeout(ctx, reopenTimeout)
	defer cancel()
	err := m.o.Reopen(ctx, id.UUID, id.Generation)
	if code := refusalCode(err); code != "" && code != ft.RefusedBusy {
		m.withReplica(id, func(r *replica) {
			r.unwantedReason = cmp.Or(r.unwantedReason, err.Error())
			r.becamePrimary = code == ft.RefusedNotSecondary
		})
		return
	}
	if err == nil {
		err = m.o.Relay.Reconnect(ctx, id.UUID, id.Generation)
	}
	if err != nil {
		m.withReplica(id, func(r *replica) {
			r.reopenFailsSince = cmp.Or(r.reopenFailsSince, began)
			if clock.Now(ctx).Sub(began) >= reopenTimeout { // The request has timed out, as it does during a slow restart of the replica's process.
				r.reopenFailsSince = time.Time{}
			}
		})
		m.o.Log.Debug().Err(err).Str("guest", id.Pair).Msg("the replica could not be reconnected: trying again")
		return
	}
	now := clock.Now(ctx)
	m.withReplica(id, func(r *replica) { r.excusedUntil = now })
	m.PollRelay(ctx) // otherwise the stale state would cause another reopen
}

// outdate asks the leader to outdate a lost replica, and drops the replica if the leader agrees.
func (m *Monitor) outdate(ctx context.Context, id Replica) {
	timeout := callTimeout
	m.with(id.UUID, func(g *guest) {
		if g.lastRequest == resultSettled {
			timeout = firstTimeout
		}
	})
	if err := m.askLedger(ctx, m.requestFor(id), timeout); errors.Is(err, ErrTakenOver) {
		_ = clock.Sleep(ctx, retryEvery) // each refused request adds an entry to the Raft log
	}
}

// outdateByDetour is like outdate, but sends the request through other hosts. If the direct path to the leader has failed, the
// request must arrive before the leader considers this host lost and fails the guest over.
func (m *Monitor) outdateByDetour(ctx context.Context, id Replica) {
	if m.askLedgerBy(ctx, m.o.Detour, m.requestFor(id), callTimeout) != nil {
		_ = clock.Sleep(ctx, retryEvery) // each attempt involves several hosts
	}
}

// outdateRequest names the replicas that one request outdates: Replica and all older ones, except for the generations in keep.
type outdateRequest struct {
	Replica
	keep []int
}

func (o outdateRequest) set() ft.OutdatedSet { return ft.OutdatedSet{UpTo: o.Generation, Keep: o.keep} }

// requestFor returns the request that outdates just the replica id, and spares the older replicas that are still required.
func (m *Monitor) requestFor(id Replica) outdateRequest {
	o := outdateRequest{Replica: id}
	m.with(id.UUID, func(g *guest) {
		for _, r := range g.required {
			if r.Generation < id.Generation && !r.isOutdated {
				o.keep = append(o.keep, r.Generation)
			}
		}
	})
	return o
}

// askLedger asks the leader to outdate the replicas in o, and drops them on success. The ledger spares those in o.keep only if
// the guest is configured for several replicas. It returns ErrTakenOver if a failover or switchover prevents the request.
func (m *Monitor) askLedger(ctx context.Context, o outdateRequest, timeout time.Duration) error {
	return m.askLedgerBy(ctx, m.o.Ask, o, timeout)
}

// askLedgerBy implements askLedger, and sends the request with the function ask.
func (m *Monitor) askLedgerBy(ctx context.Context, ask func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error), o outdateRequest, timeout time.Duration) error {
	quick, cancel := clock.WithTimeout(ctx, timeout)
	defer cancel()
	id := o.Replica
	// Standalone asks the leader to outdate the replicas
	request := wire.LeaseRequest{Instance: m.holder(id), Standalone: true}
	request.Instance.Keep = o.keep
	answer, err := ask(quick, request)
	// During a failover the leader answers with an error, so read the record to find out whether that is the reason.
	if err != nil && quick.Err() == nil {
		if record, known := m.readRecord(quick, id); known && m.takenOver(record, id) {
			answer, err = wire.LeaseAnswer{Decision: ft.LeaseWait, Record: record}, nil
		}
	}
	switch {
	case err != nil:
		m.with(id.UUID, func(g *guest) { g.lastRequest = max(g.lastRequest, resultUnanswered) })
		return err
	case answer.Decision != ft.LeaseGranted && answer.Record.FailoverInProgress() && answer.Record.Failover.Kind() == ft.FailoverSwitchover:
		m.with(id.UUID, func(g *guest) { g.lastRequest = resultSwitching })
		return ErrTakenOver
	case answer.Decision != ft.LeaseGranted:
		m.with(id.UUID, func(g *guest) { g.lastRequest = resultRefused })
		return ErrTakenOver
	}
	m.with(id.UUID, func(g *guest) {
		g.lastRequest = resultSettled
		for _, r := range g.required {
			r.isOutdated = r.isOutdated || r.Generation <= id.Generation && !slices.Contains(answer.Record.Kept, r.Generation)
		}
	})
	m.clearPending(o)
	m.drop(ctx, id.UUID)
	return nil
}

// readRecord returns the ledger's record of a guest, without changing the ledger. known is false if no leader has answered.
func (m *Monitor) readRecord(ctx context.Context, id Replica) (rec ft.FailoverRecord, known bool) {
	// Down makes the request a mere query
	a, err := m.o.Ask(ctx, wire.LeaseRequest{Instance: m.holder(id), Down: true})
	return a.Record, err == nil
}

// takenOver reports whether the record shows that the guest is being failed over, or already belongs to another host.
func (m *Monitor) takenOver(record ft.FailoverRecord, id Replica) bool {
	return record.FailoverInProgress() || record.Stale(m.o.Host, id.Generation)
}

// inquire finds out whether a request whose answer was lost has outdated a replica that is healthy again. If so, the replica is
// only marked as lost. It is dropped after a new request was granted, because a mere read may come from a deposed leader.
func (m *Monitor) inquire(ctx context.Context, id Replica) {
	quick, cancel := clock.WithTimeout(ctx, callTimeout)
	defer cancel()
	record, known := m.readRecord(quick, id)
	if !known {
		_ = clock.Sleep(ctx, retryEvery) // no write waits for this answer
		return
	}
	now := clock.Now(ctx)
	m.withReplica(id, func(r *replica) { r.inquiredAt = now })
	m.with(id.UUID, func(g *guest) {
		g.lastRequest = resultSettled
		g.markLost(record.OutdatedSet(), OutdatedByLedger)
	})
}

// OutdatedByLedger is the reason for dropping a healthy replica that the ledger has outdated.
const OutdatedByLedger = "the leader has outdated its replica"

// outdateSelf asks a lost replica to declare itself outdated, and drops it if it does.
func (m *Monitor) outdateSelf(ctx context.Context, id Replica) {
	if err := m.askHostToOutdate(ctx, id); err == nil {
		m.dropWithoutLedger(ctx, m.requestFor(id))
	}
}

// askHostToOutdate asks the host of a replica to declare the replica outdated. It never asks a sole replica, which has the only
// current data because the guest's own disk has failed.
func (m *Monitor) askHostToOutdate(ctx context.Context, id Replica) error {
	if m.isSole(id) {
		return relay.ErrSole
	}
	if m.isProposedSole(id) {
		return errProposedSole
	}
	if id.Host == "" {
		return errors.New("the guest was failed over to this host, and only a leader can confirm that the failover is final")
	}
	ctx, cancel := clock.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := m.o.OutdateSelf(ctx, id.Host, m.ref(id)); err != nil {
		return err
	}
	return m.acceptSelfOutdate(id)
}

// dropWithoutLedger drops a replica that the ledger has not outdated, and queues the request that tells the ledger.
func (m *Monitor) dropWithoutLedger(ctx context.Context, o outdateRequest) {
	m.queueOutdate(o)
	m.withReplica(o.Replica, func(r *replica) { r.isOutdated = true })
	m.drop(ctx, o.UUID)
}

// drop tells the relay to let a guest write without its outdated replicas. If a call fails, Run repeats it.
func (m *Monitor) drop(ctx context.Context, uuid string) {
	var all []Replica
	m.with(uuid, func(g *guest) {
		for _, r := range g.required {
			if r.isOutdated {
				all = append(all, g.idOf(r))
				m.silences.recordDrop(r, m.polledAt)
				g.dropReasons[r.Generation] = cmp.Or(r.lostReason, r.unwantedReason, OutdatedByLedger)
				maps.DeleteFunc(g.dropReasons, func(generation int, _ string) bool { return generation < r.Generation-reasonsKept })
			}
		}
	})
	ctx, cancel := clock.WithTimeout(ctx, relayTimeout)
	defer cancel()
	// Keeps the replicas that the relay did drop.
	all = slices.DeleteFunc(all, func(id Replica) bool { return m.o.Relay.Drop(ctx, uuid, id.Generation) != nil })
	if len(all) == 0 {
		return
	}
	m.PollRelay(ctx)
	for _, id := range all {
		// Info is enough here, because the loss of a replica was already logged as a warning.
		m.o.Log.Info().Str("guest", id.Pair).Str("why", m.DropReason(uuid, id.Generation)).Msg("the replica is outdated: the guest writes without it")
	}
	m.o.OnChange()
}

// reasonsKept is the number of earlier generations for which the Monitor remembers why a guest's replica was dropped.
const reasonsKept = 64
