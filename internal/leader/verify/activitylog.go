package verify

import (
	"time"

	"ftagent/internal/leader"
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

// isDue reports whether the verification of a replica should begin now. last is the start of its last verification, and
// logResync is the time of its last resync from an activity log. Either may be zero.
func isDue(s leader.Verify, now, last, logResync time.Time) bool {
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
