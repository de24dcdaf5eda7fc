package failback

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/stale"
)

// A failback puts a replica on the guest's preferred host, and so overwrites the guest's stale copy there. This file decides whether
// it may. A copy that may hold unique writes is set aside instead. Any other copy that ftctl discard --all would keep is given up
// only by an operator who has named the guest and has been warned.

// checkOldCopy returns an error if a guest's stale copy on its preferred host prevents its failback. mayOverwrite is the operator's
// permission. If the failback needs that permission, loss says why the copy may still be needed.
func (a *advisor) checkOldCopy(record ft.FailoverRecord, mayOverwrite bool) (loss ft.Reason, err error) {
	p, to := a.PairNow(record.Pair), record.Hosts.Preferred
	if p.HasSecondaryOn(to) || a.View.ProtectedPair(record.Pair).Protection.Shared {
		return ft.Reason{}, nil
	}
	if err := stale.CheckNoUniqueCopy(a.View, record.UUID, to); err != nil || reported.HasUniqueCopy(a.View, record.UUID, to) {
		return ft.Reason{}, err
	}
	for _, s := range a.staleSurvey.CopiesOn(to, record.UUID) {
		switch outcome := a.staleSurvey.DisposalOf(s); {
		case a.staleSurvey.IsSafeToDelete(s, outcome), a.isKeptOnlyForSnapshots(s, outcome):
		case mayOverwrite:
			loss = a.staleSurvey.ReasonFor(s, outcome)
		default:
			return ft.Reason{}, reasons.FailbackWouldOverwrite.With(p.Called(), to, a.staleSurvey.ReasonFor(s, outcome))
		}
	}
	return loss, nil
}

// isKeptOnlyForSnapshots reports whether a stale copy is a former replica that could be deleted if it had no snapshots. A failback
// does not harm those, because they stay either in the updated images or in images that the host keeps.
func (a *advisor) isKeptOnlyForSnapshots(s reported.StaleCopy, outcome stale.Disposal) bool {
	if outcome != stale.KeepSnapshots || s.StoredState() == ft.FormerPrimary {
		return false
	}
	return a.staleSurvey.ImageCheckOf(s).Finding == ft.ImageOwn && a.staleSurvey.IsSafeToDelete(s, stale.AwaitReplacement)
}
