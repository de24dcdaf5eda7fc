package view

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// recordUncompared shows a pair as still syncing if its replica has not been compared yet.
func recordUncompared(view *ft.PairView, primary, secondary *reported.Instance) {
	if primary == nil || !view.Protection.State.State().HasReplica() {
		return
	}
	if protection, metadata := &view.Protection, primary.Metadata(); metadata.Uncompared || secondary != nil && secondary.Metadata().Uncompared {
		protection.Uncompared = true
		protection.State = ft.ProtectionSeeding
		if protection.Why().IsZero() {
			protection.SetReason(reasons.BeingCompared.With(metadata.Peer.Host))
		}
	}
}
