package view

import (
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// diskAlarm returns the alarm about an instance whose disk has failed or accepts no writes. Its text is empty if there is no such
// problem. The alarm is critical if the guest cannot continue from a replica.
func diskAlarm(host ft.HostID, g *ft.Guest) ft.Alarm {
	alarm := ft.Alarm{Code: ft.AlarmDisk, Host: host, Pair: g.Pair.Name, Text: diskAlarmText(host, g)}
	if alarm.Text != "" && hasOnlyFailingDisk(*g) {
		alarm.Code = ft.AlarmIOError
		alarm.Text = fmt.Sprintf("a disk of %s on %s is failing (%s), and the guest has no replica in sync. Repair the disk or free up space, and then run %s",
			g.Name, host, g.Health.LocalDiskError, ioErrorRemedy(*g))
	}
	return alarm
}

// hasOnlyFailingDisk reports whether a mirrored guest has a failing disk, and no replica on which it could continue.
func hasOnlyFailingDisk(g ft.Guest) bool {
	if g.Health == nil || g.Health.LocalDiskError == "" || !g.Pair.Mechanism.Has(ft.DiskReplica) {
		return false
	}
	inSync := g.Health.Protection == ft.ProtectionProtected || g.Health.Protection == ft.ProtectionMoving
	return !inSync && g.Pair.State() != ft.Diskless
}

// ioErrorRemedy returns the command that makes a guest work again once its disk is repaired. A guest that the error has not
// paused has received it.
func ioErrorRemedy(g ft.Guest) string {
	if g.State == ft.GuestPaused {
		return "virsh resume " + text.Shell(g.Name)
	}
	return "ftctl reboot " + text.Shell(g.Name)
}

// diskAlarmText returns the alarm text for an instance whose disk has failed or accepts no writes, and otherwise an empty string.
func diskAlarmText(host ft.HostID, g *ft.Guest) string {
	var diskErr string
	if r := g.Pair.Replication; r != nil {
		diskErr = r.LocalDiskFailure
	}
	what := ""
	if diskErr != "" {
		what = fmt.Sprintf("a disk of %s on %s has failed (%s)", g.Name, host, diskErr)
	}
	switch {
	case diskErr != "" && g.Pair.Role == ft.RoleSecondary:
		return fmt.Sprintf("%s. The guest has moved off that host. Repair the disk, and then delete the stale copy: ftctl discard %s %s", what, text.Shell(g.Name), host)
	case diskErr != "" && g.State.Active() && g.Breakdown != ft.BreakdownNone: // The guest's status has the remedy.
		return what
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
