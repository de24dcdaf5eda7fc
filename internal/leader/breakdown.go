package leader

import (
	"errors"
	"fmt"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// A mirrored guest can break down without crashing: its QEMU hangs, or it has received an I/O error (see ft.Breakdown). Its host
// then asks the leader whether it may terminate the process. Afterwards the host reports the guest as crashed, and crash.go
// applies. The permission needs no entry in the ledger, the replicated cluster state, because the guest may crash at any time anyway.

// MayTerminate reports whether a host may terminate the process of its guest, which it has reported as broken down.
func (s State) MayTerminate(now time.Time, hosts *ft.View, view func() *ft.View, guest ft.LeaseHolder) bool {
	host := hosts.Host(guest.Host)
	if !isReporting(host) {
		return false
	}
	if g := host.Guest(guest.UUID); g == nil || g.Breakdown == ft.BreakdownNone {
		return false
	}
	a := (&decision{now: now, state: s, view: view()}).assess(guest.Pair)
	return a.primaryActive() && a.primary.host.Host == guest.Host && a.checkTermination() == nil
}

// checkTermination returns nil if an automatic failover that loses nothing would follow the termination of the primary's process.
// Otherwise the process is left alone, because it may still recover. The primary must be active.
func (a *Assessment) checkTermination() error {
	switch {
	case a.primary.guest.Lingers:
		return errors.New("its killed QEMU may still write to its shared disks")
	case a.primary.guest.Breakdown == ft.BreakdownHangInJob:
		return errors.New("it may be busy with a dump, a save, a snapshot or the start of a backup")
	case !a.targetIsRequired(), !a.target.getsHeartbeats(), !a.target.state(a.record).CanTakeOver():
		return errors.New("it has no replica in sync")
	case !a.target.isReady():
		return fmt.Errorf("%s could not start it", a.target.host.Host)
	case a.primary.guest.Transient:
		return errors.New("it is transient")
	case hasCrashedEverywhere(a.record.LastKnown.Crashes, a.primaryHost):
		return errors.New("it has crashed repeatedly")
	case a.state.AwaitsArchives, WhyNoAutomaticStart(&a.state.Ledger, a.primary.guest.UUID) != "":
		return errors.New("it may be running on an archive")
	case !a.state.Automatic(a.now):
		return errors.New("failover.mode is not auto, or the cluster is paused")
	}
	if why := joinReasons(reasonOf(a.checkCluster(), a.checkMemory()), a.riskOfChangedDisks(), a.intendedStopText()); why != "" {
		return errors.New(why)
	}
	return nil
}

// hasBrokenDown reports whether the guest's process has broken down, and has not been terminated yet.
func (a *Assessment) hasBrokenDown() bool {
	return a.primaryActive() && a.primary.guest.Breakdown != ft.BreakdownNone
}

// terminationEvents returns an event if the ledger is about to learn that a host has terminated its guest after a breakdown. stop is
// what the ledger will record.
func terminationEvents(record *pairOwnership, guest *reportedInstance, stop ft.Stop) []ft.Event {
	if stop != ft.StopCrashed || record.LastKnown.Stopped == stop {
		return nil
	}
	if guest == nil || guest.guest.Breakdown == ft.BreakdownNone {
		return nil
	}
	host := guest.host.Host
	what := fmt.Sprintf("%s was terminated, because %s", guest.guest.Called(), guest.guest.Breakdown.Text(host))
	return []ft.Event{{Kind: ft.EventFailover, Pair: record.Pair, Host: host, Text: what}}
}

// describeBreakdown sets the status of a guest whose process has broken down on a live host. It raises an alarm if only an
// operator can recover the guest.
func (c *statusBuilder) describeBreakdown() {
	guest, domain := &c.guestStatus, c.assessment.primary.guest
	guest.Reason = domain.Breakdown.Text(guest.Host)
	record := c.assessment.record
	isSwitching := record.FailoverInProgress() && record.Failover.Kind() == ft.FailoverSwitchover
	if domain.Breakdown == ft.BreakdownHang && isSwitching {
		guest.Recovery, guest.Detail = ft.RecoveryAutomatic, "its switchover is about to be abandoned" // The guest's host refuses the next request.
		return
	}
	obstacle := c.assessment.checkTermination()
	if obstacle == nil {
		guest.Recovery, guest.Detail = ft.RecoveryAutomatic, "it is about to be booted from its replica"
		return
	}
	guest.Recovery, guest.Detail = ft.RecoveryRepair, "it is not restarted automatically, because "+obstacle.Error()
	guest.Help.Line = fmt.Sprintf("ftctl stop %s --force", text.Shell(guest.Name))
	code, remedy := ft.AlarmHung, fmt.Sprintf("Repair the host, or run %s and then %s", guest.Help.Line, startCommand(guest.Name))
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
		remedy = fmt.Sprintf("If that job makes no progress, run %s and then %s", guest.Help.Line, startCommand(guest.Name))
	}
	c.breakdownAlarms = append(c.breakdownAlarms, ft.Alarm{
		Code: code, Host: guest.Host, Pair: guest.Pair,
		Text: fmt.Sprintf("%s is not restarted automatically, although %s, because %v. %s", guest.Name, guest.Reason, obstacle, remedy),
	})
}
