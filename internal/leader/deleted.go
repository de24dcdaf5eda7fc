package leader

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// This file handles a protected guest that an administrator has deleted with virsh undefine. A guest counts as deleted only if
// its host has seen it being undefined. Its pair then moves from the view's list of pairs to View.Deleted. Its replicas are
// kept for a retention period, so that a failover can still recover it, and its record stays in the ledger (the replicated
// cluster state) as long as they exist. A guest that is merely missing stays among the pairs, and only an operator can remove
// its replicas, because they may be its last copies.

// wasDeleted reports whether the guest of a record has been deleted on its host, and has not reappeared on any host.
func wasDeleted(l *ledger.Ledger, v *ft.View, record ft.FailoverRecord) bool {
	if record.Replicated || record.FailoverInProgress() || record.Diskless {
		return false
	}
	primaryHost := v.Host(record.Host)
	recorded := !record.LastKnown.Deleted.IsZero() && record.LastKnown.Host == record.Host
	if !recorded && (primaryHost == nil || !slices.Contains(primaryHost.Deleted, record.UUID)) {
		return false
	}
	if slices.ContainsFunc(copiesOf(v, record.UUID), func(s reportedInstance) bool {
		return isPrimary(s.guest) && !l.HasLeft(record, s.host.Host)
	}) {
		return false // an administrator has moved the guest to another host
	}
	// Any remaining primary is an old one from before a failover, and is ignored. It may not appear paused, because a blocked
	// write keeps QEMU from completing the pause.
	isOldPrimary := func(s reportedInstance) bool { return isPrimary(s.guest) }
	return (primaryHost == nil || primaryHost.Guest(record.UUID) == nil) && activeOn(v, record.UUID, isOldPrimary) == ""
}

// isDeleted reports whether a guest was deleted and has no move in progress. It reads only the hosts of the view.
func isDeleted(l *ledger.Ledger, run *ft.Run, v *ft.View, record ft.FailoverRecord) bool {
	return wasDeleted(l, v, record) && secondaryMoveInProgress(run, record.Pair) == nil
}

// replicasOf returns the reported replicas of a guest. A copy that has been started as a guest is not included.
func replicasOf(v *ft.View, uuid string) (all []reportedInstance) {
	for i := range v.Hosts {
		if g := v.Hosts[i].Guest(uuid); g != nil && g.IsReplica() {
			all = append(all, reportedInstance{&v.Hosts[i], g})
		}
	}
	return all
}

// setDeletedApart moves the deleted guests from the view's pairs to View.Deleted. A guest with a move in progress stays among
// the pairs until the move has ended.
func (in Inputs) setDeletedApart(v *ft.View) {
	gone := map[string]bool{}
	committed := in.ledger()
	for _, record := range in.Records {
		if !isDeleted(committed, in.Run, v, record) {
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
		for _, s := range replicasOf(v, record.UUID) {
			g.Name = s.guest.Name
			if !s.mayHaveOwnWrites(committed) { // otherwise it is listed as a stale copy, which does not expire
				g.Replicas = append(g.Replicas, s.host.Host)
				g.DataGiB = max(g.DataGiB, s.dataGiB())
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

// cleanUpDeletedGuests records when each deleted guest was deleted. After the retention period, it removes the guest's replicas, and
// then its record.
func (d *decision) cleanUpDeletedGuests() {
	for _, g := range d.view.Deleted {
		switch lastKnown := d.state.Ledger.FailoverRecord(g.Pair).LastKnown; {
		case !d.view.Majority:
		case lastKnown.Deleted.IsZero():
			lastKnown.Deleted, lastKnown.Host = g.At, g.Host
			d.propose(ledger.Entry{Kind: ledger.EntryObserved, LastKnown: []ft.LastKnownChange{{Pair: g.Pair, UUID: g.UUID, LastKnown: lastKnown}}})
		case d.openRequest(g.Pair).Open():
			request := d.openRequest(g.Pair)
			request.Code, request.Why = "", "it was deleted on "+string(g.Host)
			d.updateRequest(request, ft.RequestWithdrawn)
		case lastKnown.Protected() && d.nothingRemains(g): // end the protection; false means that the guest's host was not lost
			d.propose(ledger.Entry{Kind: ledger.EntryObserved, LastKnown: []ft.LastKnownChange{{Pair: g.Pair, UUID: g.UUID, LastKnown: lastKnown.WithProtectionEnded(lastKnown.Generation, false)}}})
		case d.now.Before(g.Until), d.state.HoldReason != "":
		case Vanished(d.view, g.Pair):
			d.propose(ledger.Entry{Kind: ledger.EntryForget, Target: g.Pair})
		case isReporting(d.view.Host(g.Host)): // an unreachable host may have defined the guest again
			for _, s := range replicasOf(d.view, g.UUID) {
				if isReporting(s.host) && slices.Contains(g.Replicas, s.host.Host) {
					d.requestRemoval(s)
				}
			}
		}
	}
}

// nothingRemains reports whether a guest was deleted at least complianceInterval ago, and no host can still have a copy of it.
func (d *decision) nothingRemains(g ft.DeletedGuest) bool {
	return len(g.Replicas) == 0 && d.ago(g.At) >= complianceInterval && Vanished(d.view, g.Pair)
}

// Vanished reports whether every host has reported its guests, and none has a domain with the metadata of the pair.
func Vanished(v *ft.View, pair string) bool {
	for s := range allDomains(v) {
		if s.guest.Pair != nil && s.guest.Pair.Name == pair {
			return false
		}
	}
	return !someUnreported(v.Hosts)
}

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

// keptReplicas returns the deleted guests that still have replicas.
func keptReplicas(v *ft.View) []ft.DeletedGuest {
	return slices.DeleteFunc(slices.Clone(v.Deleted), func(g ft.DeletedGuest) bool { return len(g.Replicas) == 0 })
}
