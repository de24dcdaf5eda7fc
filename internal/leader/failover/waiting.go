package failover

import (
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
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
		fenceText := d.fenceProgressText(h.Host)
		if len(automatic)+len(manual) == 0 && (len(h.Standbys) == 0 || fenceText == "") {
			continue
		}
		var parts []string
		if fenceText != "" {
			parts = append(parts, fenceText)
		}
		if deadline := d.stopDeadlineText(h.Host); len(automatic)+len(manual) > 0 {
			parts = append(parts, deadline+"then "+d.afterWaitText(automatic, manual))
		}
		if len(h.Standbys) > 0 {
			parts = append(parts, hostloss.JoinFirst(h.Standbys, leader.NamesInMessageMax)+" only when it is known to be off")
		}
		d.State.Waiting = append(d.State.Waiting, leader.Waiting{Host: h.Host, Text: fmt.Sprintf("%s is lost, and its guests are waiting: %s", h.Host, strings.Join(parts, "; "))})
	}
}

// recordWaiting records why a guest with a required replica on a dead host is not being failed over. It records at most one
// reason for each host.
func (d *Driver) recordWaiting(a *assess.Assessment, verdict assess.Verdict) {
	h := a.PrimaryHost()
	if !verdict.Lost || verdict.Safe() || verdict.Changes != "" {
		return
	}
	alreadyRecorded := slices.ContainsFunc(d.State.Waiting, func(w leader.Waiting) bool { return w.Host == h })
	if reported.StateOf(d.View, h) != ft.StateDead || alreadyRecorded || a.CheckTarget() != nil {
		return
	}
	if a.FailoverRecovery(verdict).Recovery != ft.RecoveryAutomatic {
		d.State.Waiting = append(d.State.Waiting, leader.Waiting{Host: h, Text: fmt.Sprintf("%s is lost, and %s is not being failed over: %s", h, d.View.Snapshot.Called(a.PairName()), verdict.WhyUnsafe())})
	}
}

// afterWaitText describes what happens after the wait. The guests in automatic will start without an operator, and those in
// manual need one.
func (d *Driver) afterWaitText(automatic, manual []string) string {
	var all []string
	if len(automatic) > 0 {
		text := "other hosts will start " + hostloss.JoinFirst(automatic, leader.NamesInMessageMax)
		if why := d.PauseText(); why != "" {
			text += " when the pause is over: " + why
		}
		all = append(all, text)
	}
	if len(manual) > 0 {
		all = append(all, "ftctl failover can start "+hostloss.JoinFirst(manual, leader.NamesInMessageMax)+" elsewhere")
	}
	return strings.Join(all, ", and ")
}

// fenceProgressText describes the progress of fencing a host, or why it is not being fenced. It returns an empty string if there is
// nothing to report, for example because the host has no fence device.
func (d *Driver) fenceProgressText(h ft.HostID) string {
	switchOff, settings := d.State.Ledger.Controls.SwitchOff(h), d.State.Settings.Failover
	switch {
	case switchOff != nil && switchOff.Detail != "":
		return fmt.Sprintf("no fence device has been able to switch it off since %s (%s)", d.FormatTime(switchOff.At), switchOff.Detail)
	case switchOff != nil:
		return "fencing has been in progress since " + d.FormatTime(switchOff.At)
	case settings.Mode != leader.FailoverAuto || settings.HasFence == nil || !settings.HasFence(h):
		return ""
	case d.PauseText() != "":
		return "it is not switched off while moves are paused"
	case d.State.Brake != nil:
		return "it is not switched off, because many hosts were lost at once: " + d.State.Brake.Text
	case d.fencer.TooManyOff():
		return "it is not switched off, because auto.brake_share allows no more hosts to be off"
	}
	return ""
}

// stopDeadlineText describes by when the host's agent or watchdog will have stopped its guests. It returns an empty string if that time
// has passed.
func (d *Driver) stopDeadlineText(h ft.HostID) string {
	remaining := d.State.LostAfter(d.View, h) - d.State.SilenceOf(d.Now, d.View, h)
	until := d.FormatTime(d.Now.Add(remaining))
	switch hv := d.View.Host(h); {
	case remaining <= 0:
		return ""
	case hv != nil && hv.ResetAfter > 0:
		return "its watchdog will have reset it by " + until + "; "
	}
	return "its agent will have paused them by " + until + ", if it is still running; "
}
