package leader

import (
	"fmt"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// A guest whose local disk has failed is called diskless. It runs on its replica alone, over the network. The leader switches
// it over, which means live-migrating it to the replica's host. It does so in every failover mode, because a switchover does
// not restart the guest, and any further fault would stop it.

// switchoverRetryDelay is the delay before a refused switchover of a guest with a failed disk is tried again.
const switchoverRetryDelay = 15 * time.Second

// moveDiskless begins the switchover of each guest whose own disk has failed.
func (d *decision) moveDiskless() {
	if !d.view.Majority || d.pauseText() != "" {
		return
	}
	for _, record := range d.state.Ledger.FailoverRecords {
		if !record.Diskless || record.FailoverInProgress() {
			continue
		}
		if last := record.Failover; last != nil && last.End() == ft.EndVoid && d.ago(last.Ended) < switchoverRetryDelay {
			continue
		}
		if a := d.assess(record.Pair); a.canSwitch() && d.cpuAllows(a.proposedFailover()) {
			f := a.proposedFailover()
			f.Planned, f.Switch = true, true
			d.propose(ledger.Entry{Kind: ledger.EntryFailover, Failover: &f, AuditInfo: ft.AuditInfo{Reason: fmt.Sprintf("its disk on %s has failed", f.From)}})
		}
	}
}

// canSwitch reports whether the guest still has the process that writes to its replica, both hosts are reporting, and the
// replica's host has the memory for the guest.
func (a *Assessment) canSwitch() bool {
	if !a.primaryActive() || a.target == nil || a.checkMemory() != nil {
		return false
	}
	return hasReported(a.primary.host) && a.primary.metadata().NewestReplica() == a.target.generation() && a.target.getsHeartbeats()
}

// diskAlarmText returns the alarm text for an instance whose disk has failed or accepts no writes, and otherwise an empty string.
func diskAlarmText(host ft.HostID, g ft.Guest) string {
	var diskErr string
	if r := g.Pair.Replication; r != nil {
		diskErr = r.LocalDiskFailure
	}
	what := fmt.Sprintf("a disk of %s on %s has failed (%s)", g.Name, host, diskErr)
	switch {
	case diskErr != "" && g.Pair.Role == ft.RoleSecondary:
		return fmt.Sprintf("%s. The guest has moved off that host. Repair the disk, and then delete the stale copy: ftctl discard %s %s", what, text.Shell(g.Name), host)
	case diskErr != "" && g.State.Active():
		return fmt.Sprintf("%s. The guest depends on its replica on %s; move it there: ftctl switch %s", what, g.Pair.Replication.Peer.Host, text.Shell(g.Name))
	case diskErr != "":
		return fmt.Sprintf("%s. Its images there are stale, so start it from its replica: ftctl failover %s", what, text.Shell(g.Name))
	case g.Health != nil && g.Health.LocalDiskError != "":
		return fmt.Sprintf("the disk of %s on %s is not accepting writes (%s). Free up space there and run virsh resume %s, or move the guest: ftctl switch %s",
			g.Name, host, g.Health.LocalDiskError, text.Shell(g.Name), text.Shell(g.Name))
	}
	return ""
}
