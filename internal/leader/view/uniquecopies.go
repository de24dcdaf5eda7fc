package view

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// hasChangesLeftBehind reports whether a failover has left changes on an old primary that no operator has agreed to give up, such
// as a repair after a crash.
func hasChangesLeftBehind(s reported.Instance, l *ledger.Ledger) bool {
	if s.StoredState() != ft.FormerPrimary || s.Guest.State.Active() {
		return false
	}
	return s.WasChangedAlone() && s.MayBeUnique(l) && l.WasLeftLossless(s.Guest.UUID, s.Host.Host, s.Generation())
}

// spareUniqueCopies keeps a pair from waiting for the hosts of its unique copies. A copy that cannot be set aside is described as a
// namesake, because plans avoid the hosts of those.
func spareUniqueCopies(p *ft.Pair, all []ft.UniqueCopy) {
	for _, unique := range all {
		if !unique.Obstacle.IsZero() {
			why := reasons.HostHasUniqueCopy.With(unique.Obstacle).String()
			p.Namesakes = append(p.Namesakes, ft.Namesake{Host: unique.Host, Why: why, Remedy: reported.RemedyFor(unique).String()})
		}
		reported.RemoveFormers(p, func(host ft.HostID) bool { return host == unique.Host })
	}
}
