package assess

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// This file checks an operator's request to start, stop or otherwise control a mirrored guest. Such a request must go to the
// guest's primary host, which has its newest data, and must not interfere with a failover or switchover. FailoverRecord.FailoverInProgress
// reports whether one of those is open.

// PrimaryHost returns the host that has the newest data of a mirrored guest, and the guest as that host last reported it. It
// returns an error unless an operator may apply the given power action to the guest there now.
func PrimaryHost(now time.Time, s leader.State, v *ft.View, pair string, action wire.PowerAction) (ft.HostID, ft.Guest, error) {
	a := (&Cluster{Now: now, State: s, View: v}).Assess(pair)
	name := v.Snapshot.Called(pair)
	isOneGuest := a.pairInView != nil && !a.IsReplicatedPair()
	if !isOneGuest || !a.pairInView.Mechanism.Has(ft.DiskReplica) && !action.SetsAutostart() {
		return "", ft.Guest{}, reasons.PowerNeedsMirror.With(name).Fault(ft.FaultInput)
	}
	if action == wire.PowerStart && a.record.FailoverInProgress() {
		// If neither host of an open failover can start the guest, the old host tries first.
		if f := a.record.Failover; !f.Shared && !WhyNeitherCanStart(v, *f).IsZero() {
			return f.From, *v.Host(f.From).Guest(f.UUID), nil
		}
	}
	if why, cause := a.whyNotOnPrimaryHost(action == wire.PowerStart); !why.IsZero() {
		return "", ft.Guest{}, refusal(why, cause)
	}
	return a.primaryHost, *a.primary.Guest, nil
}

// CheckStartMemory returns an error if a guest that is shut off does not fit into the memory limit of its host, which might then kill
// guests that were healthy. As in a failover, the reserve counts as available. A guest that has crashed always fits, because its start
// only restores the previous state. starting has the UUIDs of other guests that the host has been ordered to start.
func CheckStartMemory(records []ft.FailoverRecord, v *ft.View, host ft.HostID, guest ft.Guest, starting []string) error {
	stop := ft.FailoverRecordOf(records, guest.Pair.Name).LastKnown.StopOf(guest)
	hasCrashed := stop == ft.StopCrashed || stop == ft.StopCrashedInPause
	if guest.State.Active() || hasCrashed {
		return nil
	}
	h := StartMemoryOf(v, records).Host(host)
	if h == nil {
		return nil
	}
	for _, uuid := range starting {
		if other := v.Host(host).Guest(uuid); other != nil && !other.State.Active() {
			h.Run(other.Demand.Compute())
		}
	}
	missing := ft.MiB(h.MissingToBoot(guest.Demand.Compute()).MemoryMiB)
	if missing == 0 {
		return nil
	}
	return refusal(reasons.StartExceedsMemory.With(guest.Called(), host, missing), ft.CauseNoMemory)
}

func refusal(why ft.Reason, cause ft.Cause) *ft.Fault {
	fault := why.Fault(ft.FaultRefused)
	fault.Cause = cause
	return fault
}

// OffAt returns the instance of a mirrored guest that was shut off on purpose and whose host is reporting, and otherwise nil.
// Only in this state does the host notice a change to the guest's images.
func OffAt(now time.Time, s leader.State, v *ft.View, pair string) *ft.Instance {
	a := (&Cluster{Now: now, State: s, View: v}).Assess(pair)
	stop, _ := a.lastStop()
	// false leaves out the additional checks for a start.
	if why, _ := a.whyNotOnPrimaryHost(false); !why.IsZero() {
		return nil
	}
	if a.PrimaryActive() || !stop.Intentional() || stop.Accidental() {
		return nil
	}
	return reported.InstanceOf(*a.primary)
}

// whyNotOnPrimaryHost returns why the guest cannot be operated on its primary host now, or no reason if it can. isStart adds
// the checks that keep a start from using stale disks or running the guest twice.
func (a *Assessment) whyNotOnPrimaryHost(isStart bool) (why ft.Reason, cause ft.Cause) {
	name := a.view.Snapshot.Called(a.pair)
	switch hv := a.view.Host(a.primaryHost); {
	case a.record.FailoverInProgress() && !(isStart && a.isComparingStoppedGuest()):
		return reasons.PowerDuringFailover.With(name, a.record.Failover.To), ft.CauseCatchingUp
	case a.pairInView.Conflict != "":
		return reasons.PowerInConflict.With(name, a.pairInView.Conflict), ""
	case hv == nil || hv.State == ft.StateDead:
		return reasons.LastHostLost.With(name, a.primaryHost), ft.CauseNoPrimaryHost
	case !reported.IsReporting(hv):
		return reasons.LastHostNotReporting.With(name, a.primaryHost), ft.CauseUnsettled
	case a.primary == nil && hv.Guest(a.record.UUID) != nil:
		return reasons.NewestDataUncertain.With(name, a.primaryHost), ft.CauseCatchingUp
	case a.primary == nil:
		return reasons.UndefinedOnLastHost.With(name, a.primaryHost), ft.CauseNoPrimaryHost
	case !isStart || a.PrimaryActive():
		return ft.Reason{}, ""
	case a.record.Diskless:
		return reasons.DiskFailedOnLastHost.With(name, a.primaryHost), ft.CauseNoPrimaryHost
	}
	if host := reported.ActiveOn(a.view, a.primary.Guest.UUID, func(s reported.Instance) bool {
		return reported.IsPausedPrimary(s.Guest) && s.StaleIn(a.record.Ownership)
	}); host != "" {
		return reasons.RunsOnOlderData.With(name, host, a.primaryHost), ""
	}
	return ft.Reason{}, ""
}

// isComparingStoppedGuest reports whether the switchover of a shut-off guest has been comparing its disks for a while. A start on the old
// host is then allowed, and ends the switchover. A switchover that has only just begun is left to finish.
func (a *Assessment) isComparingStoppedGuest() bool {
	f := a.record.Failover
	staysOnSource := a.primary != nil && a.primaryHost == f.From
	return f.Off && staysOnSource && a.now.Sub(f.At) > leader.ReportLagMax
}
