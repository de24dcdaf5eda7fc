package leader

import (
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/monitor/summary"
)

// A host that cannot start a guest "withdraws" the start: it gives up without having the replica marked as outdated, and
// reports libvirt's reason. The leader commits the withdrawal to the guest's last known state in the ledger (the replicated
// cluster state), and can then fail the guest over although its host is alive. The target is the replica that would take over.
// DESIGN.md lists the rules under "A guest that its host cannot start".

// changeReportDelay is how long a host may take to report that an administrator has changed a shut-off guest. The start may
// have failed because of that very change, and an automatic failover must not undo it.
const changeReportDelay = 5 * time.Second

// startFailureOn returns why a host cannot start a guest, or nil if no start has failed. It ignores the last report of an
// unreachable host.
func startFailureOn(hv *ft.HostView, uuid string) *ft.StartFailure {
	if !hasReported(hv) {
		return nil
	}
	if g := hv.Guest(uuid); g != nil {
		return g.StartFailure
	}
	return nil
}

// HasWithdrawn reports whether a host says that it has withdrawn the start of a guest.
func HasWithdrawn(v *ft.View, h ft.HostID, uuid string) bool {
	return startFailureOn(v.Host(h), uuid) != nil
}

// startWasWithdrawn reports whether the guest's host has withdrawn its start, so that a replica may take over. This is safe because the
// host lets no new process run until the replica is outdated, and the ledger accepts either that or the failover. A guest with
// shared disks does not qualify, because virsh start would open those disks without asking the leader.
func (a *Assessment) startWasWithdrawn() bool {
	if a.primary == nil || a.primary.guest.StartFailure == nil || !isReporting(a.primary.host) {
		return false
	}
	return a.targetIsRequired() && !a.record.Diskless && !onSharedStorage(a.target.guest)
}

// judgeWithdrawn completes the verdict on a guest whose start was withdrawn.
func (a *Assessment) judgeWithdrawn(verdict Verdict) Verdict {
	verdict.Alive = false
	verdict.StartFailure = a.primary.guest.StartFailure
	verdict.ForceReason = joinReasons(verdict.Changes, a.riskOfRestart())
	verdict.StaysOnHost = !a.target.isReady() || a.now.Sub(a.record.LastKnown.Since).Abs() < changeReportDelay
	verdict.Safety = safetyBy(a.checkCluster(), a.checkWithdrawn())
	return verdict
}

// checkWithdrawn returns nil if the guest's host, the ledger and the target all agree that the attempt to start the guest is
// over.
func (a *Assessment) checkWithdrawn() error {
	switch {
	case a.primaryActive():
		return fmt.Errorf("%s is trying to start it again", a.primaryHost)
	case !a.withdrawalCommitted():
		return fmt.Errorf("the cluster state has not recorded yet that %s cannot start it", a.primaryHost)
	case a.checkTarget() != nil:
		return fmt.Errorf("its replica on %s has not yet detected that the guest has stopped", a.target.host.Host)
	}
	return nil
}

// withdrawalCommitted reports whether the guest's last known state in the ledger contains everything that its host reports
// about the failed start.
func (a *Assessment) withdrawalCommitted() bool {
	lastKnown := a.record.LastKnown
	if lastKnown.Host != a.primaryHost || lastKnown.Stopped != lastKnown.StopOf(*a.primary.guest) {
		return false
	}
	return lastKnown.Unwatched == unwatchedAfter(lastKnown, *a.primary)
}

// unwatchedAfter returns the next value of LastKnownGuest.Unwatched, which says whether the guest may have written without its
// replicas. After each boot a host is up without its agent for a while, and only that host can tell whether the guest ran in
// that time. The host reports this together with a failed start.
func unwatchedAfter(lastKnown ft.LastKnownGuest, guest reportedInstance) bool {
	failure := startFailureOn(guest.host, guest.guest.UUID)
	switch {
	case failure == nil:
		return lastKnown.Unwatched
	case !guest.storedState().HasReplica(): // the ledger may not know that the guest has dropped its replicas, for example after ftctl standalone
		return true
	case failure.OwnWrites == ft.OwnWritesUnknown:
		return lastKnown.Unwatched
	}
	return failure.OwnWrites != ft.OwnWritesNone
}

// whyNeitherCanStart returns both reasons if neither the source nor the target of a failover can start the guest, and otherwise an
// empty string. Such a failover stays open, because failing it would outdate the target, which may have the only remaining
// images.
func whyNeitherCanStart(v *ft.View, f ft.Failover) string {
	source, target := startFailureOn(v.Host(f.From), f.UUID), startFailureOn(v.Host(f.To), f.UUID)
	if source == nil || target == nil {
		return ""
	}
	return source.Text(f.From) + ", and " + target.Text(f.To)
}

