package ctl

import (
	"slices"

	"ftagent/internal/compat/peer"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/monitor/summary"
)

// A dump ("ftctl cluster dump") is a JSON file with a snapshot, which is the planner's input: hosts, pairs, groups and policy.
// Commands that run with --from-dump derive a status from it. A snapshot lacks some facts, such as the unprotected guests, so
// the dump may also carry the leader's list of guests.

// withGuests returns the snapshot for a dump. It adds the leader's list of guests only if the snapshot's pairs and groups would
// not yield an equivalent list. Leaving the list out keeps the dump readable for ftctl before 0.5.0, which rejects unknown
// keys.
func withGuests(s ft.Snapshot, live ft.Status) ft.Snapshot {
	s = withoutUnneededUse(s)
	hasOlderLeader := live.GuestCount.Partial != ""
	// Unheard lists the hosts that have not reported their guests to this leader.
	listsAlike := len(live.GuestCount.Unheard) == 0 && slices.EqualFunc(statusOfSnapshot(s).Guests, live.Guests, areListedAlike)
	if hasOlderLeader || listsAlike {
		return s
	}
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

// withoutUnneededUse removes the keys that only describe the reserve, if no result depends on them. ftctl before 0.7 can then
// read the dump.
func withoutUnneededUse(s ft.Snapshot) ft.Snapshot {
	if s.Policy.Reserve != ft.ReserveEachReplica || len(reserve.Of(s).Shortages()) > 0 {
		return s
	}
	return s.WithoutReserveFacts()
}

// areListedAlike reports whether two guests have the same name, displayed state and number of replicas.
func areListedAlike(a, b ft.GuestStatus) bool {
	return a.Name == b.Name && summary.DisplayStateOf(&a) == summary.DisplayStateOf(&b) && len(a.Replicas) == len(b.Replicas)
}

// statusOfSnapshot derives a status from a snapshot alone, without asking a leader.
func statusOfSnapshot(s ft.Snapshot) ft.Status {
	status := fdmatrix.Status(s)
	summary.AddCapacity(&status, s)
	status.WorstLoss = status.WorstOutage()
	peer.Complete(&status)
	if len(s.Guests)+len(s.Unheard) > 0 {
		summary.Fill(&status, slices.Clone(s.Guests), s.Unheard)
	}
	return status
}
