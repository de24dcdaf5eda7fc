package view

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

// diskAlarms returns the alarm about an instance whose disk has failed or accepts no writes, or nil. The alarm is critical if the
// guest cannot continue from a replica.
func diskAlarms(host ft.HostID, g *ft.Guest) []ft.Alarm {
	code, why := ft.AlarmDisk, diskProblem(host, g)
	if why.IsZero() {
		return nil
	}
	if hasOnlyFailingDisk(*g) {
		code, why = ft.AlarmIOError, onlyDiskProblem(host, g)
	}
	return []ft.Alarm{{Code: code, Host: host, Pair: g.Pair.Name, Text: why.String()}}
}

// hasOnlyFailingDisk reports whether a mirrored guest has a failing disk, and no replica on which it could continue.
func hasOnlyFailingDisk(g ft.Guest) bool {
	if g.Health == nil || g.Health.LocalDiskError == "" || !g.Pair.Mechanism.Has(ft.DiskReplica) {
		return false
	}
	inSync := g.Health.Protection == ft.ProtectionProtected || g.Health.Protection == ft.ProtectionMoving
	return !inSync && g.Pair.State() != ft.Diskless
}

// onlyDiskProblem describes a guest that has only a failing disk. A guest that the error has not paused has received it, and must be
// rebooted.
func onlyDiskProblem(host ft.HostID, g *ft.Guest) ft.Reason {
	if g.State == ft.GuestPaused {
		return reasons.OnlyDiskFailingPaused.With(g.Name, host, g.Health.LocalDiskError)
	}
	return reasons.OnlyDiskFailing.With(g.Name, host, g.Health.LocalDiskError)
}

// diskProblem describes an instance whose disk has failed or accepts no writes, and otherwise returns no reason.
func diskProblem(host ft.HostID, g *ft.Guest) ft.Reason {
	if r := g.Pair.Replication; r != nil && r.LocalDiskFailure != "" {
		failure := reasons.LocalDiskFailed.With(g.Name, host, r.LocalDiskFailure)
		switch {
		case g.Pair.Role == ft.RoleSecondary:
			return reasons.FailedDiskLeftBehind.With(failure, g.Name, host)
		case !g.State.Active():
			return reasons.FailedDiskNeedsFailover.With(failure, g.Name)
		case g.Breakdown != ft.BreakdownNone: // The guest's status has the remedy.
			return failure
		}
		return reasons.FailedDiskNeedsSwitchover.With(failure, r.Peer.Host, g.Name)
	}
	if g.Health != nil && g.Health.LocalDiskError != "" {
		return reasons.DiskRefusesWrites.With(g.Name, host, g.Health.LocalDiskError)
	}
	return ft.Reason{}
}
