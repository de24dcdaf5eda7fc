package failback

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

// checkLeavesNoSnapshots returns an error if a guest's failback would leave its snapshots behind without an operator's permission.
// Snapshots that the guest has regained on its way do not count, because they have been left behind before.
func (a *advisor) checkLeavesNoSnapshots(record ft.FailoverRecord) error {
	if record.Failback.Open() {
		last := lastSwitchover(record)
		if record.Failback.LeaveSnapshots || last != nil && last.Phase == ft.FailoverDone {
			return nil
		}
	}
	snapshots := a.View.ProtectedPair(record.Pair).Protection.SnapshotsThatHoldIt()
	if snapshots.Count == 0 {
		return nil
	}
	return reasons.FailbackLeavesSnapshots.With(snapshots, record.Host, a.PairNow(record.Pair).Called())
}
