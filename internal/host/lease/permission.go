package lease

import (
	"time"

	"ftagent/internal/ft"
)

// Permission says whether this host is known to be the one that may serve a guest. It is for actions that affect the guest's other
// hosts, such as taking over its network address. A guest that merely has not been paused is not proof enough for those.
type Permission uint8

// The permissions.
const (
	Undecided Permission = iota // the guest may run for now, but that is unconfirmed or about to change
	Permitted                   // no other host can start the guest now, unless an operator forces that
	Forbidden                   // the guest is paused because another host may start it, or has done so
)

// Permission returns the permission of a primary. It does not block.
func (e *Enforcer) Permission(now time.Time, g ft.Guest) Permission {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.primaries[g.UUID]
	switch {
	case p != nil && p.Paused():
		return Forbidden
	case !Needed(g): // the guest has never had a replica
		return Permitted
	case p == nil:
		return Undecided
	}
	o := e.observation(now, g.UUID, p)
	switch {
	case o.Switching, p.claim.isArrival:
		return Undecided
	case o.Guest.Pair == nil && p.state == Held: // a takeover has granted the lease since the last check
		return Permitted
	case o.Guest.Pair != nil && p.isConfirmed(o):
		return Permitted
	}
	return Undecided
}

// isConfirmed reports whether the lease of a guest that is not paused is valid at this moment. It checks the time itself, because
// the state is out of date for a moment after the host or the agent was frozen. A pending lease suffices if the guest needs no
// leader, because otherwise a guest that resumes while there is no leader would stay unreachable.
func (l *Lease) isConfirmed(o Observation) bool {
	if l.state == Unknown {
		return false
	}
	switch l.basis(o) {
	case basisHeartbeats:
		until, proven := l.heartbeatsUntil(o)
		return o.Now.Before(until) && (proven || l.state == Held)
	case basisLeader:
		return !l.needsLeader(o) || l.state == Held && !o.isolated()
	case basisStandalone:
		return true
	case basisNone:
	}
	return false
}
