package lease

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/worker"
)

// This file is the interface between the Enforcer and other work on a primary: the leader's orders (to create, move or remove a
// secondary), switchovers and failover drills. Such work must not resume a guest that has lost its lease, its right to run. It
// must also get the leader's consent before the guest runs without its secondary. The leader then marks the secondary as outdated
// in the ledger, so that no failover uses it.

// RunOrder runs an order as soon as its guest may run. If the lease expires meanwhile, the order is interrupted, because it
// could resume the guest. It is then run again, with again set to true, once the guest has been resumed.
func (e *Enforcer) RunOrder(ctx context.Context, uuid string, order func(ctx context.Context, again bool) error) error {
	for again := false; ; again = true {
		if err := e.awaitMayRun(ctx, uuid); err != nil {
			return err
		}
		if err := order(ctx, again); !errors.Is(err, worker.ErrInterrupted) {
			return err
		}
	}
}

// awaitMayRun waits until a guest may run.
//
// A guest that stays paused for orderLeaseTimeout although a leader is reachable needs an operator. awaitMayRun then returns a refusal,
// because the waiting order would block its plan, and with it the replicas of other guests.
func (e *Enforcer) awaitMayRun(ctx context.Context, uuid string) error {
	for waitingSince := clock.Now(ctx); !e.mayRun(clock.Now(ctx), uuid); {
		if now := clock.Now(ctx); e.sinceContact(ctx) >= e.o.FenceAfter {
			// time without a leader does not count
			waitingSince = now
		} else if now.Sub(waitingSince) >= orderLeaseTimeout {
			return &ft.Refusal{Code: ft.RefusedBlocked, Detail: fmt.Sprintf("the guest has had no lease on %s for %v; see ftctl status", e.o.Name, orderLeaseTimeout)}
		}
		if err := clock.Sleep(ctx, CheckEvery); err != nil {
			return err
		}
	}
	return nil
}

// mayRun reports whether a guest is known not to be paused by its lease. That is unknown until a check has seen the guest,
// because an earlier agent may have paused it. A restarted guest may not run until its replica is attached or outdated.
func (e *Enforcer) mayRun(now time.Time, uuid string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.primaries[uuid]
	if p == nil || e.lastCheck.mayHaveMissed(uuid) {
		return !e.lastCheck.mayHaveMissed(uuid)
	}
	if p.listed.State.Active() && p.basis(e.observation(now, uuid, p)) == basisNone {
		return false
	}
	return p.State() == Pending || p.State() == Held
}

// BeginSwitchover records that the leader has ordered a switchover, which gives the guest its lease. That also applies if an
// earlier agent has left the guest paused in the middle of the switchover.
func (e *Enforcer) BeginSwitchover(uuid string) { e.with(uuid, e.acquire) }

// acquire gives a guest its lease because the leader has ordered a switchover. The caller holds e.mu.
func (e *Enforcer) acquire(p *primary) {
	p.Switchover()
	e.contactAtLastGrant = e.contactAt
}

// ExpireIfPaused expires the lease of a primary that a failed switchover has left paused. The guest may already run on the
// target, so only the leader's answer may resume it here.
func (e *Enforcer) ExpireIfPaused(ctx context.Context, uuid string) {
	g, err := e.o.Host.Guest(ctx, uuid)
	if err != nil || !Needed(g) { // if libvirt does not answer, a later check notices the pause
		return
	}
	if h, known := e.o.Host.Health(uuid); known && h.Shown(g).State == ft.GuestPaused {
		e.with(uuid, func(p *primary) { p.listed = g }) // an operator may have paused it since the last check
		e.pause(ctx, g)
	}
}

// PauseForDrill pauses a primary for a failover drill, until that failover has ended. It returns an error if the guest could
// not be paused.
func (e *Enforcer) PauseForDrill(ctx context.Context, g ft.Guest) error {
	e.with(g.UUID, func(p *primary) {
		p.BeginPause()
		p.drillPauses++
		p.listed = g
	})
	defer e.with(g.UUID, func(p *primary) { p.drillPauses-- })
	e.pause(ctx, g)
	return e.o.Host.Pause(ctx, g.UUID)
}

// Confirm asks the leader whether a primary may serve without its secondary. If drop is true, the leader also outdates the
// secondary permanently.
//
// After an error the guest must not serve alone, because the secondary may have been promoted. The ledger may also have
// outdated the secondary despite the error, unless the error is a *ft.Refusal or says that nothing was changed.
func (e *Enforcer) Confirm(ctx context.Context, uuid string, meta ft.PairMetadata, drop bool) error {
	action := ActionRequest
	if drop {
		action = ActionDrop
	}
	request := e.request(uuid, meta, action)
	answer, err := e.ask(ctx, request)
	if err != nil {
		return fmt.Errorf("the leader has not confirmed that %s may run without its replica: %w", meta.Name, err)
	}
	e.with(uuid, func(p *primary) {
		switch granted := answer.Decision == ft.LeaseGranted; {
		case granted && !p.Paused():
			p.Grant(request, answer.Record)
			e.dropOutdated(uuid, answer.Record)
			e.contactAtLastGrant = e.contactAt
			// A COLO guest that is bound to its secondary needs no lease (see Lease.boundTo). So the binding must be gone from
			// the disk before the guest leaves its secondary. Otherwise the next agent would let the guest run without a lease.
			p.boundTo = 0
			e.storeLease(uuid, p, p.toStored())
			// the binding is still on disk, so the write has failed
			if p.stored.BoundTo != 0 {
				err = fmt.Errorf("%s may run without its replica, but this permission could not be stored on disk", meta.Name)
			}
		case granted && drop: // not a refusal, because the ledger has outdated the secondary
			err = fmt.Errorf("%s may run without its replica, but was paused before the leader answered", meta.Name)
		default:
			p.Deny()
			err = &ft.Refusal{Code: ft.RefusedOutdated, Detail: fmt.Sprintf("%s has been failed over, or is about to be", meta.Name)}
		}
	})
	return err
}

// ConfirmForOrder calls Confirm for an order that has created a new secondary. If the outcome of a drop is unknown, it repeats
// the request until the leader answers or ctx ends. Otherwise the order might roll back to a secondary that the ledger has
// outdated.
func (e *Enforcer) ConfirmForOrder(ctx context.Context, uuid string, meta ft.PairMetadata, drop bool) error {
	for mayHaveDropped := false; ; {
		err := e.Confirm(ctx, uuid, meta, drop)
		mayHaveDropped = mayHaveDropped || outcomeUnknown(err)
		mustRepeat := drop && mayHaveDropped && !answered(err)
		if !mustRepeat || clock.Sleep(ctx, CheckEvery) != nil {
			return err
		}
	}
}

// answered reports whether err, the result of a request, means that the leader has granted or refused it.
func answered(err error) bool {
	_, refused := errors.AsType[*ft.Refusal](err)
	return err == nil || refused
}

// outcomeUnknown reports whether a request that failed with err may nevertheless have changed the ledger.
func outcomeUnknown(err error) bool {
	return !answered(err) && !ft.NotApplied(err)
}
