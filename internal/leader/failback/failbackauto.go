package failback

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/plans"
	"ftagent/internal/leader/retry"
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
)

// findDueFailbacks marks the automatic failbacks that are due, and records what the other guests are waiting for. before is
// State.Failbacks of the previous Step.
func (d *Driver) findDueFailbacks(before map[string]leader.FailbackProgress) {
	if d.State.Settings.Auto.Failback == 0 {
		return
	}
	var due []string
	for _, record := range d.State.Ledger.FailoverRecords {
		if !assess.IsAway(record) || record.Failback.Open() || d.View.ProtectedPair(record.Pair) == nil {
			continue
		}
		progress := before[record.Pair] // The last plan's reason stands until the next plan.
		if why := d.advisor.whyNotAutomaticNow(record); !why.IsZero() {
			progress = leader.FailbackProgress{Detail: why}
		} else if !d.Now.Before(progress.NextPlan) {
			due = append(due, record.Pair)
		}
		d.State.Failbacks[record.Pair] = leader.FailbackProgress{Detail: progress.Detail, NextPlan: progress.NextPlan}
	}
	if len(due) == 0 || d.HasUrgentWork() {
		return
	}
	plan, whyStays := d.advisor.planFailbacks(due, wire.FailbackRequest{})
	for _, stays := range plan.Staying {
		d.State.Failbacks[stays.Pair] = leader.FailbackProgress{Detail: reasons.FailbackNotDue.With(whyStays[stays.Pair]), NextPlan: d.Now.Add(plans.AutoPlanInterval)}
	}
	for _, m := range plan.Moves {
		d.State.Failbacks[m.Pair] = leader.FailbackProgress{IsDue: true}
	}
}

// ToSubmit returns the pairs whose automatic failback needs an operation, and that no task claims. These include an open
// failback whose operation was lost, or was never stored.
func ToSubmit(s leader.State, tasks []ledger.Task) (pairs []string) {
	for i := range s.Ledger.FailoverRecords {
		record := &s.Ledger.FailoverRecords[i]
		isOpen := record.Failback.Open() && record.Failback.Auto && assess.IsAway(*record)
		if (isOpen || s.Failbacks[record.Pair].IsDue) && ledger.TaskHolding(tasks, record.UUID) == nil {
			pairs = append(pairs, record.Pair)
		}
	}
	return pairs
}

// whyNotAutomaticNow returns why a guest's automatic failback is not planned now, or no reason.
func (a *advisor) whyNotAutomaticNow(record ft.FailoverRecord) ft.Reason {
	if why := a.WhyNeverAutomatic(record); !why.IsZero() {
		return why
	}
	if why := a.whyFailbackIsNotDue(record); !why.IsZero() {
		return reasons.FailbackNotDue.With(why)
	}
	if err := a.checkLeavesNoSnapshots(record); err != nil {
		return ft.ReasonOf(err)
	}
	if _, err := a.checkOldCopy(record, false); err != nil {
		return ft.ReasonOf(err)
	}
	return ft.Reason{}
}

// whyFailbackIsNotDue returns what a guest's automatic failback is waiting for, or no reason if it is due.
func (a *advisor) whyFailbackIsNotDue(record ft.FailoverRecord) ft.Reason {
	p, to := a.PairNow(record.Pair), record.Hosts.Preferred
	if err := a.checkFailbackHost(p, to); err != nil {
		return ft.ReasonOf(err)
	}
	if why := a.whyFailbackIsHeld(ft.Failback{To: to, Auto: true}); !why.IsZero() {
		return why
	}
	if err := a.switchovers.CheckLinksForFailback(record, to); err != nil {
		return ft.ReasonOf(err)
	}
	if task := ledger.TaskHolding(a.State.Ledger.Tasks, record.UUID); task != nil && task.By != ft.AutoBy {
		return reasons.AwaitsOperation.With(task.ID, task.Text)
	}
	guestErr := a.switchovers.CheckMovable(record)
	switch wait := a.failbackRetryWait(record); {
	case wait > 0:
		return reasons.FailbackRetried.With(wait.Round(time.Second), record.Failback.Why)
	case p.Off != nil:
		return reasons.FailbackGuestOff.With()
	case guestErr != nil:
		return ft.ReasonOf(guestErr)
	case p.Pinned:
		return reasons.FailbackReplicaPinned.With()
	case record.FailoverInProgress() || a.InRun(p.Name) || a.wasJustSwitched(record):
		return reasons.FailbackAwaitsMove.With()
	case !a.IsProtected(a.View.ProtectedPair(p.Name)):
		return reasons.FailbackAwaitsProtection.With()
	}
	return ft.Reason{}
}

// whyNoAutomaticFailback returns why no step of an automatic failback to a host may begin now, or no reason.
func (a *advisor) whyNoAutomaticFailback(to ft.HostID) ft.Reason {
	windows := a.State.Settings.Auto.Windows
	switch {
	case !a.State.Ledger.Controls.Maintenance.Over():
		return reasons.FailbackAwaitsMaintenance.With()
	case !a.health.whyHostIsUnproven(to).IsZero():
		return a.health.whyHostIsUnproven(to)
	case len(windows) > 0 && !slices.ContainsFunc(windows, func(w ft.Window) bool { return w.Contains(a.Now) }):
		return reasons.FailbackAwaitsWindow.With()
	}
	return ft.Reason{}
}

// failbackRetryWait returns how much longer a guest is left alone after a failback that has failed, or that an operator has
// cancelled. The result is zero or negative if there is no such wait.
func (a *advisor) failbackRetryWait(record ft.FailoverRecord) time.Duration {
	last := record.Failback
	if last.Failures == 0 || last.To != record.Hosts.Preferred {
		return 0
	}
	delay := retry.TripledDelay(failbackRetryFirst, last.Failures, failbackDelayMax)
	if last.State == ft.FailbackCancelled {
		delay = max(delay, a.State.Settings.Auto.Cooldown)
	}
	return delay - a.Ago(last.Ended)
}

// wasJustSwitched reports whether a switchover of a guest, or a move that prepares one, has ended within switchQuietPeriod.
func (a *advisor) wasJustSwitched(record ft.FailoverRecord) bool {
	if f := record.Failover; f != nil && f.Kind().Planned() && a.Ago(f.Ended) < switchQuietPeriod {
		return true
	}
	run := a.State.Ledger.Run
	for i := 0; run != nil && i < len(run.Moves); i++ {
		if m := run.Plan.Moves[i]; m.Pair == record.Pair && m.BeforeSwitchover && a.Ago(run.Moves[i].Ended) < switchQuietPeriod {
			return true
		}
	}
	return false
}
