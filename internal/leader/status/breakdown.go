package status

import (
	"cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
)

// describeBreakdown sets the status of a guest whose process has broken down on a live host. It raises an alarm if only an
// operator can recover the guest.
func (c *statusBuilder) describeBreakdown() {
	guest, domain := &c.guestStatus, c.assessment.Primary().Guest
	guest.SetReason(reasons.BrokenDown.With(domain.Breakdown.Text(guest.Host)))
	record := c.assessment.Record()
	isSwitching := record.FailoverInProgress() && record.Failover.Kind() == ft.FailoverSwitchover
	if domain.Breakdown == ft.BreakdownHang && isSwitching {
		guest.Recovery = overview.RecoveryAutomatic
		guest.SetDetail(reasons.SwitchoverToBeAbandoned.With()) // The guest's host refuses the next request.
		return
	}
	obstacle := c.assessment.CheckTermination()
	if obstacle == nil {
		guest.Recovery = overview.RecoveryAutomatic
		guest.SetDetail(reasons.BootsFromReplicaSoon.With())
		return
	}
	guest.Recovery = overview.RecoveryRepair
	guest.SetDetail(reasons.NotRestarted.With(obstacle))
	code, remedy := ft.AlarmHung, reasons.RepairHostOrRestart.With(guest.Name)
	switch {
	case domain.Lingers:
		remedy = reasons.RepairDiskOrFence.With(guest.Host)
	case domain.Breakdown == ft.BreakdownIOError:
		code, remedy = ft.AlarmIOError, reasons.StopAndFailOver.With(guest.Name)
	case domain.Transient:
		remedy = reasons.RepairHostOrRecreate.With()
		guest.Help = virsh("destroy", c.domain)
	case domain.Breakdown == ft.BreakdownHangInJob:
		remedy = reasons.RestartIfJobStalls.With(guest.Name)
	}
	guest.Help = cmp.Or(guest.Help, overview.Command{Line: commandOf(remedy)})
	alarm := reasons.BreakdownNeedsOperator.With(guest.Name, guest.Explanation.Reason, obstacle, remedy)
	c.breakdownAlarms = append(c.breakdownAlarms, ft.Alarm{Code: code, Host: guest.Host, Pair: guest.Pair, Text: alarm.String()})
}
