package uptimerecord

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/uptime"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/events"
	"ftagent/internal/leader/hostloss"
)

// This file compares the status with the ledger's record of the guests (package uptime), and returns the differences. It needs no
// memory of its own, so a new leader continues where the last one has stopped. uptimeguest.go has the rules for one guest, and
// backups.go those for its backups.

// recorder holds the state of one call of Update.
type recorder struct {
	*assess.Cluster
	status *overview.Status
	record uptime.Record
	hosts  map[ft.HostID]uptime.Host // the hosts' records, including the changes of this call
	update uptime.Update
	events []ft.Event
	points int // the number of restore points in update
}

// Update returns the entry that brings the record of the guests up to date, and whether one is due.
func Update(now time.Time, s leader.State, v *ft.View, status *overview.Status) (ledger.Entry, bool) {
	r := &recorder{Cluster: &assess.Cluster{Now: now, State: s, View: v}, status: status, record: s.Ledger.Uptime}
	if now.Before(r.record.Began) { // This leader's clock is not set.
		return ledger.Entry{}, false
	}
	if r.record.HasLapsed(now) {
		text := reasons.UptimeUnrecorded.With(now.Sub(r.record.Confirmed).Round(time.Second)).String()
		r.events = append(r.events, ft.Event{Kind: ft.EventLeader, Since: r.record.Confirmed, Text: text, Caveat: true})
	}
	r.update.Term = v.Leadership.Term
	r.compareHosts()
	onlyBackups := !r.compareGuests() && len(r.update.Hosts) == 0 && r.record.Term == r.update.Term
	interval := uptime.ConfirmEvery
	if len(r.update.Guests) > 0 {
		interval = backupsRecordedEvery
	}
	isDue := !onlyBackups || now.Sub(r.record.Confirmed).Abs() >= interval
	if !isDue || len(r.record.Guests)+len(r.update.Guests) == 0 {
		return ledger.Entry{}, false
	}
	return ledger.Entry{Kind: ledger.EntryObserved, Uptime: &r.update, Events: r.events}, true
}

// compareHosts finds the hosts that have fallen silent, returned or booted.
func (r *recorder) compareHosts() {
	r.hosts = map[ft.HostID]uptime.Host{}
	r.update.Hosts = map[ft.HostID]uptime.Host{}
	maps.Copy(r.hosts, r.record.Hosts)
	for i := range r.View.Hosts {
		r.hosts[r.View.Hosts[i].Host] = r.record.Hosts[r.View.Hosts[i].Host]
	}
	for _, name := range slices.Sorted(maps.Keys(r.hosts)) {
		host := r.hosts[name]
		switch {
		case r.isHeard(name):
			host = r.heardHost(r.View.Host(name))
		case r.IsForgotten(name):
			host = uptime.Host{}
		case host.Silent.IsZero():
			host.Silent = cmp.Or(r.lastSignOf(name), r.record.Confirmed, r.Now).Truncate(time.Second).UTC()
		}
		if host != r.hosts[name] {
			r.hosts[name], r.update.Hosts[name] = host, host
		}
	}
}

// isHeard reports whether this leader has a current report of a host's guests. After a quick reboot, the last report from before
// it may still look fresh.
func (r *recorder) isHeard(host ft.HostID) bool {
	view := r.View.Host(host)
	if view == nil || view.State != ft.StateAlive || !view.Fresh {
		return false
	}
	return hostloss.LastReportOf(r.Cluster, host).Sub(r.record.Hosts[host].Silent).Abs() > time.Second
}

// lastSignOf returns when this leader last knew a host to be alive, or the zero time if it never has.
func (r *recorder) lastSignOf(host ft.HostID) time.Time {
	return leader.LaterOf(hostloss.LastReportOf(r.Cluster, host), r.State.LastHeartbeats[host])
}

