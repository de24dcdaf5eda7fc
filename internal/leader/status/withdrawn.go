package status

import (
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/failover"
	"ftagent/internal/leader/reported"
	"ftagent/internal/monitor/summary"
)

// findStartRecovery sets why the guest's primary host cannot start it, and how the guest can be recovered.
func (c *statusBuilder) findStartRecovery(failure ft.StartFailure) {
	guest, a := &c.guestStatus, c.assessment
	guest.Reason, guest.StartError = failure.Text(a.Record().Host), failure.Reason
	adviseRepair := func(detail string) {
		guest.Recovery = ft.RecoveryRepair
		guest.Detail = detail
		guest.Help = ft.Command{Line: failover.StartCommand(guest.Name)}
	}
	switch f := a.Record().Failover; {
	case a.Record().FailoverInProgress() && failover.AwaitsRepair(c.cluster, *f) && failover.WhyTryNextReplica(c.cluster, *f) == "":
		guest.Reason = assess.WhyNeitherCanStart(c.cluster.View, *f)
		adviseRepair("repair either host first")
	case a.Record().FailoverInProgress():
		guest.Recovery, guest.Detail = ft.RecoveryAutomatic, "it is being started on "+string(f.To)
		if reported.StateOf(c.cluster.View, f.To) != ft.StateAlive || c.cluster.State.Replies.ForFailover(*f).Failures >= failover.FailuresMax {
			guest.RecoveryStatus = a.Recovery()
		}
	case !a.Kind().Has(ft.DiskReplica) && a.Target().IsReported():
		guest.RecoveryStatus = a.Recovery()
	case !a.Kind().Has(ft.DiskReplica):
		adviseRepair("fix the problem first")
		guest.Help = virshStart(c.domain)
	case a.WhyOnlyOnPrimaryHost() != "":
		adviseRepair(fmt.Sprintf("%s, so repair %s first", a.WhyOnlyOnPrimaryHost(), a.PrimaryHost()))
	case !a.WithdrawalCommitted():
		guest.Recovery, guest.Detail = ft.RecoveryAutomatic, "the leader is looking for another host"
	default:
		verdict := a.Verdict()
		verdict.Safety = assess.SafetyBy() // the checks that still fail will pass in a moment
		guest.RecoveryStatus = a.FailoverRecovery(verdict)
		if c.protection.DefinitionChanges != "" {
			guest.Help.Line = summary.Command("ftctl failover", guest.Name, " --force --outdated")
		}
	}
}

// startAlarms returns an alarm for each guest that stays down until its own host is repaired. A failover has its own alarms.
func (b *publisher) startAlarms(guests []ft.GuestStatus) (all []ft.Alarm) {
	for _, guest := range guests {
		if guest.StartError == "" || guest.Recovery != ft.RecoveryRepair || b.cluster.Record(guest.Pair).FailoverInProgress() {
			continue
		}
		all = append(all, ft.Alarm{Code: ft.AlarmFailover, Host: guest.Host, Pair: guest.Pair, Text: fmt.Sprintf("%s is down, because %s; %s", guest.Name, guest.Reason, guest.Detail)})
	}
	return all
}
