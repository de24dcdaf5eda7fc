package ctl

import (
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/snapshot"
	"ftagent/internal/leader/status"
	"ftagent/internal/monitor/summary"
)

// A dump ("ftctl cluster dump") is a JSON file with a snapshot, which is the planner's input: hosts, pairs, groups and policy.
// Commands that run with --from-dump derive a status from it. A snapshot lacks some facts, such as the unprotected guests, so
// the dump also carries the leader's list of guests. A snapshot that was written by hand may have no such list.

// withGuests returns the dump of a snapshot, with the leader's list of guests.
func withGuests(s ft.Snapshot, live overview.Status) snapshot.Dump {
	dump := snapshot.Dump{Snapshot: s, Unheard: live.GuestCount.Unheard}
	for _, g := range live.Guests {
		// These values fluctuate while the cluster's state stays the same, and the same state must give the same dump.
		g.LagS = 0
		g.Sync = nil
		g.Archived = nil
		g.DataGiB = 0
		dump.Guests = append(dump.Guests, g)
	}
	return dump
}

// statusOfDump derives a status from a dump alone, without asking a leader.
func statusOfDump(dump snapshot.Dump) overview.Status {
	st := fdmatrix.Status(dump.Snapshot)
	summary.AddCapacity(&st, dump.Snapshot)
	st.WorstLoss = st.WorstOutage()
	status.PublishFromPairs(&st)
	if len(dump.Guests)+len(dump.Unheard) > 0 {
		summary.Fill(&st, slices.Clone(dump.Guests), dump.Unheard)
	}
	return st
}
