package switchover

import (
	"cmp"
	"errors"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/allowedhosts"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/restores"
	"ftagent/internal/leader/round"
)

// A planned failover is a switchover or a drill. It begins while the guest's host is alive, and must not lose a write. This file has
// the checks that it must pass, whether an operator requests it or a failback needs it.

// PlannedFailover returns the failover of a guest whose host is alive, or the reason why it is refused. The result is a
// switchover if the operator wants one and the pair's mechanism supports it, and otherwise a drill. The view must have the
// pair, and verdict must be about the intended target.
func PlannedFailover(l *ledger.Ledger, v *ft.View, name string, verdict assess.Verdict, switchover bool) (ft.Failover, error) {
	f := verdict.Failover
	status := wire.FailoverView{Pair: name, Record: l.FailoverRecord(name)}
	if protected := v.ProtectedPair(name); protected != nil {
		status.Protection = &protected.Protection
	}
	pair := ft.PairByName(v.Snapshot.Pairs, name)
	f.Switch = switchover && pair.Mechanism.Has(ft.Switchover)
	if err := restores.CheckNoRollback(v, status.Record.Host, status.Record.UUID); err != nil && switchover {
		return f, err
	}
	if err := allowedhosts.CheckSwitchover(v, pair, status.Record, f); err != nil {
		return f, err
	}
	if refusal := reported.CheckUpgraded(v, pair, f.To); refusal != nil && f.Switch {
		return f, refusal
	}
	if err := status.Protection.CheckCPU(pair.Called(), f.To); err != nil && f.Switch {
		return f, err
	}
	var err error
	if f.Switch && pair.Off != nil {
		f, err = stoppedSwitchover(v, f, pair, status)
	} else {
		f, err = runningFailover(v, f, verdict, status)
	}
	if err == nil {
		err = CheckNotMoving(l.Run, name)
	}
	if err == nil && !f.Off {
		err = checkMemoryToSwitch(l, v, f)
	}
	if err == nil {
		err = checkGroupNotMoving(l, &v.Snapshot, name)
	}
	return f, err
}

// runningFailover returns the planned failover of a running guest: a drill, which pauses the primary first, or a switchover. It
// returns a fault unless the guest is fully protected by the target, because a planned failover must not lose a write. The
// exception is a guest whose own disk has failed, which never counts as protected.
func runningFailover(v *ft.View, f ft.Failover, verdict assess.Verdict, status wire.FailoverView) (ft.Failover, error) {
	f.Planned = true
	pair := ft.PairByName(v.Snapshot.Pairs, status.Pair)
	var why ft.Reason
	cause := ft.Cause("")
	switch {
	case !v.Unsettled.IsZero():
		why, cause = reasons.SwitchAwaitsView.With(v.Unsettled), ft.CauseUnsettled
	case status.Protection == nil:
		why = reasons.ReplicatedHasNoDrill.With(status.Pair)
	case pair != nil && pair.Mechanism.Has(ft.DiskReplica) && !f.Switch:
		why = reasons.MirroredHasNoDrill.With()
	case status.Protection.Suspended != nil:
		why = ft.Verbatim(status.Protection.Suspended.String())
	case !verdict.Alive || f.To == "":
		why, cause = ft.FirstReason(verdict.WhyUnsafe(), reasons.NotKnownToRun.With()), ft.CauseCatchingUp
	case status.Protection.Unready != "":
		why = status.Protection.WhyUnready
	case status.Protection.State != ft.ProtectionProtected && !status.Record.Diskless:
		why, cause = reasons.SwitchNeedsProtection.With(status.Protection.State), unprotectedCause(status.Protection.State)
	case status.Protection.ReplicaOn(f.To).Reason != "" && !status.Record.Diskless: // Another replica protects the guest, but the target does not.
		why, cause = status.Protection.ReplicaOn(f.To).Why, ft.CauseCatchingUp
	// The target is not the replica that currently protects the guest.
	case f.ReplicaGeneration == 0 && f.Generation != status.Protection.Generation:
		why, cause = reasons.SwitchAwaitsReplicaMove.With(), ft.CauseInPlan
	}
	if why.IsZero() {
		return f, nil
	}
	guest := v.Snapshot.Called(status.Pair)
	if f.Switch {
		return f, reasons.CannotSwitch.With(guest, why).Fault(ft.FaultRefused).WithCause(cause)
	}
	return f, reasons.CannotDrill.With(guest, why).Fault(ft.FaultRefused).WithCause(cause)
}

// unprotectedCause returns the cause code for refusing a pair in the given state. The code tells clients that waiting will
// help. It is empty if waiting will not.
func unprotectedCause(p ft.Protection) ft.Cause {
	switch p {
	case ft.ProtectionSeeding, ft.ProtectionMoving:
		return ft.CauseInPlan
	case ft.ProtectionUnknown:
		return ft.CauseCatchingUp
	case ft.ProtectionProtected, ft.ProtectionUnprotected, ft.ProtectionDegraded:
	}
	return ""
}

