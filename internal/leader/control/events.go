package control

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/incident"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/events"
)

// This file writes the events that do not result from a decision of the leader: an operator's command for a guest, the loss or
// return of a host, and the recovery of the guests that the loss has affected.

// presenceCheckInterval is how often the leader checks for hosts that have been lost or have returned.
const presenceCheckInterval = 2 * time.Second

// quietCheckInterval is how often the leader checks whether guests have recovered if there has been no event for that long. Such a
// check builds the status of those guests, and a guest can wait for days.
const quietCheckInterval = 30 * time.Second

// shortageCheckInterval is how often the leader checks for changes in the hosts' shortages of capacity.
const shortageCheckInterval = 4 * time.Second

// powerEvents maps each power action that is recorded as an event to the words that describe it.
var powerEvents = map[wire.PowerAction]string{
	wire.PowerStart: "started", wire.PowerShutdown: "asked to shut down", wire.PowerDestroy: "switched off", wire.PowerReboot: "asked to reboot",
}

// recordPower records that a host has executed an operator's start, stop or reboot of a guest.
func (l *Controller) recordPower(ctx context.Context, r wire.PowerRequest, guest string, at ft.HostID) {
	l.recordCommand(ctx, r.By, ft.Event{Pair: r.Pair, Host: at, Text: fmt.Sprintf("%s is %s on %s", guest, powerEvents[r.Do], at)})
}

// recordCommand records an event about an operator's command. A failure is only logged, because the command has succeeded even if
// its event is lost.
func (l *Controller) recordCommand(ctx context.Context, by string, event ft.Event) {
	event.Kind = ft.EventOperator
	if err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryObserved, AuditInfo: ft.AuditInfo{By: by}, Events: []ft.Event{event}}); err != nil {
		l.log.Warn().Err(err).Str("event", event.Text).Msg("could not store the event in the cluster state")
	}
}

// watchPresence records an event whenever a host is lost or returns, and whenever an affected guest has recovered. It also
// records shortages of capacity. It runs until ctx ends, and acts only while this host leads.
func (l *Controller) watchPresence(ctx context.Context) error {
	var recoveryChecked, shortagesChecked time.Time
	var shortages events.ShortageLog
	for clock.Sleep(ctx, presenceCheckInterval) == nil {
		if !l.Leading() {
			shortages = events.ShortageLog{}
			continue
		}
		committed := l.Voter.Ledger()
		events := l.presenceEvents(&committed)
		if len(events) == 0 && (hasRecentEvent(&committed) || time.Since(recoveryChecked) >= quietCheckInterval) {
			recoveryChecked = time.Now()
			events = l.recoveryEvents(&committed)
		}
		if time.Since(shortagesChecked) >= shortageCheckInterval {
			shortagesChecked = time.Now()
			events = append(events, shortages.Events(new(l.View()))...)
		}
		if len(events) == 0 {
			continue
		}
		if err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryObserved, Events: events}); err != nil {
			l.log.Debug().Err(err).Msg("the loss or return of a host is not in the cluster state yet")
		}
	}
	return nil
}

func hasRecentEvent(committed *ledger.Ledger) bool {
	n := len(committed.Events)
	return n > 0 && time.Since(committed.Events[n-1].At) < quietCheckInterval
}

func (l *Controller) presenceEvents(committed *ledger.Ledger) []ft.Event {
	lost := events.KnownAsLost(committed.Events)
	hasChanged := func(member ft.Member) bool {
		return (member.State == ft.StateDead) != lost[member.Host] && !committed.Controls.Forgot(member.Host)
	}
	// Check gossip first, because building a view costs much more.
	members := l.Gossip.Members()
	if !slices.ContainsFunc(members, hasChanged) {
		return nil
	}
	view := l.View()
	view.Hosts = slices.DeleteFunc(view.Hosts, func(host ft.HostView) bool { return mayRestartAgent(&host, members) })
	return events.OfPresence(time.Now(), committed, &view)
}

// agentRestartMax is how long an agent may take to restart, as in an upgrade, before its host is recorded as lost.
const agentRestartMax = 20 * time.Second

// mayRestartAgent reports whether a host keeps running, and its agent has stopped in order a moment ago.
func mayRestartAgent(host *ft.HostView, members []ft.Member) bool {
	if !host.Left || host.ShutsDown {
		return false
	}
	return slices.ContainsFunc(members, func(m ft.Member) bool { return m.Host == host.Host && time.Since(m.LastSeen) < agentRestartMax })
}

func (l *Controller) recoveryEvents(committed *ledger.Ledger) []ft.Event {
	awaited := incident.Awaited(committed.Events)
	guests := slices.AppendSeq(slices.Collect(maps.Keys(awaited)), maps.Keys(events.DownWithoutProtection(committed.Events)))
	if len(guests) == 0 {
		return nil
	}
	status := l.status(l.ViewOf(guests...), *committed)
	return append(events.OfRecovery(awaited, committed, &status), events.OfRunningAgain(committed.Events, &status)...)
}

// recordUptime runs until ctx ends, and acts only while this host leads.
func (l *Controller) recordUptime(ctx context.Context) error {
	for pause := time.Duration(0); clock.Sleep(ctx, loop.RecordUptimeEvery+pause) == nil; {
		if !l.Recovering.Load() {
			pause = l.RecordUptime(ctx)
		}
	}
	return nil
}
