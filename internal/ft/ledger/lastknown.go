package ledger

import (
	"slices"

	"ftagent/internal/ft"
)

// A pair's failover record includes the last known state of its guest (ft.LastKnownGuest), so that a leader still knows it
// after the guest's host is lost. That state also says whether an operator has ended the guest's protection. An update may have
// been prepared before such an end and be committed after it, so the ends are counted, and an update changes the recorded end
// only if its count is higher.

// recordGuests applies Entry.LastKnown, Entry.StoppedWithAll and Entry.Starts, and ends the protection of pairs that are gone.
//
// It never creates a failover record and never changes a record's revision, so these fields never decide whether another entry is
// accepted.
func (l *Ledger) recordGuests(e Entry) {
	if len(e.LastKnown)+len(e.Starts) > 0 {
		l.FailoverRecords = slices.Clone(l.FailoverRecords)
	}
	for _, change := range e.LastKnown {
		if i, ok := ft.FailoverRecordIndex(l.FailoverRecords, change.Pair); ok && l.FailoverRecords[i].UUID == change.UUID {
			stored := l.FailoverRecords[i].LastKnown
			change.LastKnown.BeganGeneration = max(change.LastKnown.BeganGeneration, stored.BeganGeneration)
			switch update := &change.LastKnown; {
			// The entry knows of no newer end. Some replayed entries do not count ends, and have 0.
			case update.EndRevision == stored.EndRevision, update.EndRevision == 0:
				update.EndedGeneration = max(update.EndedGeneration, stored.EndedGeneration)
				update.EndIsFinal = stored.EndIsFinal
				update.EndRevision = stored.EndRevision
			// The entry was prepared before the latest end.
			case update.EndRevision < stored.EndRevision:
				update.EndedGeneration = stored.EndedGeneration
				update.EndIsFinal = stored.EndIsFinal
				update.EndRevision = stored.EndRevision
			}
			l.FailoverRecords[i].LastKnown = change.LastKnown
			if len(l.FailoverRecords[i].Outdatings) == 0 {
				l.FailoverRecords[i].Outdatings = change.EarlierOutdatings
			}
			// The guest was shut off and is running again.
			if stored.Stopped.IsOff() && change.LastKnown.Stopped == ft.StopNone {
				l.FailoverRecords[i].StoppedWithAll = false
			}
		}
	}
	// A revision of 0 means that no primary of the pair has asked to serve yet, so there is no guest to update.
	if record := l.FailoverRecord(e.Target); e.StoppedWithAll != nil && record.Revision > 0 {
		record.StoppedWithAll = *e.StoppedWithAll
		l.setRecord(record)
	}
	for _, c := range e.Starts {
		if i, ok := ft.FailoverRecordIndex(l.FailoverRecords, c.Pair); ok && l.FailoverRecords[i].Revision > 0 {
			l.FailoverRecords[i].Start = c.Start
		}
	}
	for _, c := range e.Pairs {
		if c.Gone && l.FailoverRecord(c.Pair).LastKnown.Deleted.IsZero() { // A deleted guest stays protected, because it may be defined again.
			l.endProtection(c.Pair)
		}
	}
}

// endProtection records that a guest's protection has ended, so that the leader does not restore its pair metadata when they go
// missing.
func (l *Ledger) endProtection(pair string) {
	if record := l.FailoverRecord(pair); record.LastKnown.Protected() {
		record.LastKnown.EndedGeneration = record.LastKnown.Generation
		l.setRecord(record)
	}
}