// stoppedSwitchover returns the switchover of a guest that is shut off, or the reason why it is refused.
func stoppedSwitchover(v *ft.View, f ft.Failover, pair *ft.Pair, status wire.FailoverView) (ft.Failover, error) {
	f.Planned = true
	f.Off = true
	f.Without = nil
	if status.Record.LastKnown.Stopped == ft.StopSaved {
		return f, ft.KeepsSavedMemory(pair.Called(), pair.Off.Host)
	}
	var why ft.Reason
	var cause ft.Cause
	switch replica := reported.OrDead(v.Host(f.To), f.To).Guest(f.UUID); {
	case !v.Unsettled.IsZero():
		why, cause = reasons.SwitchAwaitsView.With(v.Unsettled), ft.CauseUnsettled
	case replica == nil || !pair.HasSecondaryOn(f.To) || f.From != pair.Off.Host:
		why, cause = reasons.NoReplicaToSwitchTo.With(), ft.CauseCatchingUp
	case reported.StateOf(v, f.To) != ft.StateAlive:
		why = reasons.SwitchTargetSilent.With(f.To)
	case replica.Unready != "":
		why = reasons.SwitchTargetUnready.With(f.To, replica.Unready)
	default:
		return f, nil
	}
	return f, reasons.CannotSwitchOff.With(pair.Called(), why).Fault(ft.FaultRefused).WithCause(cause)
}

// checkMemoryToSwitch refuses a switchover to a host that does not have the memory to run the guest.
func checkMemoryToSwitch(l *ledger.Ledger, v *ft.View, f ft.Failover) error {
	err := assess.CheckSwitchoverMemory(l.FailoverRecords, v, f)
	if err == nil {
		return nil
	}
	return reasons.NoMemoryToSwitch.With(v.Snapshot.Called(f.Pair), err).Fault(ft.FaultRefused)
}

// checkGroupNotMoving returns an error while another member of the pair's group is being moved. That member may pause for a
// moment, and two members must not be paused at once.
func checkGroupNotMoving(l *ledger.Ledger, s *ft.Snapshot, pair string) error {
	p := ft.PairByName(s.Pairs, pair)
	if p == nil || p.Primary == nil {
		return nil
	}
	if other := round.MemberOnTheWay(s, l.Run, l.FailoverRecords, p.Primary.UUID); other != "" {
		return reasons.GroupMemberMoving.With(other).Fault(ft.FaultRefused).WithCause(ft.CauseInPlan)
	}
	return nil
}

// CheckNotMoving returns an error if the running plan has a move of the pair that has not ended. run may be nil.
func CheckNotMoving(run *ft.Run, pair string) error {
	if run == nil || run.Outcome != ft.RunRunning {
		return nil
	}
	for i, m := range run.Plan.Moves {
		if m.Pair == pair && !run.Moves[i].Phase.Ended() {
			return BusyFault(run)
		}
	}
	return nil
}

// BusyFault returns the fault for a request that must wait for a run, which may be nil.
func BusyFault(run *ft.Run) error {
	return whyBusy(run).Fault(ft.FaultRefused).WithCause(ft.CauseInPlan)
}

func whyBusy(run *ft.Run) ft.Reason {
	if run == nil {
		return reasons.SomePlanRunning.With(ledger.ErrBusy)
	}
	s := run.Summary()
	switch {
	case run.Cancel != nil:
		return reasons.PlanStillFinishing.With(s.Plan)
	case s.By != "":
		return reasons.PlanOfUserRunning.With(s.Plan, s.By, s.Done, phrase.Count(s.Moves, "move"))
	}
	return reasons.PlanRunning.With(s.Plan, s.Done, phrase.Count(s.Moves, "move"))
}

// CheckMovable returns an error if a guest cannot be moved in its present state.
func (c *Checker) CheckMovable(record ft.FailoverRecord) error {
	if err := restores.CheckNoRollback(c.View, record.Host, record.UUID); err != nil {
		return err
	}
	p := c.PairNow(record.Pair)
	switch stopped := record.LastKnown.Stopped; {
	case p.Conflict != "":
		return ft.Verbatim(p.Conflict)
	case p.Primary == nil:
		return reasons.MoveNeedsRunningGuest.With()
	case reported.StateOf(c.View, p.Primary.Host) != ft.StateAlive:
		return reasons.MoveNeedsLiveHost.With(p.Primary.Host, reported.StateOf(c.View, p.Primary.Host))
	case stopped == ft.StopPaused, stopped == ft.StopSuspended, stopped == ft.StopSaved:
		return reasons.MoveNeedsResume.With(stopped)
	case p.Suspended != "":
		return ft.Verbatim(p.Suspended)
	}
	return nil
}

// To returns the switchover of a guest to its replica on a host, or the reason why ftctl switch would refuse it.
func (c *Checker) To(pair string, to ft.HostID) (ft.Failover, error) {
	return PlannedFailover(&c.State.Ledger, c.View, pair, assess.JudgeTo(c.Now, c.State, c.View, pair, to), true)
}

// WhyRefused returns the reason of a refusal, without its hint.
func WhyRefused(err error) ft.Reason {
	if fault, ok := errors.AsType[*ft.Fault](err); ok {
		return ft.Reported(cmp.Or(fault.ReasonCodes...), fault.Text)
	}
	return ft.ReasonOf(err)
}
