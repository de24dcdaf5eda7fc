package ctl

import (
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/leader/status"
	"ftagent/internal/monitor/summary"
)

// A dump ("ftctl cluster dump") is a JSON file with a snapshot, which is the planner's input: hosts, pairs, groups and policy.
// Commands that run with --from-dump derive a status from it. A snapshot lacks some facts, such as the unprotected guests, so
// the dump also carries the leader's list of guests. A snapshot that was written by hand may have no such list.

// withGuests returns the snapshot for a dump, with the leader's list of guests.
func withGuests(s ft.Snapshot, live ft.Status) ft.Snapshot {
	for _, g := range live.Guests {
		// These values fluctuate while the cluster's state stays the same, and the same state must give the same dump.
		g.LagS = 0
		g.Sync = nil
		g.Archived = nil
		g.DataGiB = 0
		s.Guests = append(s.Guests, g)
	}
	s.Unheard = live.GuestCount.Unheard
	return s
}

// statusOfSnapshot derives a status from a snapshot alone, without asking a leader.
func statusOfSnapshot(s ft.Snapshot) ft.Status {
	st := fdmatrix.Status(s)
	summary.AddCapacity(&st, s)
	st.WorstLoss = st.WorstOutage()
	status.PublishFromPairs(&st)
	if len(s.Guests)+len(s.Unheard) > 0 {
		summary.Fill(&st, slices.Clone(s.Guests), s.Unheard)
	}
	return st
}
