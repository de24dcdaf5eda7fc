package stale

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// CleanUpDeletedGuests records when each deleted guest was deleted. After the retention period, it removes the guest's replicas, and
// then its record.
func (r *Remover) CleanUpDeletedGuests() {
	for _, g := range r.View.Deleted {
		switch lastKnown := r.State.Ledger.FailoverRecord(g.Pair).LastKnown; {
		case !r.View.Majority:
		case lastKnown.Deleted.IsZero():
			lastKnown.Deleted, lastKnown.Host = g.At, g.Host
			r.Propose(ledger.Entry{Kind: ledger.EntryObserved, LastKnown: []ft.LastKnownChange{{Pair: g.Pair, UUID: g.UUID, LastKnown: lastKnown}}})
		case r.OpenRequest(g.Pair).Open():
			request := r.OpenRequest(g.Pair)
			request.Code, request.Why = "", reasons.WasDeletedOn.With(g.Host).String()
			r.UpdateRequest(request, ft.RequestWithdrawn)
		case lastKnown.Protected() && r.nothingRemains(g): // end the protection; false means that the guest's host was not lost
			r.Propose(ledger.Entry{Kind: ledger.EntryObserved, LastKnown: []ft.LastKnownChange{{Pair: g.Pair, UUID: g.UUID, LastKnown: lastKnown.WithProtectionEnded(lastKnown.Generation, false)}}})
		case r.Now.Before(g.Until), !r.State.HoldReason.IsZero():
		case Vanished(r.View, g.Pair):
			r.Propose(ledger.Entry{Kind: ledger.EntryForget, Target: g.Pair})
		case reported.IsReporting(r.View.Host(g.Host)): // an unreachable host may have defined the guest again
			for _, s := range reported.ReplicasOf(r.View, g.UUID) {
				if reported.IsReporting(s.Host) && slices.Contains(g.Replicas, s.Host.Host) {
					r.requestRemoval(s)
				}
			}
		}
	}
}

// nothingRemains reports whether a guest was deleted at least ComplianceInterval ago, and no host can still have a copy of it.
func (r *Remover) nothingRemains(g ft.DeletedGuest) bool {
	return len(g.Replicas) == 0 && r.Ago(g.At) >= leader.ComplianceInterval && Vanished(r.View, g.Pair)
}

// Vanished reports whether every host has reported its guests, and none has a domain with the metadata of the pair.
func Vanished(v *ft.View, pair string) bool {
	for s := range reported.AllDomains(v) {
		if s.Guest.Pair != nil && s.Guest.Pair.Name == pair {
			return false
		}
	}
	return !reported.SomeUnreported(v.Hosts)
}

// KeptReplicas returns the deleted guests that still have replicas.
func KeptReplicas(v *ft.View) []ft.DeletedGuest {
	return slices.DeleteFunc(slices.Clone(v.Deleted), func(g ft.DeletedGuest) bool { return len(g.Replicas) == 0 })
}
