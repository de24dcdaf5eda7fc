package status

import (
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader/view"
	"ftagent/internal/monitor/summary"
)

// New returns the part of the status that follows from the placement of the guests and the capacity of the hosts. Publish
// completes it.
func New(v *ft.View) overview.Status {
	status := fdmatrix.Status(v.Snapshot.Shown())
	if v.Whole == nil {
		summary.AddCapacity(&status, v.Snapshot)
		return status
	}
	for i := range status.Pairs {
		pair := &status.Pairs[i]
		inView := ft.PairByName(v.Snapshot.Pairs, pair.Name)
		pair.Shortages = view.Selected(v.Whole.Shortages[pair.Name], func(s *ft.ReplicaShortage) bool { return inView.HasSecondaryOn(s.Host) })
	}
	return status
}

// FinishPartial completes the status of a partial view. It removes what the leader's other records have added about guests
// that are not selected, and takes the totals from the whole status.
func FinishPartial(status *overview.Status, s view.Selection, whole *overview.Status) {
	status.Guests = view.Selected(status.Guests, func(g *overview.GuestStatus) bool { return s.Has(g.UUID, g.Pair) })
	status.StaleCopies = view.Selected(status.StaleCopies, func(c *overview.StaleCopy) bool { return s.Has(c.UUID) })
	status.Restores = view.Selected(status.Restores, func(r *ft.RestoreProgress) bool { return s.Has(r.UUID) })
	status.Alarms = slices.DeleteFunc(status.Alarms, func(a ft.Alarm) bool { return a.Pair != "" && !s.Has(a.Pair) })

	count := *whole.GuestCount
	count.Unheard, count.Warn = status.GuestCount.Unheard, status.GuestCount.Warn
	status.GuestCount = &count
	status.Summary, status.Losses = whole.Summary, whole.Losses
	status.Matrix, status.Keys = whole.Matrix, whole.Keys
	status.Headroom, status.Rebuilding = whole.Headroom, whole.Rebuilding
	earlierHosts := whole.HostsByName()
	for i := range status.Hosts {
		host := &status.Hosts[i]
		earlier := earlierHosts[host.Name]
		if earlier == nil {
			continue
		}
		host.Usage = earlier.Usage
		if !s.HasHost(host.Name) {
			host.Primaries, host.Secondaries = earlier.Primaries, earlier.Secondaries
			host.Others, host.LocalNetworks = earlier.Others, earlier.LocalNetworks
		}
	}
}
