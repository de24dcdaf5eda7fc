package failover

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/hostloss"
	"ftagent/internal/leader/reported"
)

// When a host is lost, its guests may have to wait until it is certain that they have stopped there. This file describes that
// wait in the status, with one sentence for each host. It decides nothing. To fence, or switch off, a host is to power it off
// through a fence device.

// RecordFailoverWaits records what the leader is waiting for. Failovers that an operator can already confirm are in
// Offers instead.
func (d *Driver) RecordFailoverWaits() {
	if !d.View.Majority || d.State.Settings.Failover.Mode == leader.FailoverOff {
		return
	}
	for _, h := range d.fencer.HostsWorthFencing(func(ft.HostID) bool { return true }) {
		var automatic, manual []string // guests that start automatically after the wait, and guests that then need an operator
		auto := d.State.Settings.Failover.Mode == leader.FailoverAuto
		for _, pair := range h.Guests {
			switch verdict := d.Assess(pair).Verdict(); {
			case verdict.Lost && !verdict.Safe(): // recordWaiting explains this case
			case verdict.Failover.To == "": // waiting will not give the guest a replica that is in sync
			case verdict.Safe() && verdict.Wait == 0:
				if auto && verdict.Confirm {
					h.Standbys = append(h.Standbys, pair)
				}
			case !auto || verdict.Confirm:
				manual = append(manual, d.View.Snapshot.Called(pair))
			default:
				automatic = append(automatic, d.View.Snapshot.Called(pair))
			}
		}
		fencing := d.fenceProgress(h.Host)
		if len(automatic)+len(manual) == 0 && (len(h.Standbys) == 0 || fencing.IsZero()) {
			continue
		}
		parts := []ft.Reason{fencing}
		if len(automatic)+len(manual) > 0 {
			parts = append(parts, d.stopDeadline(h.Host), reasons.AfterTheWait.With(d.afterWait(automatic, manual)))
		}
		if len(h.Standbys) > 0 {
			parts = append(parts, reasons.AwaitsKnownOff.With(hostloss.JoinFirst(h.Standbys, leader.NamesInMessageMax)))
		}
		d.State.Waiting = append(d.State.Waiting, leader.Waiting{Host: h.Host, Text: reasons.GuestsOfLostHostWait.With(h.Host, ft.JoinReasons("; ", parts...))})
	}
}

// recordWaiting records why a guest with a required replica on a dead host is not being failed over. It records at most one
// reason for each host.
func (d *Driver) recordWaiting(a *assess.Assessment, verdict assess.Verdict) {
	h := a.PrimaryHost()
	if !verdict.Lost || verdict.Safe() || !verdict.Changes.IsZero() {
		return
	}
	alreadyRecorded := slices.ContainsFunc(d.State.Waiting, func(w leader.Waiting) bool { return w.Host == h })
	if reported.StateOf(d.View, h) != ft.StateDead || alreadyRecorded || a.CheckTarget() != nil {
		return
	}
	if status, _ := a.FailoverRecovery(verdict); status.Recovery != overview.RecoveryAutomatic {
		d.State.Waiting = append(d.State.Waiting, leader.Waiting{Host: h, Text: reasons.NotBeingFailedOver.With(h, d.View.Snapshot.Called(a.PairName()), verdict.WhyUnsafe())})
	}
}

// afterWait describes what happens after the wait. The guests in automatic will start without an operator, and those in
// manual need one.
func (d *Driver) afterWait(automatic, manual []string) ft.Reason {
	var byLeader, byOperator ft.Reason
	if len(automatic) > 0 {
		guests := hostloss.JoinFirst(automatic, leader.NamesInMessageMax)
		byLeader = reasons.OtherHostsWillStart.With(guests)
		if why := d.PauseText(); !why.IsZero() {
			byLeader = reasons.StartsAfterPause.With(guests, why)
		}
	}
	if len(manual) > 0 {
		byOperator = reasons.OperatorCanStart.With(hostloss.JoinFirst(manual, leader.NamesInMessageMax))
	}
	return ft.JoinReasons(", and ", byLeader, byOperator)
}

// fenceProgress describes the progress of fencing a host, or why it is not being fenced. It returns no reason if there is
// nothing to report, for example because the host has no fence device.
func (d *Driver) fenceProgress(h ft.HostID) ft.Reason {
	switchOff, settings := d.State.Ledger.Controls.SwitchOff(h), d.State.Settings.Failover
	switch {
	case switchOff != nil && switchOff.Detail != "":
		return reasons.FencingKeepsFailing.With(d.FormatTime(switchOff.At), switchOff.Detail)
	case switchOff != nil:
		return reasons.FencingUnderWay.With(d.FormatTime(switchOff.At))
	case settings.Mode != leader.FailoverAuto || settings.HasFence == nil || !settings.HasFence(h):
		return ft.Reason{}
	case !d.PauseText().IsZero():
		return reasons.FencingPaused.With()
	case d.State.Brake != nil:
		return reasons.FencingBraked.With(d.State.Brake.Text)
	case d.fencer.TooManyOff():
		return reasons.FencingAtLimit.With()
	}
	return ft.Reason{}
}

// stopDeadline describes by when the host's agent or watchdog will have stopped its guests. It returns no reason if that time
// has passed.
func (d *Driver) stopDeadline(h ft.HostID) ft.Reason {
	remaining := d.State.LostAfter(d.View, h) - d.State.SilenceOf(d.Now, d.View, h)
	until := d.FormatTime(d.Now.Add(remaining))
	switch hv := d.View.Host(h); {
	case remaining <= 0:
		return ft.Reason{}
	case hv != nil && hv.ResetAfter > 0:
		return reasons.AwaitsWatchdogReset.With(until)
	}
	return reasons.AwaitsAgentPause.With(until)
}
