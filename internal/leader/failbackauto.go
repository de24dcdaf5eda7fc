package leader

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// With the setting auto.failback, the leader itself submits an operation for the guests that are not on their preferred hosts. This
// file decides when. The operation opens the requests, which are then executed like an operator's.

const (
	// failbackRetryFirst is the delay after a guest's first failed failback. Each further delay is three times as long, up to
	// failbackDelayMax.
	failbackRetryFirst = 5 * time.Minute
	failbackDelayMax   = 24 * time.Hour
	// switchQuietPeriod is how long a guest is left alone after a step of ftctl switch. That command may take several steps, and
	// changes the preferred host only with the last one.
	switchQuietPeriod = time.Minute
	waitingToReturn   = "waiting to return automatically; "
)

// findDueFailbacks marks the automatic failbacks that are due, and records what the other guests are waiting for. before is
// State.Failbacks of the previous Step.
func (d *decision) findDueFailbacks(before map[string]FailbackProgress) {
	if d.state.Settings.Auto.Failback == 0 {
		return
	}
	var due []string
	for _, record := range d.state.Ledger.FailoverRecords {
		if !isAway(record) || record.Failback.Open() || d.view.ProtectedPair(record.Pair) == nil {
			continue
		}
		progress := before[record.Pair] // The last plan's reason stands until the next plan.
		if why := d.whyNotAutomaticNow(record); why != "" {
			progress = FailbackProgress{Detail: why}
		} else if !d.now.Before(progress.NextPlan) {
			due = append(due, record.Pair)
		}
		d.state.Failbacks[record.Pair] = FailbackProgress{Detail: progress.Detail, NextPlan: progress.NextPlan}
	}
	if len(due) == 0 || d.hasUrgentWork() {
		return
	}
	plan := d.planFailbacks(due, wire.FailbackRequest{})
	for _, stays := range plan.Staying {
		d.state.Failbacks[stays.Pair] = FailbackProgress{Detail: waitingToReturn + stays.Reason, NextPlan: d.now.Add(autoPlanInterval)}
	}
	for _, m := range plan.Moves {
		d.state.Failbacks[m.Pair] = FailbackProgress{IsDue: true}
	}
}

// FailbacksToSubmit returns the pairs whose automatic failback needs an operation, and that no task claims. These include an open
// failback whose operation was lost, or was never stored.
func (s State) FailbacksToSubmit(tasks []ledger.Task) (pairs []string) {
	for i := range s.Ledger.FailoverRecords {
		record := &s.Ledger.FailoverRecords[i]
		isOpen := record.Failback.Open() && record.Failback.Auto && isAway(*record)
		if (isOpen || s.Failbacks[record.Pair].IsDue) && ledger.TaskHolding(tasks, record.UUID) == nil {
			pairs = append(pairs, record.Pair)
		}
	}
	return pairs
}

// whyNotAutomaticNow returns why a guest's automatic failback is not planned now, or an empty string.
func (d *decision) whyNotAutomaticNow(record ft.FailoverRecord) string {
	if why := d.whyNeverAutomatic(record); why != "" {
		return why
	}
	if why := d.whyFailbackIsNotDue(record); why != "" {
		return waitingToReturn + why
	}
	if err := d.checkLeavesNoSnapshots(record); err != nil {
		return err.Error()
	}
	if _, err := d.checkOldCopy(record, false); err != nil {
		return err.Error()
	}
	return ""
}

// failbackIsPending reports whether a guest's failback is open, or the leader will request one when the conditions are met.
func (d *decision) failbackIsPending(pair string) bool {
	record := d.state.Ledger.FailoverRecord(pair)
	if record.Failback.Open() {
		return true
	}
	if d.state.Settings.Auto.Failback == 0 || !isAway(record) || d.view.ProtectedPair(pair) == nil {
		return false
	}
	return d.whyNeverAutomatic(record) == ""
}

