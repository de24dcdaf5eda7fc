package status

import (
	"cmp"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/monitor/summary"
)

// Normal operations, such as a switchover or the creation of a replica, can make a mirrored guest look degraded for a moment.
// This file names the operation in the guest's status, so that operators do not take it for a fault. It runs after the
// protection level and the advice have been set, and may replace them.

// recordUnderWay adds the operation in progress, such as a switchover or a move, to the status of a running mirrored guest. It
// also adds why the last attempt to create a replica failed.
func (c *statusBuilder) recordUnderWay() {
	guest, f := &c.guestStatus, c.assessment.Record().Failover
	m, run := c.lastMove()
	isCreatingReplica := run.Phase == ft.MoveIntent && m.From == "" // MoveIntent: the move is in progress
	isDegraded := guest.Protection == overview.ProtectionLevelDegraded && !guest.IsReplicated()
	switch {
	case !c.pairStatus.Mechanism.Has(ft.DiskReplica):
	case isDegraded && c.assessment.Record().FailoverInProgress() && f.Switch:
		guest.SetReason(ft.JoinReasons("; ", reasons.SwitchingOver.With(f.To), guest.Explanation.Reason))
	case isDegraded && isCreatingReplica && c.healthLags():
		guest.Protection = overview.ProtectionLevelSyncing
		guest.SetReason(reasons.NewReplicaUnconfirmed.With())
		guest.SetDetail(ft.Reason{})
		guest.Help = overview.Command{}
	case isDegraded && c.resumesAfterBackup() && c.lastFailure(run) == "":
		guest.Protection = overview.ProtectionLevelSyncing
		guest.SetReason(reasons.ResyncAfterBackup.With())
		guest.SetDetail(ft.Reason{})
		guest.Help = overview.Command{}
	case guest.Protection == overview.ProtectionLevelSyncing, isDegraded && len(c.pairStatus.Secondaries) == 0:
		if why := c.lastFailure(run); why != "" && !c.protection.Uncompared && !mentionsFailure(guest.Reason, why, m.To) {
			guest.SetReason(reasons.LastAttemptFailed.With(guest.Explanation.Reason, why))
		}
	case guest.IsReplicated():
		c.recordHarmlessWork(m, run)
	}
}

// recordHarmlessWork names an operation during which the guest keeps a replica in sync. It replaces any other advice.
func (c *statusBuilder) recordHarmlessWork(m ft.Move, run ft.MoveRun) {
	guest, f := &c.guestStatus, c.assessment.Record().Failover
	var help overview.Command
	switch {
	case c.domain.Guest.Saving:
		guest.SetDetail(reasons.SavingMemory.With())
	case c.assessment.Record().FailoverInProgress() && f.Switch, c.assessment.IsSwappingRoles():
		guest.SwitchingTo = f.To
		guest.SetDetail(reasons.SwitchingOver.With(f.To))
	case run.Phase == ft.MoveIntent && m.From != "" && m.Destination() != "":
		guest.SetDetail(reasons.ReplicaMoving.With(m.From, m.To))
	case c.awaitsSwitchover(m, run):
		guest.SetDetail(reasons.AwaitsSwitchover.With(m.To, guest.Name))
		help.Line = commandOf(guest.Explanation.Detail)
	default:
		return
	}
	guest.Help = help
}

// mentionsFailure reports whether a reason already says why an attempt on a host has failed. It compares texts, because the ledger
// stores a failure as text, and reasons of several kinds may contain it.
func mentionsFailure(reason, why string, host ft.HostID) bool {
	return strings.Contains(reason, strings.TrimPrefix(why, "on "+string(host)+", "))
}

// healthLags reports whether the health that the guest's host reports is from before the guest got its replica.
func (c *statusBuilder) healthLags() bool {
	if c.protectionIsUnreported {
		return true
	}
	return c.domain.IsReported() && c.domain.StoredState().HasReplica() && c.domain.Health().Mode == "none" // QEMU replicates nothing
}

// resumesAfterBackup reports whether replication was suspended by an operator, as is done for a backup, the suspension has
// ended, and nothing blocks the resync.
func (c *statusBuilder) resumesAfterBackup() bool {
	s, repair := c.domain.Metadata().Suspended, c.cluster.State.Repairs[c.pairStatus.Name]
	backupEnded := s != nil && s.By != "" && s.Over(c.cluster.Now)
	if !backupEnded || c.guestStatus.Cause != "" || c.pairStatus.Status != ft.PairUnprotected {
		return false
	}
	return repair.WaitReason.IsZero() && c.cluster.State.HoldReason.IsZero() || repair.ResyncsTo != ""
}

// lastMove returns the guest's last started move in the newest run, or zero values if there is none.
func (c *statusBuilder) lastMove() (ft.Move, ft.MoveRun) {
	if i, ok := c.moves[c.pairStatus.Name]; ok {
		run := c.cluster.State.Ledger.Run
		return run.Plan.Moves[i], run.Moves[i]
	}
	return ft.Move{}, ft.MoveRun{}
}

// lastFailure returns why the last attempt to give the guest a replica has failed, or an empty string.
func (c *statusBuilder) lastFailure(run ft.MoveRun) (why string) {
	if run.Phase == ft.MoveWaiting || run.Phase == ft.MoveFailed {
		why = run.Detail
	}
	return cmp.Or(why, c.cluster.OpenRequest(c.pairStatus.Name).Why)
}

// awaitsSwitchover reports whether a move has made a replica for a switchover, which has not begun since.
func (c *statusBuilder) awaitsSwitchover(m ft.Move, run ft.MoveRun) bool {
	if run.Phase != ft.MoveDone || !m.BeforeSwitchover || c.assessment.Record().Failback.Open() {
		return false
	}
	if c.guestStatus.Host == m.To || !summary.SetOf(c.pairStatus).On(m.To) {
		return false
	}
	f := c.assessment.Record().Failover
	return (f == nil || f.At.Before(run.Ended)) && !c.wasCancelled(m, run)
}

// wasCancelled reports whether an operator has cancelled a move's plan, or the operation for which it was made. Ctrl-C does not count,
// because the operator is then told to continue the move.
func (c *statusBuilder) wasCancelled(m ft.Move, run ft.MoveRun) bool {
	l := c.cluster.State.Ledger
	if l.Run.Cancelled(m.ID) {
		return true
	}
	return slices.ContainsFunc(l.Tasks, func(t ledger.Task) bool {
		if t.Cancel == nil || !t.Cancel.StopsWork {
			return false
		}
		mayBeOfGuest := t.Pair == m.Pair || t.Pair == "" // A task for several guests names none of them after its end.
		hadEnded := !t.Running() && !t.Ended.After(run.Started)
		return mayBeOfGuest && !hadEnded && !t.At.After(run.Started)
	})
}
