package assess

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// This file determines why a protected guest is not running. The difference matters because a guest that an administrator has
// stopped on purpose must not be failed over automatically. The reason comes from the host's report or, if there is none, from
// the guest's last known state in the ledger (the replicated cluster state).

// lastStop returns why the guest was not running when its host last reported to any leader. It also returns since when, or the zero
// time if that is unknown.
func (a *Assessment) lastStop() (ft.Stop, time.Time) {
	return a.StopOf(a.Primary(), a.primaryHost)
}

// StopOf returns why, and since when, the guest is stopped on the given host. domain is the guest's domain there. It may have
// no metadata, and it is None if the host does not report it.
func (a *Assessment) StopOf(domain reported.Instance, host ft.HostID) (ft.Stop, time.Time) {
	lastKnown := a.record.LastKnown
	if lastKnown.Host != host {
		lastKnown = ft.LastKnownGuest{Host: lastKnown.Host} // the recorded stop was on another host, and the guest has run since
	}
	if a.lostDuringRollback(domain, lastKnown) || a.CountsAsDownWithHost() || a.isLostAfterStart(host) {
		return ft.StopNone, time.Time{}
	}
	if host == a.primaryHost && a.hasStoppedUnreported() {
		return ft.StopFoundOff, time.Time{}
	}
	if !domain.IsReported() {
		return lastKnown.Stopped, lastKnown.Since
	}
	stop := lastKnown.StopOf(*domain.Guest)
	if a.target != nil && !a.targetIsDiskReplica() && !domain.Guest.StopUnknown {
		stop = domain.Guest.Stopped // a COLO secondary must take over, unless the host says that the stop was intended
	}
	if stop != lastKnown.Stopped {
		return stop, time.Time{}
	}
	return stop, lastKnown.Since
}

// hasStoppedUnreported reports whether the guest may have been stopped on purpose after the last report of its host, which is now
// unreachable. The guest's relay announces a clean exit to the replicas, and needs no agent for that. It cannot tell whether the
// guest's owner or a signal has caused the exit.
//
// The process also exits cleanly when its host shuts down, when a switchover ends it, and when it is terminated after a breakdown.
// The leader knows of those beforehand, and they do not count.
func (a *Assessment) hasStoppedUnreported() bool {
	lastKnown := &a.record.LastKnown
	if !a.TargetIsRequired() || a.target.SourceHost() != a.primaryHost {
		return false
	}
	isAnnounced := lastKnown.StoppedUnreported || a.target.Health().GuestExited
	if !isAnnounced || a.target.GetsHeartbeats() || !a.hostIsUnreachable() {
		return false
	}
	reported := a.Primary().Guest
	hasOtherCause := lastKnown.LeftBehind || a.record.FailoverInProgress() || reported.Breakdown != ft.BreakdownNone
	return !hasOtherCause && !lastKnown.Stopped.IsOff() && !reported.Stop().IsOff()
}

// riskOfWaivedConsent returns a warning if a guest has stopped without a report from its agent. The agent may have been dead, and
// an operator may have started the guest again without it. Only the guest's host knows, and it reports that when it returns.
func (a *Assessment) riskOfWaivedConsent() ft.Reason {
	if a.riskOfIntendedStop().IsZero() || !a.hasStoppedUnreported() {
		return ft.Reason{}
	}
	if a.target.Metadata().Copied() == 0 || !a.riskOfRestart().IsZero() {
		return ft.Reason{}
	}
	return reasons.MayHaveBeenStartedAgain.With(a.target.Host.Host)
}

// lostDuringRollback reports whether the guest's host was lost while a rollback to a restore point was stopping the guest. The
// operator wants such a guest to run, so it is treated like a guest that was running: it is reported as down, and failed over
// without --force.
func (a *Assessment) lostDuringRollback(domain reported.Instance, lastKnown ft.LastKnownGuest) bool {
	rollingBack := lastKnown.RollingBack
	if domain.IsReported() {
		rollingBack = domain.Guest.RollingBack
	}
	return rollingBack && a.hostIsUnreachable()
}

// riskOfIntendedStop describes what a failover would do to a guest that was stopped on purpose, and returns no reason for any other
// guest. Only an operator may fail over such a guest.
func (a *Assessment) riskOfIntendedStop() ft.Reason {
	stop, since := a.lastStop()
	if !stop.Intentional() || a.isGoneFromPrimaryHost() {
		return ft.Reason{}
	}
	stopped := reasons.StoppedBeforeFailover.With(stop, a.primaryHost)
	if !since.IsZero() {
		stopped = reasons.StoppedBeforeFailoverAt.With(stop, a.primaryHost, a.formatDate(since))
	}
	switch {
	case !a.targetIsDiskReplica():
		return reasons.FailoverWouldResume.With(stopped)
	case stop == ft.StopShutOff, stop == ft.StopDestroyed, stop.Accidental():
		return reasons.FailoverWouldStart.With(stopped)
	}
	return reasons.FailoverWouldLoseMemory.With(stopped)
}

// formatDate formats a time of the ledger in the leader's time zone.
func (a *Assessment) formatDate(at time.Time) string {
	at = at.In(a.now.Location())
	return ft.ZonedTime(at) + at.Format(" (2 Jan)")
}