// awaitsRepair reports whether both hosts of a failover have tried and failed to start the guest. The leader then does not ask
// the target again until an operator requests a start.
func (d *decision) awaitsRepair(f ft.Failover) bool {
	return whyNeitherCanStart(d.view, f) != "" && d.state.Replies.forFailover(f).failures > 0
}

// repairText is the alarm for a failover that awaits a repair.
func (d *decision) repairText(f ft.Failover) string {
	return fmt.Sprintf("%s is down, because %s. Repair either host, and run %s", f.Domain, whyNeitherCanStart(d.view, f), startCommand(f.Domain))
}

func startCommand(guest string) string { return summary.Command("ftctl start", guest, "") }

// Stalled reports whether the guest is being failed over from the requesting host, and the target cannot start it. The
// requesting host should then try to start the guest itself, because the failover must not be abandoned in favour of a host
// that cannot start it either.
func (c Claim) Stalled() bool {
	f := c.record.Failover
	if !c.record.FailoverInProgress() || f.UUID != c.Instance.UUID || f.From != c.Instance.Host {
		return false
	}
	if f.Kind() != ft.FailoverAfterLoss || f.Shared {
		return false
	}
	return startFailureOn(c.view().Host(f.To), f.UUID) != nil
}

// Fenced reports whether the ledger still records the requesting host as fenced or as gone for good.
func (c Claim) Fenced() bool {
	known := &c.ledger.Controls
	return known.Fence(c.Instance.Host) != nil || known.Forgot(c.Instance.Host)
}

// findStartRecovery sets why the guest's primary host cannot start it, and how the guest can be recovered.
func (c *statusBuilder) findStartRecovery(failure ft.StartFailure) {
	guest, a := &c.guestStatus, c.assessment
	guest.Reason, guest.StartError = failure.Text(a.record.Host), failure.Reason
	adviseRepair := func(detail string) {
		guest.Recovery = ft.RecoveryRepair
		guest.Detail = detail
		guest.Help = ft.Command{Line: startCommand(guest.Name)}
	}
	switch f := a.record.Failover; {
	case a.record.FailoverInProgress() && c.decision.awaitsRepair(*f) && c.decision.whyTryNextReplica(*f) == "":
		guest.Reason = whyNeitherCanStart(a.view, *f)
		adviseRepair("repair either host first")
	case a.record.FailoverInProgress():
		guest.Recovery, guest.Detail = ft.RecoveryAutomatic, "it is being started on "+string(f.To)
		if stateOf(a.view, f.To) != ft.StateAlive || a.state.Replies.forFailover(*f).failures >= failuresMax {
			guest.RecoveryStatus = c.decision.recovery(a)
		}
	case !a.kind().Has(ft.DiskReplica) && a.target != nil:
		guest.RecoveryStatus = c.decision.recovery(a)
	case !a.kind().Has(ft.DiskReplica):
		adviseRepair("fix the problem first")
		guest.Help = virshStart(c.domain)
	case a.whyOnlyOnPrimaryHost() != "":
		adviseRepair(fmt.Sprintf("%s, so repair %s first", a.whyOnlyOnPrimaryHost(), a.primaryHost))
	case !a.withdrawalCommitted():
		guest.Recovery, guest.Detail = ft.RecoveryAutomatic, "the leader is looking for another host"
	default:
		verdict := a.verdict()
		verdict.Safety = safetyBy() // the checks that still fail will pass in a moment
		guest.RecoveryStatus = c.decision.failoverRecovery(a, verdict)
		if c.protection.DefinitionChanges != "" {
			guest.Help.Line = summary.Command("ftctl failover", guest.Name, " --force --outdated")
		}
	}
}

// whyOnlyOnPrimaryHost returns why no replica can take over a mirrored guest that its host cannot start. It returns an empty
// string if a replica can.
func (a *Assessment) whyOnlyOnPrimaryHost() string {
	switch {
	case a.target == nil:
		return "it has no current replica"
	case onSharedStorage(a.target.guest):
		return "a guest with shared disks cannot be failed over while its host is powered on"
	case !a.startWasWithdrawn():
		return "its replica cannot take over from a host that is alive"
	case a.checkCluster() != nil:
		return reasonOf(a.checkCluster())
	case a.checkMemory() != nil:
		return reasonOf(a.checkMemory())
	}
	return a.target.whyUnready()
}

// startAlarms returns an alarm for each guest that stays down until its own host is repaired. A failover has its own alarms.
func (b *publisher) startAlarms(guests []ft.GuestStatus) (all []ft.Alarm) {
	for _, guest := range guests {
		if guest.StartError == "" || guest.Recovery != ft.RecoveryRepair || b.decision.record(guest.Pair).FailoverInProgress() {
			continue
		}
		all = append(all, ft.Alarm{Code: ft.AlarmFailover, Host: guest.Host, Pair: guest.Pair, Text: fmt.Sprintf("%s is down, because %s; %s", guest.Name, guest.Reason, guest.Detail)})
	}
	return all
}
