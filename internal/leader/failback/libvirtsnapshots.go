package failback

import (
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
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
	return fmt.Errorf("its snapshots (%v) would stay on %s; delete them, or run ftctl failback %s --leave-snapshots",
		snapshots, record.Host, text.Shell(a.PairNow(record.Pair).Called()))
}
