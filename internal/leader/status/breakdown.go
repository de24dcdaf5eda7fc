package status

import (
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/leader/failover"
)

// describeBreakdown sets the status of a guest whose process has broken down on a live host. It raises an alarm if only an
// operator can recover the guest.
func (c *statusBuilder) describeBreakdown() {
	guest, domain := &c.guestStatus, c.assessment.Primary().Guest
	guest.Reason = domain.Breakdown.Text(guest.Host)
	record := c.assessment.Record()
	isSwitching := record.FailoverInProgress() && record.Failover.Kind() == ft.FailoverSwitchover
	if domain.Breakdown == ft.BreakdownHang && isSwitching {
		guest.Recovery, guest.Detail = ft.RecoveryAutomatic, "its switchover is about to be abandoned" // The guest's host refuses the next request.
		return
	}
	obstacle := c.assessment.CheckTermination()
	if obstacle == nil {
		guest.Recovery, guest.Detail = ft.RecoveryAutomatic, "it is about to be booted from its replica"
		return
	}
	guest.Recovery, guest.Detail = ft.RecoveryRepair, "it is not restarted automatically, because "+obstacle.Error()
	guest.Help.Line = fmt.Sprintf("ftctl stop %s --force", text.Shell(guest.Name))
	code, remedy := ft.AlarmHung, fmt.Sprintf("Repair the host, or run %s and then %s", guest.Help.Line, failover.StartCommand(guest.Name))
	switch {
	case domain.Lingers:
		guest.Help.Line = "ftctl fence " + string(guest.Host)
		remedy = fmt.Sprintf("Repair the disk, or switch the host off (%s)", guest.Help.Line)
	case domain.Breakdown == ft.BreakdownIOError:
		code, remedy = ft.AlarmIOError, fmt.Sprintf("Run %s and then ftctl failover %s --force", guest.Help.Line, text.Shell(guest.Name))
	case domain.Transient:
		guest.Help = virsh("destroy", c.domain)
		remedy = "Repair the host, or destroy the guest with virsh and create it again"
	case domain.Breakdown == ft.BreakdownHangInJob:
		remedy = fmt.Sprintf("If that job makes no progress, run %s and then %s", guest.Help.Line, failover.StartCommand(guest.Name))
	}
	c.breakdownAlarms = append(c.breakdownAlarms, ft.Alarm{
		Code: code, Host: guest.Host, Pair: guest.Pair,
		Text: fmt.Sprintf("%s is not restarted automatically, although %s, because %v. %s", guest.Name, guest.Reason, obstacle, remedy),
	})
}