// whyNeverAutomatic returns why a guest does not return to its preferred host without an operator, however long it waits.
// Otherwise it returns an empty string.
func (d *decision) whyNeverAutomatic(record ft.FailoverRecord) string {
	p, pairView := d.pairNow(record.Pair), d.view.ProtectedPair(record.Pair)
	to := record.Hosts.Preferred
	switch {
	case !p.Mechanism.Has(ft.DiskReplica) || pairView.OnSharedStorage || pairView.Protection.Shared:
		return "it needs ftctl failback, because only mirrored guests with local disks return automatically"
	case record.FailedOn == to:
		return fmt.Sprintf("its disk or its start has failed on %s; after the repair, run ftctl failback %s", to, text.Shell(p.Called()))
	case d.isForgotten(to):
		return fmt.Sprintf("%s is gone for good", to)
	case !isAllowed(d.view, p, to):
		return fmt.Sprintf("%s is not among its allowed hosts", to)
	}
	return d.whyClientsWouldLose(record.Pair, to)
}

// whyClientsWouldLose returns why a guest is not moved to a host automatically although it could run there, or an empty string if its
// address is not known to stay behind. The guest works where it is, so the move could only do harm.
func (d *decision) whyClientsWouldLose(pair string, to ft.HostID) string {
	if why := d.addressOf(pair).WhyItStaysBehind(to); why != "" {
		return "it does not return automatically, because its address would stay behind; " + why
	}
	return ""
}

// whyFailbackIsNotDue returns what a guest's automatic failback is waiting for, or an empty string if it is due.
func (d *decision) whyFailbackIsNotDue(record ft.FailoverRecord) string {
	p, to := d.pairNow(record.Pair), record.Hosts.Preferred
	if err := d.checkFailbackHost(p, to); err != nil {
		return err.Error()
	}
	if why := d.whyFailbackIsHeld(ft.Failback{To: to, Auto: true}); why != "" {
		return why
	}
	if err := d.checkLinksForFailback(record, to); err != nil {
		return err.Error()
	}
	if task := ledger.TaskHolding(d.state.Ledger.Tasks, record.UUID); task != nil && task.By != ft.AutoBy {
		return fmt.Sprintf("operation %s (%s) is running", task.ID, task.Text)
	}
	guestErr := d.checkFailbackGuest(record)
	switch wait := d.failbackRetryWait(record); {
	case wait > 0:
		return fmt.Sprintf("the next attempt is in %v; %s", wait.Round(time.Second), record.Failback.Why)
	case p.Off != nil:
		return "it is shut off"
	case guestErr != nil:
		return guestErr.Error()
	case p.Pinned:
		return "its replica is pinned"
	case record.FailoverInProgress() || d.inRun(p.Name) || d.wasJustSwitched(record):
		return "it is being moved, or has just been moved"
	case !d.isProtected(d.view.ProtectedPair(p.Name)):
		return "it must be protected first"
	}
	return ""
}

// whyNoAutomaticFailback returns why no step of an automatic failback to a host may begin now, or an empty string.
func (d *decision) whyNoAutomaticFailback(to ft.HostID) string {
	windows := d.state.Settings.Auto.Windows
	switch {
	case !d.state.Ledger.Controls.Maintenance.Over():
		return "a rolling maintenance is in progress"
	case d.whyHostIsUnproven(to) != "":
		return d.whyHostIsUnproven(to)
	case len(windows) > 0 && !slices.ContainsFunc(windows, func(w ft.Window) bool { return w.Contains(d.now) }):
		return "it is waiting for a maintenance window"
	}
	return ""
}

// failbackRetryWait returns how much longer a guest is left alone after a failback that has failed, or that an operator has
// cancelled. The result is zero or negative if there is no such wait.
func (d *decision) failbackRetryWait(record ft.FailoverRecord) time.Duration {
	last := record.Failback
	if last.Failures == 0 || last.To != record.Hosts.Preferred {
		return 0
	}
	delay := tripledDelay(failbackRetryFirst, last.Failures, failbackDelayMax)
	if last.State == ft.FailbackCancelled {
		delay = max(delay, d.state.Settings.Auto.Cooldown)
	}
	return delay - d.ago(last.Ended)
}

// wasJustSwitched reports whether a switchover of a guest, or a move that prepares one, has ended within switchQuietPeriod.
func (d *decision) wasJustSwitched(record ft.FailoverRecord) bool {
	if f := record.Failover; f != nil && f.Kind().Planned() && d.ago(f.Ended) < switchQuietPeriod {
		return true
	}
	run := d.state.Ledger.Run
	for i := 0; run != nil && i < len(run.Moves); i++ {
		if m := run.Plan.Moves[i]; m.Pair == record.Pair && m.BeforeSwitchover && d.ago(run.Moves[i].Ended) < switchQuietPeriod {
			return true
		}
	}
	return false
}
