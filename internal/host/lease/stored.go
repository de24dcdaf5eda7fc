package lease

import (
	"time"

	"ftagent/internal/base/statefile"
)

// storedLease is the part of a Lease that is stored in a file for the next agent, which could not find it out without a leader.
// With it, a restarted agent knows which pauses it may end, and which guests may run without a leader. The fields of Lease
// explain each value.
type storedLease struct {
	OutdatedUpTo  int  `json:"outdated,omitempty"`      // Lease.outdatedUpTo
	BoundTo       int  `json:"tied,omitempty"`          // Lease.boundTo
	Paused        bool `json:"paused,omitempty"`        // Lease.agentPaused
	PauseInEffect bool `json:"stands,omitempty"`        // Lease.pauseInEffect
	Expired       bool `json:"expired,omitempty"`       // only the leader's answer may end the pause
	NeverRan      bool `json:"unused,omitempty"`        // Lease.neverRan
	StartPending  bool `json:"start_pending,omitempty"` // Lease.startPending

	LateUntil time.Time `json:"late_until,omitzero"` // Lease.latePauseUntil
}

// toStored returns the part of the lease that the next agent needs.
func (l *Lease) toStored() storedLease {
	stored := storedLease{OutdatedUpTo: l.outdatedUpTo, BoundTo: l.boundTo, NeverRan: l.neverRan}
	if l.agentPaused {
		stored.Paused = true
		stored.PauseInEffect = l.pauseInEffect
		stored.LateUntil = l.latePauseUntil
		stored.StartPending = l.startPending
		stored.Expired = l.state.awaitsLeader() || l.claim.isArrival
	}
	if claimedPauseUntil := l.claim.since.Add(lateCallWindow); l.claim.isOpen() && claimedPauseUntil.After(stored.LateUntil) {
		stored.LateUntil = claimedPauseUntil
	}
	return stored
}

// leaseFrom rebuilds a lease from what an earlier agent has stored. If that agent had paused the guest, the replica is suspect,
// because writes to it may have failed while no agent was running.
func leaseFrom(stored storedLease) Lease {
	l := Lease{
		outdatedUpTo: stored.OutdatedUpTo, boundTo: stored.BoundTo, neverRan: stored.NeverRan, replicaSuspect: stored.Paused,
		agentPaused: stored.Paused, pauseInEffect: stored.PauseInEffect, latePauseUntil: stored.LateUntil, startPending: stored.StartPending,
	}
	switch {
	case stored.Expired:
		l.apply(eventExpired)
	case stored.Paused:
		l.apply(eventLapsed)
	}
	return l
}

func leaseFile(uuid string) string { return "lease-" + uuid }

// readStoredLease returns the stored lease of a guest, or the zero value if there is none.
func (e *Enforcer) readStoredLease(uuid string) (stored storedLease) {
	if e.o.Store == nil {
		return stored
	}
	stored, err := statefile.Load[storedLease](e.o.Store, leaseFile(uuid))
	if err != nil {
		e.o.Log.Warn().Err(err).Str("guest", uuid).Msg("the lease that the previous agent stored cannot be read: if that agent paused the guest, run virsh resume")
	}
	return stored
}

// storeLease writes the lease of a guest if it differs from p.stored, and removes the file if the lease is zero. After a
// failure p.stored keeps its old value, so the next call tries again. The caller holds e.mu.
func (e *Enforcer) storeLease(uuid string, p *primary, next storedLease) {
	if e.o.Store == nil || next == p.stored {
		p.stored = next
		return
	}
	var err error
	if next == (storedLease{}) {
		err = e.o.Store.Remove(leaseFile(uuid))
	} else {
		err = statefile.Save(e.o.Store, leaseFile(uuid), next)
	}
	failed := err != nil
	if failed && !p.storeFailed {
		e.o.Log.Warn().Err(err).Str("guest", uuid).Msg("the lease cannot be stored for the next agent")
	}
	p.storeFailed = failed
	if !failed {
		p.stored = next
	}
}
