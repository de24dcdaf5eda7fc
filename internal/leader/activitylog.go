package leader

import (
	"time"

	"ftagent/internal/ft"
)

// An activity log records which regions of a guest's disks are being written, so that after a crash only those regions must be
// copied to the replica. A replica that was resynced in this way is verified soon afterwards, regardless of the schedule. The
// verification compares all data, and so finds changes that no log can record, such as a write to a block device while its
// guest was down.

const (
	// logResyncVerifyDelay is the delay between such a resync and its verification. It leaves the disks' bandwidth to the other
	// resyncs after the same crash.
	logResyncVerifyDelay = time.Hour
	// logResyncVerifyDeadline is the time after such a resync from which its verification starts even outside verify.windows.
	logResyncVerifyDeadline = 23 * time.Hour
)

// recordActivityLog adds two facts to the protection status of a mirrored guest: when a replica was last resynced from an
// activity log, and how much would have to be resynced if the guest's host crashed now.
func recordActivityLog(p *ft.Pair, protection *ft.PairProtection, all []reportedInstance, primary *reportedInstance) {
	for _, instance := range all {
		if at := instance.metadata().LogResync; at > 0 && time.Unix(at, 0).After(protection.LogResync) {
			protection.LogResync = time.Unix(at, 0).UTC()
		}
	}
	if primary == nil || !primary.hostIsAlive() || !primary.guest.State.Active() {
		return
	}
	if health := primary.guest.Health; health != nil && health.Log != nil && !protection.Shared {
		protection.Log, protection.CrashCost = health.Log, new(ft.CrashCostOf(health.Log, p.CopyGiB))
	}
}

// isDue reports whether the verification of a replica should begin now. last is the start of its last verification, and
// logResync is the time of its last resync from an activity log. Either may be zero.
func (s Verify) isDue(now, last, logResync time.Time) bool {
	inWindow := len(s.Windows) == 0
	for _, w := range s.Windows {
		inWindow = inWindow || w.Contains(now)
	}
	if since := now.Sub(logResync); last.Before(logResync) && since >= logResyncVerifyDelay {
		return inWindow || since >= logResyncVerifyDeadline
	}
	if s.Every == 0 || !inWindow {
		return false
	}
	return last.IsZero() || now.Sub(last) >= s.Every
}
