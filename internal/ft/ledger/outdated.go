package ledger

import (
	"slices"
	"time"

	"ftagent/internal/ft"
)

// Each secondary (replica) of a guest has a serial number, its generation. Before the guest writes without a secondary, the
// ledger outdates that generation: it records in the pair's failover record that the secondary must never be promoted. The
// outdated set is stored as "every generation up to UpTo, except those in Keep", and it only grows.

// outdate adds generations to the outdated set of a failover record, so that those secondaries are never promoted. It also
// records when they were outdated. It omits the time if this entry has just created the record, because it is then unknown
// since when the secondaries have been missing writes.
func (l *Ledger) outdate(record *ft.FailoverRecord, added ft.OutdatedSet, at time.Time) {
	before := record.OutdatedSet()
	after := before.Union(applicableSet(*record, added))
	var outdatings []ft.Outdating
	for _, generation := range before.Keep {
		if after.Has(generation) {
			outdatings = append(outdatings, ft.Outdating{After: generation - 1, UpTo: generation, At: at})
		}
	}
	if after.UpTo > before.UpTo {
		outdatings = append(outdatings, ft.Outdating{After: before.UpTo, UpTo: after.UpTo, At: at})
	}
	recordIsNew := record.Revision <= 1
	keepsTimes := l.keepsHistory() && !record.Replicated && !recordIsNew
	if outdatings != nil && keepsTimes {
		record.Outdatings = keepLast(slices.Concat(record.Outdatings, outdatings), l.outdatingsMax())
	}
	record.OutdatedUpTo = after.UpTo
	record.Kept = after.Keep
}

// applicableSet removes the exceptions (Keep) from a set, unless the guest has been given more than one replica.
func applicableSet(record ft.FailoverRecord, set ft.OutdatedSet) ft.OutdatedSet {
	alwaysHadOneReplica := record.Replicas == 0
	if alwaysHadOneReplica {
		set.Keep = nil
	}
	return set
}