// heardHost returns the record of a host that reports. If the host has booted, and no leader has recorded its loss, it adds that event.
func (r *recorder) heardHost(view *ft.HostView) uptime.Host {
	host, lastHeard := r.record.Hosts[view.Host], r.record.LastHeard(view.Host)
	hasBooted := host.Boot != "" && view.Boot.ID != "" && host.Boot != view.Boot.ID
	host.Silent, host.Boot = time.Time{}, view.Boot.ID
	if !hasBooted {
		return host
	}
	host.Booted = r.Now.Add(-view.Age - view.Boot.Ago).Truncate(time.Second).UTC()
	host.Lost = lastHeard
	if view.Boot.OfflineFor > 0 {
		host.Lost = leader.LaterOf(lastHeard, host.Booted.Add(-view.Boot.OfflineFor).Truncate(time.Second))
	}
	if host.Lost.After(host.Booted) {
		host.Lost = host.Booted
	}
	if !wasRecordedAsLost(r.State.Ledger.Events, view.Host, lastHeard) {
		event := events.OfLoss(r.Now, &r.State.Ledger, r.View, &ft.HostView{Host: view.Host}, reasons.HostLostAndBooted.With(view.Host))
		event.Since = host.Lost
		if !slices.ContainsFunc(r.record.Guests, (*uptime.Guest).ShouldRun) { // The site was shut down in order.
			event.Planned, event.Text = true, reasons.BootedWhileStopped.With(view.Host).String()
		}
		r.events = append(r.events, event)
	}
	return host
}

// wasRecordedAsLost reports whether the events say that a host is lost, or has been since the given time.
func wasRecordedAsLost(events []ft.Event, host ft.HostID, since time.Time) bool {
	for _, e := range slices.Backward(events) {
		if e.Host == host && e.Presence != "" {
			return e.Presence == ft.PresenceLost || e.At.After(since.Add(time.Second))
		}
	}
	return false
}

// compareGuests finds the guests that have changed, and reports whether anything but their backups has.
func (r *recorder) compareGuests() (hasChanges bool) {
	shown, replicatedPairs := r.shownGuests(), r.replicatedPairs()
	add := func(old *uptime.Guest, c uptime.Change) {
		hasChanged := old == nil || old.Identity != c.Identity || len(c.Begun) > 0
		hasChanged = hasChanged || c.DataLost && !old.Current.DataLost
		if hasChanged || len(c.Backups) > 0 {
			r.update.Guests = append(r.update.Guests, c)
		}
		hasChanges = hasChanges || hasChanged
	}
	for _, old := range r.record.Guests {
		switch g := shown[old.ID]; {
		case g != nil:
			add(old, r.changeOf(old, g))
			delete(shown, old.ID)
		case r.isUnreportedPair(old):
			add(old, r.changeOf(old, &overview.GuestStatus{Name: old.Name, Pair: old.Pair, State: overview.ServiceUnknown}))
		default:
			add(old, r.absenceOf(old, replicatedPairs[old.ID]))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(shown)) {
		add(nil, r.firstChangeOf(id, shown[id]))
	}
	return hasChanges
}

// isUnreportedPair reports whether a guest in a pair may be missing from the status only because its host does not report.
func (r *recorder) isUnreportedPair(old *uptime.Guest) bool {
	if old.Pair == "" || old.Current.State == uptime.Absent {
		return false
	}
	return !r.isHeard(old.Host) && !r.IsForgotten(old.Host)
}

// shownGuests returns the guests of the status by their IDs in the record. A guest that is listed twice counts as running if either does.
func (r *recorder) shownGuests() map[string]*overview.GuestStatus {
	byPair := r.record.ByPair()
	shown := make(map[string]*overview.GuestStatus, len(r.status.Guests))
	for i := range r.status.Guests {
		g := &r.status.Guests[i]
		id := uptime.IDOf(g)
		if old := byPair[g.Pair]; old != nil && (id == "" || g.State != overview.ServiceRunning) { // The UUID and the kind may be unreported.
			id = old.ID
		}
		if id != "" && (shown[id] == nil || shown[id].State != overview.ServiceRunning) {
			shown[id] = g
		}
	}
	return shown
}

// replicatedPairs returns the name of the replicated pair of each guest that is in one, by the guest's UUID.
func (r *recorder) replicatedPairs() map[string]string {
	pairs := map[string]string{}
	for i := range r.View.Hosts {
		guests := r.View.Hosts[i].Guests
		for j := range guests {
			if g := &guests[j]; g.Pair != nil && g.Pair.Mechanism == ft.MechanismReplicated {
				pairs[g.UUID] = g.Pair.Name
			}
		}
	}
	return pairs
}

// absenceOf returns the change of a guest that the status does not list. joined is its replicated pair, or empty if it is in none.
func (r *recorder) absenceOf(old *uptime.Guest, joined string) uptime.Change {
	c := uptime.Change{Identity: old.Identity, Backups: append(r.uncountedPoints(old, nil), endedBackups(old, nil)...)}
	if old.Current.State == uptime.Absent {
		c.Joined = cmp.Or(joined, old.Joined)
		return c
	}
	c.Joined = joined
	c.Begun = []uptime.Period{{State: uptime.Absent, From: r.Now}}
	return c
}
