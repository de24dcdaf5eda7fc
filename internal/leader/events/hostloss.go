package events

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/incident"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/uptime"
)

// OfLoss returns the event about a host that is lost, or was. what describes the loss, unless it was planned.
func OfLoss(now time.Time, l *ledger.Ledger, v *ft.View, host *ft.HostView, what ft.Reason) ft.Event {
	e := ft.Event{Kind: ft.EventPair, Host: host.Host, Presence: ft.PresenceLost, Affected: guestsAffectedBy(now, l, v, host)}
	// A host that returns can report before gossip has noticed that. Its report then says nothing about its loss.
	recordedBoot := l.Uptime.Hosts[host.Host].Boot
	isReturning := recordedBoot != "" && host.Boot.ID != recordedBoot
	if !host.Known || isReturning {
		e.Affected = withRemembered(withoutLaterStarts(e.Affected, l, host.Host), l.Uptime, host.Host)
		if lastHeard := l.Uptime.LastHeard(host.Host); !lastHeard.IsZero() && now.Sub(lastHeard) > uptime.CurrentFor {
			e.Since = lastHeard
		}
	}
	switch ranGuests := slices.ContainsFunc(e.Affected, func(g ft.AffectedGuest) bool { return g.Ran }); {
	case l.Controls.InMaintenance(host.Host):
		e.Planned, what = true, reasons.HostOfflineForMaintenance.With(host.Host)
	case (host.ShutsDown || host.RecentShutdown) && !ranGuests:
		e.Planned, what = true, reasons.HostHasShutDown.With(host.Host)
	}
	e.Text = what.String() + incident.DescribeAffected(e.Affected)
	return e
}

// withoutLaterStarts corrects the guests that were stopped when the record last saw a host. Its report and the rest of the ledger may
// already show what has happened since its boot.
func withoutLaterStarts(affected []ft.AffectedGuest, l *ledger.Ledger, host ft.HostID) []ft.AffectedGuest {
	for _, old := range l.Uptime.Guests {
		if old.Host != host || old.Current.State != uptime.Stopped {
			continue
		}
		if stop := l.FailoverRecord(old.Pair).LastKnown.Stopped; stop == ft.StopPaused || stop == ft.StopSuspended { // It had a process.
			continue
		}
		affected = slices.DeleteFunc(affected, func(g ft.AffectedGuest) bool { return g.Pair == old.Pair && (g.Pair != "" || g.Guest == old.Name) })
		if old.Pair != "" {
			affected = append(affected, ft.AffectedGuest{Guest: old.Name, Pair: old.Pair, Off: true})
		}
	}
	return affected
}

// withRemembered adds the guests that the record last saw on a host, and the replicated pairs whose secondaries it saw there.
func withRemembered(affected []ft.AffectedGuest, record uptime.Record, host ft.HostID) []ft.AffectedGuest {
	for _, old := range record.RunningOn(host) {
		affected = slices.DeleteFunc(affected, func(g ft.AffectedGuest) bool { return old.Pair != "" && g.Pair == old.Pair })
		affected = append(affected, ft.AffectedGuest{Guest: old.Name, Pair: old.Pair, Ran: true})
	}
	for pair, old := range record.ByPair() {
		if old.Secondary == host && !slices.ContainsFunc(affected, func(g ft.AffectedGuest) bool { return g.Pair == pair }) {
			affected = append(affected, ft.AffectedGuest{Guest: old.Name, Pair: pair})
		}
	}
	slices.SortFunc(affected, func(a, b ft.AffectedGuest) int {
		return cmp.Or(cmp.Compare(a.Guest, b.Guest), cmp.Compare(a.Pair, b.Pair))
	})
	return affected
}
