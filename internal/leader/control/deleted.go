package control

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/stale"
	"ftagent/internal/leader/view"
)

// When an administrator deletes a protected guest from its host, the guest's replicas are kept, because they may be the last
// copy of its data. This file guards those replicas against accidental removal, and removes them on request.
// A pair is a protected guest together with its replicas.

// checkNotLastCopy returns an error if the pair's guest has been deleted from its host, so that a replica may be its last copy.
// Such replicas are removed only by a request that names the guest's UUID, so that no script destroys them by accident.
func checkNotLastCopy(v *ft.View, pair string) error {
	protected := v.ProtectedPair(pair)
	name := v.Snapshot.Called(pair)
	if g := v.DeletedPair(pair); g != nil && len(g.Replicas) > 0 {
		protected = &ft.PairView{UUID: g.UUID, DeletedOn: g.Host}
		name = g.Name
	}
	if protected == nil || protected.DeletedOn == "" {
		return nil
	}
	return reasons.ReplicaMayBeLastCopy.With(name, protected.DeletedOn, view.NameInCommands(v, name, protected.UUID), protected.UUID).Fault(ft.FaultInput)
}

// removeReplicas removes the replicas of a deleted guest.
// It removes nothing while the guest is being failed over, or if one of the hosts concerned is offline. Once the last replica
// is gone, it deletes the guest's failover record too.
func (l *Controller) removeReplicas(ctx context.Context, v *ft.View, pair, uuid string) error {
	if record := l.FailoverRecord(pair); record.FailoverInProgress() {
		return reasons.RemovalDuringFailover.With(v.Snapshot.Called(pair), record.Failover.To).Fault(ft.FaultRefused)
	}
	removals := stale.Removals(new(l.Voter.Ledger()), v, uuid)
	for _, removal := range removals {
		if isOffline(v, removal.At) {
			return reasons.RemovalNeedsOfflineHost.With(removal.At).Fault(ft.FaultUnavailable).Unapplied()
		}
	}
	if err := l.removeCopies(ctx, removals...); err != nil {
		return err
	}
	if !stale.Vanished(new(l.View()), pair) {
		return nil
	}
	return l.Write(ctx, ledger.Entry{Kind: ledger.EntryForget, Target: pair})
}
