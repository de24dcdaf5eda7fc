package lease

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/base/clock"
)

// The Enforcer pauses and resumes guests according to their leases, and must never end a pause that an operator has made. But
// libvirt reports a pause by the agent exactly like an operator's. Work that needs to pause a guest briefly therefore "claims"
// the pause first. If the work does not resume the guest, or its agent dies, the Enforcer treats the pause as its own and ends
// it when that is safe. Without the claim, the guest would stay paused for ever.

// claim records that some work has paused a guest and intends to resume it. The zero value means that there is no claim.
type claim struct {
	since     time.Time
	isArrival bool // a takeover has brought the guest to this host, or back to it, and the guest has not run since
}

func (c claim) isOpen() bool { return !c.since.IsZero() }

// stalePauseChecks is the number of lease checks for which libvirt's "paused" state is distrusted after claimed work has
// resumed a guest. A listing that was taken during the pause can still be in use after the claim has ended. The agent would
// otherwise mistake its own pause for an operator's, and report that to the leader.
const stalePauseChecks = 3

// errArriving means that a guest must not be resumed yet, because its switchover may still send it back to its old host.
var errArriving = errors.New("its switchover has not finished")

// Claim records that some work is about to pause a running primary. The work must call end when it is finished, with resumed
// set to true if it has left no pause behind. A guest has at most one claim at a time.
func (e *Enforcer) Claim(ctx context.Context, uuid string) (end func(resumed bool)) {
	return e.claim(ctx, uuid, claim{since: clock.Now(ctx)})
}

// ClaimArrival is like Claim, but for a takeover in which a replica is about to become a paused primary, or to become one
// again. If the work leaves the guest paused, the lease is expired, so that only the leader's answer can resume the guest.
func (e *Enforcer) ClaimArrival(ctx context.Context, uuid string) (end func(resumed bool)) {
	return e.claim(ctx, uuid, claim{since: clock.Now(ctx), isArrival: true})
}

func (e *Enforcer) claim(ctx context.Context, uuid string, c claim) func(resumed bool) {
	e.with(uuid, func(p *primary) {
		p.claim, p.agentPaused = c, true
		p.startPending = c.isArrival
	})
	return func(resumed bool) {
		e.with(uuid, func(p *primary) {
			p.endClaim(clock.Now(ctx), resumed)
			if resumed && c.isArrival {
				e.acquire(p)
			}
		})
	}
}

// endClaim closes the claim. If the work has not resumed the guest, libvirt may still execute a late pause, and the replica may
// be missing writes.
func (l *Lease) endClaim(now time.Time, resumed bool) {
	if resumed {
		l.agentPaused = l.Paused() || now.Before(l.latePauseUntil)
		l.checksAfterClaim = stalePauseChecks
		l.startPending = false
	} else {
		l.latePauseUntil = now.Add(lateCallWindow)
		l.replicaSuspect = true
	}
	if !resumed && l.claim.isArrival {
		l.apply(eventExpired)
	}
	l.claim = claim{}
}

// pauseMayBeUnlisted reports whether a listing that libvirt gave at the time listedAt may not yet show a pause by the agent, or
// the new role of the paused guest.
func (l *Lease) pauseMayBeUnlisted(listedAt time.Time) bool {
	return l.claim.isOpen() || l.agentPaused && listedAt.Before(l.latePauseUntil)
}

// followStart clears startPending once the guest has a process, or has stayed shut off for so long that libvirt must have lost
// the request. A start that libvirt lists as under way may take any time.
func (l *Lease) followStart(o Observation) {
	state := o.Guest.State
	isLost := !state.Active() && !l.claim.isOpen() && o.Now.After(l.latePauseUntil.Add(lateStartWindow))
	if state.HasProcess() || isLost {
		l.startPending = false
	}
}

// pausedBriefly reports whether a pause in libvirt's listing belongs to claimed work. Such a pause is hidden from the rest of
// the cluster.
func (l *Lease) pausedBriefly() bool {
	if l.Paused() || l.claim.isArrival {
		return false
	}
	return l.claim.isOpen() || l.checksAfterClaim > 0
}
