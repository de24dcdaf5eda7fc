package archives

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
)

// An archive (a backup server) reports backups that look like the work of ransomware, and holds the restore points before them. The
// leader warns until an operator acknowledges the report. The catalog passes the acknowledgement on to the archive, which then stops
// reporting those backups.

// unacknowledgedSuspicion returns what the archive suspects of a guest's backups, or nil if an operator has acknowledged all of it.
func unacknowledgedSuspicion(archive ft.Archive, uuid string) *ft.Suspicion {
	suspicion := archive.Guests[uuid].Suspicion
	if suspicion == nil || suspicion.Last <= archive.AcknowledgedSuspicions[uuid] {
		return nil
	}
	return suspicion
}

func publishSuspicion(s *overview.Status, guest *overview.GuestStatus, archive ft.Archive) {
	if suspicion := unacknowledgedSuspicion(archive, guest.UUID); suspicion != nil {
		alarm := ft.Alarm{Code: ft.AlarmSuspiciousBackup, Archive: archive.Name, Pair: guest.Pair, Change: phrase.Suspicion(guest.Name, *suspicion)}
		s.Alarms = append(s.Alarms, awaitingAcknowledgement(alarm))
	}
}

// AcknowledgeSuspicions returns an archive's record with all suspicious backups acknowledged, and the number of guests for which
// that is new.
func AcknowledgeSuspicions(archive ft.Archive) (_ ft.Archive, count int) {
	acknowledged := map[string]int{}
	for uuid, archived := range archive.Guests {
		if archived.Suspicion != nil {
			acknowledged[uuid] = archived.Suspicion.Last
		}
		if unacknowledgedSuspicion(archive, uuid) != nil {
			count++
		}
	}
	archive.AcknowledgedSuspicions = acknowledged
	return archive, count
}

// pendingAcknowledgements returns the acknowledgements of suspicious backups that the archive has not applied yet. The others are
// dropped, so that they cannot hide a later restore point with the same number.
func pendingAcknowledgements(acknowledged map[string]int, r wire.ArchiveReport) (pending map[string]int) {
	pending = map[string]int{}
	for uuid, last := range acknowledged {
		if suspicion := r.Guests[uuid].Suspicion; suspicion != nil && suspicion.Held <= last {
			pending[uuid] = last
		}
	}
	return pending
}

// SuspicionEvents returns one event for the guests whose backups have become suspicious in an archive's record, or nil if there are
// none.
func SuspicionEvents(before, after ft.Archive, catalog []wire.CatalogGuest) []ft.Event {
	var events []ft.Event
	for _, g := range catalog {
		if suspicion := unacknowledgedSuspicion(after, g.UUID); suspicion != nil && unacknowledgedSuspicion(before, g.UUID) == nil {
			events = append(events, ft.Event{Kind: ft.EventPair, Pair: g.Pair, Text: reasons.BackupSuspicious.With(phrase.Suspicion(g.Name, *suspicion), after.Name).String()})
		}
	}
	if len(events) > 1 { // An archive must not push the cluster's other events out of the log.
		return []ft.Event{{Kind: ft.EventPair, Text: reasons.ManyBackupsSuspicious.With(len(events), after.Name).String()}}
	}
	return events
}

func hasSameSuspicions(stored, reported ft.Archive) bool {
	for uuid, archived := range reported.Guests {
		if (archived.Suspicion == nil) != (stored.Guests[uuid].Suspicion == nil) {
			return false
		}
	}
	return true
}
