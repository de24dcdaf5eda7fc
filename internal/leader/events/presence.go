package events

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/incident"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// A presence event records in the ledger (the replicated cluster state) that a host was lost or is online again.
// The stored events show what has already been recorded, so a new leader does not repeat them.

// KnownAsLost returns, for each host with a presence event, whether its latest such event says that it is lost.
func KnownAsLost(events []ft.Event) map[ft.HostID]bool {
	lost := map[ft.HostID]bool{}
	for i := range events {
		if e := &events[i]; e.Presence != "" {
			lost[e.Host] = e.Presence == ft.PresenceLost
		}
	}
	return lost
}

// OfPresence returns the events that the ledger does not have yet for the loss or return of hosts.
func OfPresence(now time.Time, l *ledger.Ledger, v *ft.View) (all []ft.Event) {
	lost := KnownAsLost(l.Events)
	for i := range v.Hosts {
		host := &v.Hosts[i]
		if host.State == ft.StateAlive && lost[host.Host] {
			text := reasons.HostOnlineAgain.With(host.Host).String()
			all = append(all, ft.Event{Kind: ft.EventPair, Host: host.Host, Presence: ft.PresenceBack, Since: unseenBoot(l, host.Host), Text: text})
		}
		if host.State != ft.StateDead || lost[host.Host] || l.Controls.Forgot(host.Host) {
			continue
		}
		all = append(all, OfLoss(now, l, v, host, reasons.HostLost.With(host.Host)))
	}
	return all
}

// unseenBoot returns when a lost host has booted again, if that was before any leader recorded its loss. Otherwise it returns the zero
// time.
func unseenBoot(l *ledger.Ledger, host ft.HostID) time.Time {
	for _, e := range slices.Backward(l.Events) {
		if e.Host != host || e.Presence != ft.PresenceLost {
			continue
		}
		booted := l.Uptime.Hosts[host].Booted
		if e.Since.IsZero() || booted.Before(e.Since) || booted.After(e.At) {
			break
		}
		return booted
	}
	return time.Time{}
}

// guestsAffectedBy returns the guests that ran on a lost host or had a copy there. It uses both the host's last report and the
// ledger, because a new leader may have no report from the host.
func guestsAffectedBy(now time.Time, l *ledger.Ledger, v *ft.View, host *ft.HostView) (all []ft.AffectedGuest) {
	ranThere := map[string]bool{} // by pair; false if the host had only a copy
	for _, g := range host.Guests {
		switch {
		case g.Pair == nil && g.State.Active():
			all = append(all, ft.AffectedGuest{Guest: g.Name, Ran: true})
		case g.Pair == nil:
		case !g.Pair.Mechanism.IsMirroredOrCOLO():
			ranThere[g.Pair.Name] = g.Pair.Role == ft.RolePrimary && g.State.Active()
		case reported.IsCopy(&g) && g.Pair.State().CanTakeOver():
			ranThere[g.Pair.Name] = false
		}
	}
	for _, record := range l.Ownership {
		if slices.Contains(record.HostsWith(ownership.Current, ownership.Behind), host.Host) {
			ranThere[record.Pair] = false
		}
	}
	for _, record := range l.FailoverRecords {
		if hasJustFailedOver(now, record.Failover, host.Host) {
			ranThere[record.Pair] = true
		} else if record.Host == host.Host && record.LastKnown.Protected() {
			ranThere[record.Pair] = !record.LastKnown.Stopped.IsOff()
		}
	}
	for _, pair := range slices.Sorted(maps.Keys(ranThere)) {
		if !l.FailoverRecord(pair).LastKnown.Deleted.IsZero() { // The host has only kept the replica of a deleted guest.
			continue
		}
		record := l.FailoverRecord(pair)
		wasOff := !ranThere[pair] && record.Host == host.Host && record.LastKnown.Stopped.IsOff()
		all = append(all, ft.AffectedGuest{Guest: v.Snapshot.Called(pair), Pair: pair, Ran: ranThere[pair], Off: wasOff})
	}
	slices.SortStableFunc(all, func(a, b ft.AffectedGuest) int { return cmp.Compare(a.Guest, b.Guest) })
	return all
}

// hasJustFailedOver reports whether f is a failover from a host that is running or has just ended. f may be nil.
func hasJustFailedOver(now time.Time, f *ft.Failover, from ft.HostID) bool {
	if f == nil || f.From != from || f.Kind().Planned() {
		return false
	}
	return f.Ended.IsZero() || now.Sub(f.Ended) <= incident.NoticedWithin
}

// OfRecovery returns an event for each awaited guest (see incident.Awaited) that is fully protected again, or has no
// protection any more.
func OfRecovery(awaited map[string]string, l *ledger.Ledger, s *overview.Status) (all []ft.Event) {
	guests := map[string]*overview.GuestStatus{}
	for i := range s.Guests {
		guests[s.Guests[i].Pair] = &s.Guests[i]
	}
	lost := KnownAsLost(l.Events)
	for _, pair := range slices.Sorted(maps.Keys(awaited)) {
		event := ft.Event{Kind: ft.EventPair, Pair: pair}
		switch g := guests[pair]; {
		case g != nil && isFullyProtected(g, lost) && g.State == overview.ServiceOff:
			event.Milestone, event.Text = ft.MilestoneProtected, reasons.CompleteAgainWhileOff.With(g.Called()).String()
			event.Caveat = true
		case g != nil && isFullyProtected(g, lost) && g.Protection == overview.ProtectionLevelDegraded:
			event.Milestone, event.Text = ft.MilestoneProtected, reasons.CompleteAgainButDegraded.With(g.Called()).String()
		case g != nil && isFullyProtected(g, lost):
			event.Milestone, event.Text = ft.MilestoneProtected, reasons.ProtectedAgain.With(g.Called()).String()
		case g == nil && s.Settled && !l.FailoverRecord(pair).LastKnown.Protected(), !l.FailoverRecord(pair).LastKnown.Deleted.IsZero():
			event.Milestone, event.Text = ft.MilestoneUnprotected, reasons.NoLongerAwaited.With(awaited[pair]).String()
		default:
			continue
		}
		all = append(all, event)
	}
	return all
}

// isFullyProtected reports whether a guest has all of the replicas that it should have, none of which is on a lost host.
func isFullyProtected(g *overview.GuestStatus, lost map[ft.HostID]bool) bool {
	var copies []ft.HostID
	switch {
	case g.State == overview.ServiceOff:
		copies = slices.Clone(g.Copies)
	case !g.IsReplicated() && g.Protection != overview.ProtectionLevelStandbyOnly:
	case len(g.Replicas) == 0:
		copies = []ft.HostID{g.Host, g.Replica}
	default:
		copies = []ft.HostID{g.Host}
		for _, r := range g.Replicas {
			if r.InSync {
				copies = append(copies, r.Host)
			}
		}
	}
	copies = slices.DeleteFunc(copies, func(h ft.HostID) bool { return lost[h] })
	return len(copies) > max(g.Wanted, 1)
}
