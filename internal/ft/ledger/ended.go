package ledger

import (
	"slices"

	"ftagent/internal/ft"
)

// This file keeps a small memory of guests whose protection has ended. While a guest is protected, the ledger has a failover
// record for it, with its host and the generations (serial numbers) of its replicas. That record is deleted at the end, but an
// offline host may still hold an old copy of the guest. An EndedPair keeps enough to recognise such a copy.

// EndedPair is what the ledger remembers of a guest after its ft.FailoverRecord has been deleted. Import needs it. If the guest is
// protected again, its generations must continue above Generation. Hosts identify a replica by UUID and generation, so an old
// replica could otherwise be mistaken for a new one.
type EndedPair struct {
	UUID       string `json:"uuid"`
	Pair       string `json:"pair,omitempty"`
	Generation int    `json:"generation"`
	// FormerPrimaries are the hosts from which the guest was failed over. Such a host may have been offline ever since, and
	// still consider itself the guest's primary host.
	FormerPrimaries []ft.HostID `json:"left,omitempty"`
}

// endedPairOf returns what the ledger remembers of a guest's earlier protections, or the zero value if there were none.
func (l *Ledger) endedPairOf(uuid string) EndedPair {
	for i := range l.Ended {
		if l.Ended[i].UUID == uuid {
			return l.Ended[i]
		}
	}
	return EndedPair{}
}

// HasLeft reports whether the guest of a failover record was failed over away from host, either under its current protection or
// under an earlier one.
func (l *Ledger) HasLeft(record ft.FailoverRecord, host ft.HostID) bool {
	if slices.Contains(record.FormerPrimaries, host) {
		return true
	}
	return host != record.Host && slices.Contains(l.endedPairOf(record.UUID).FormerPrimaries, host)
}

// HasEnded reports whether the most recent mirrored or COLO guest that used this pair name is no longer protected.
func (l *Ledger) HasEnded(pair string) bool {
	// An empty UUID means that the pair has no failover record.
	if record := l.FailoverRecord(pair); record.UUID != "" {
		return !record.Replicated && !l.Guest(record.UUID, pair, nil).Spec.Protected
	}
	return slices.ContainsFunc(l.Ended, func(e EndedPair) bool { return e.Pair == pair })
}

// newestGeneration returns the highest generation that appears anywhere in a failover record.
func newestGeneration(record ft.FailoverRecord) int {
	return max(record.OutdatedUpTo, record.Served, record.LastKnown.Generation, record.LastKnown.EndedGeneration)
}

// oldPrimaries returns the hosts that may still have a primary's metadata for the guest although they must not run it. These
// are its former primary hosts, and the target of its last failover if that failed.
func oldPrimaries(record ft.FailoverRecord) []ft.HostID {
	if f := record.Failover; f != nil && f.End() == ft.EndFailed {
		return append(slices.Clip(record.FormerPrimaries), f.To)
	}
	return record.FormerPrimaries
}

// forgetPair deletes a pair's failover record and its request for replicas, and ends the protection in the guest's ownership
// record.
func (l *Ledger) forgetPair(pair string, e Entry) error {
	record := l.FailoverRecord(pair)
	l.recordEnded(record)
	l.FailoverRecords = slices.DeleteFunc(slices.Clone(l.FailoverRecords), func(w ft.FailoverRecord) bool { return w.Pair == pair })
	l.Requests = slices.DeleteFunc(slices.Clone(l.Requests), func(r ft.ReplicaRequest) bool { return r.Pair == pair })
	if ft.IsSelftest(record.UUID) && l.usesOwnership(e) {
		l.eraseSelftestGuest(record.UUID)
	}
	return l.abandon(record, e)
}

// recordEnded saves the generation and the former primary hosts of a failover record in l.Ended. It is called before the record
// is deleted or is reused for another guest. Replicated pairs are not remembered.
func (l *Ledger) recordEnded(record ft.FailoverRecord) {
	if record.UUID == "" || record.Replicated {
		return
	}
	before := l.endedPairOf(record.UUID)
	formerPrimaries := slices.Concat(oldPrimaries(record), before.FormerPrimaries)
	formerPrimaries = slices.DeleteFunc(formerPrimaries, func(h ft.HostID) bool { return h == record.Host })
	slices.Sort(formerPrimaries)
	ended := EndedPair{UUID: record.UUID, Pair: record.Pair, Generation: max(newestGeneration(record), before.Generation), FormerPrimaries: slices.Compact(formerPrimaries)}
	others := slices.DeleteFunc(slices.Clone(l.Ended), func(e EndedPair) bool { return e.UUID == record.UUID })
	l.Ended = keepLast(append(others, ended), endedMax)
}
