package view

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader/reported"
)

// This file handles a protected guest that an administrator has deleted with virsh undefine. A guest counts as deleted only if
// its host has seen it being undefined. Its pair then moves from the view's list of pairs to View.Deleted. Its replicas are
// kept for a retention period, so that a failover can still recover it, and its record stays in the ledger (the replicated
// cluster state) as long as they exist. A guest that is merely missing stays among the pairs, and only an operator can remove
// its replicas, because they may be its last copies.

// IsDeleted reports whether a guest was deleted and has no move in progress. It reads only the hosts of the view.
func IsDeleted(l *ledger.Ledger, run *ft.Run, v *ft.View, record ft.FailoverRecord) bool {
	return reported.WasDeleted(l, v, record) && reported.SecondaryMoveInProgress(run, record.Pair) == nil
}

// setDeletedApart moves the deleted guests from the view's pairs to View.Deleted. A guest with a move in progress stays among
// the pairs until the move has ended.
func (in Inputs) setDeletedApart(v *ft.View) {
	gone := map[string]bool{}
	committed := in.ledger()
	for _, record := range in.Records {
		if !IsDeleted(committed, in.Run, v, record) {
			continue
		}
		nameIsReused := hasInstance(ft.PairByName(v.Snapshot.Pairs, record.Pair))
		if pairView := v.ProtectedPair(record.Pair); pairView != nil {
			nameIsReused = pairView.UUID != record.UUID
		}
		if nameIsReused { // another guest has the pair's name now
			continue
		}
		at := cmp.Or(record.LastKnown.Deleted, in.Now.Truncate(time.Second))
		g := ft.DeletedGuest{UUID: record.UUID, Pair: record.Pair, Host: record.Host, At: at, Until: at.Add(in.KeepDeleted)}
		g.AllowedHosts = record.Hosts.Allowed
		for _, s := range reported.ReplicasOf(v, record.UUID) {
			g.Name = s.Guest.Name
			if !s.MayHaveOwnWrites(committed) { // otherwise it is listed as a stale copy, which does not expire
				g.Replicas = append(g.Replicas, s.Host.Host)
				g.DataGiB = max(g.DataGiB, s.DataGiB())
			}
		}
		gone[record.Pair] = true
		v.Deleted = append(v.Deleted, g)
	}
	if len(gone) == 0 {
		return
	}
	v.Snapshot.Pairs = slices.DeleteFunc(v.Snapshot.Pairs, func(p ft.Pair) bool { return gone[p.Name] })
	v.Protected = slices.DeleteFunc(v.Protected, func(c ft.PairView) bool { return gone[c.Pair] })
	v.Alarms = slices.DeleteFunc(v.Alarms, func(a ft.Alarm) bool { return gone[a.Pair] })
}

func hasInstance(p *ft.Pair) bool { return p != nil && (p.Primary != nil || len(p.Secondaries) > 0) }

// MissingPair returns the pair name of the guest with the given UUID if only its replicas remain, and otherwise an empty
// string.
func MissingPair(v *ft.View, uuid string) string {
	if i := slices.IndexFunc(v.Deleted, func(g ft.DeletedGuest) bool { return g.UUID == uuid }); i >= 0 {
		return v.Deleted[i].Pair
	}
	if i := slices.IndexFunc(v.Protected, func(c ft.PairView) bool { return c.UUID == uuid && c.DeletedOn != "" }); i >= 0 {
		return v.Protected[i].Pair
	}
	return ""
}
