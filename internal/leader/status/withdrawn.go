package status

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/failover"
	"ftagent/internal/leader/reported"
	"ftagent/internal/monitor/summary"
)

// findStartRecovery sets why the guest's primary host cannot start it, and how the guest can be recovered.
func (c *statusBuilder) findStartRecovery(failure ft.StartFailure) {
	guest, a := &c.guestStatus, c.assessment
	guest.SetReason(assess.StartFailureReason(failure, a.Record().Host))
	guest.StartError = failure.Reason
	adviseRepair := func(detail ft.Reason) {
		guest.Recovery = overview.RecoveryRepair
		guest.SetDetail(detail)
		guest.Help = overview.Command{Line: failover.StartCommand(guest.Name)}
	}
	switch f := a.Record().Failover; {
	case a.Record().FailoverInProgress() && failover.AwaitsRepair(c.cluster, *f) && failover.WhyTryNextReplica(c.cluster, *f).IsZero():
		guest.SetReason(assess.WhyNeitherCanStart(c.cluster.View, *f))
		adviseRepair(reasons.RepairEitherHost.With())
	case a.Record().FailoverInProgress():
		guest.Recovery = overview.RecoveryAutomatic
		guest.SetDetail(reasons.BeingStarted.With(f.To))
		if reported.StateOf(c.cluster.View, f.To) != ft.StateAlive || c.cluster.State.Replies.ForFailover(*f).Failures >= failover.FailuresMax {
			guest.SetRecovery(a.Recovery())
		}
	case !a.Kind().Has(ft.DiskReplica) && a.Target().IsReported():
		guest.SetRecovery(a.Recovery())
	case !a.Kind().Has(ft.DiskReplica):
		adviseRepair(reasons.FixProblemFirst.With())
		guest.Help = virshStart(c.domain)
	case !a.WhyOnlyOnPrimaryHost().IsZero():
		adviseRepair(reasons.RepairHostFirst.With(a.WhyOnlyOnPrimaryHost(), a.PrimaryHost()))
	case !a.WithdrawalCommitted():
		guest.Recovery = overview.RecoveryAutomatic
		guest.SetDetail(reasons.LookingForHost.With())
	default:
		verdict := a.Verdict()
		verdict.Safety = assess.SafetyBy() // the checks that still fail will pass in a moment
		guest.SetRecovery(a.FailoverRecovery(verdict))
		if c.protection.DefinitionChanges != "" {
			guest.Help.Line = summary.Command("ftctl failover", guest.Name, " --force --outdated")
		}
	}
}

// startAlarms returns an alarm for each guest that stays down until its own host is repaired. A failover has its own alarms.
func (b *publisher) startAlarms(guests []overview.GuestStatus) (all []ft.Alarm) {
	for _, guest := range guests {
		if guest.StartError == "" || guest.Recovery != overview.RecoveryRepair || b.cluster.Record(guest.Pair).FailoverInProgress() {
			continue
		}
		down := reasons.DownAfterFailedStart.With(guest.Name, guest.Explanation.Reason)
		all = append(all, ft.Alarm{Code: ft.AlarmFailover, Host: guest.Host, Pair: guest.Pair, Text: ft.JoinReasons("; ", down, guest.Explanation.Detail).String()})
	}
	return all
}
