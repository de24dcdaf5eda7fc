package archives

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
)

// Ordinary commands can stop or reduce backups, for example the removal of an archive (a backup server), or a rename after
// which different archive settings apply to a guest. This may be intended. So each reduction creates an event, and a warning
// that lasts until an operator acknowledges it or the backups are complete again. The archive describes each reduction in a
// text, and an acknowledgement stores that text.

// NamesInEvent is how many guests an event about several guests names.
const NamesInEvent = 5

// PublishRemovedArchives adds a warning for each archive whose removal nobody has acknowledged.
func PublishRemovedArchives(s *overview.Status, removed map[string]*ft.AuditInfo) {
	for _, name := range slices.Sorted(maps.Keys(removed)) {
		removal := reasons.ArchiveRemoved.With(name, ft.ZonedDate(removed[name].At.Local()))
		s.Alarms = append(s.Alarms, reducedAlarm(name, "", removal))
	}
}

// publishReduction adds the warning about a guest whose restore points are reduced, unless that is acknowledged.
func publishReduction(s *overview.Status, guest *overview.GuestStatus, archive ft.Archive) {
	if reduced := unacknowledgedReduction(archive, guest.UUID); reduced != "" {
		s.Alarms = append(s.Alarms, reducedAlarm(archive.Name, guest.Pair, reasons.BackupsReduced.With(guest.Name, archive.Name, reduced)))
	}
}

// publishPassphrase adds the warning that nobody has confirmed having a copy of an archive's passphrase. If the archive's system disk
// were lost, its encrypted restore points and TPM states could not be decrypted, and a disk that is sealed to a TPM would be lost too.
func publishPassphrase(s *overview.Status, archive ft.Archive) {
	if archive.AwaitsPassphraseCopy() {
		message := reasons.PassphraseNotSaved.With(archive.Name).String()
		s.Alarms = append(s.Alarms, ft.Alarm{Code: ft.AlarmPassphrase, Archive: archive.Name, Text: message})
	}
}

func reducedAlarm(archive, pair string, change ft.Reason) ft.Alarm {
	return awaitingAcknowledgement(ft.Alarm{Code: ft.AlarmBackupReduced, Archive: archive, Pair: pair, Change: change.String()})
}

// awaitingAcknowledgement gives the alarm about a change its text.
func awaitingAcknowledgement(alarm ft.Alarm) ft.Alarm {
	alarm.Text = reasons.Unacknowledged.With(alarm.Change, alarm.Archive).String()
	return alarm
}

// unacknowledgedReduction describes how the restore points of a guest are reduced. It returns an empty string if they are not, or if an
// operator has acknowledged the reduction.
func unacknowledgedReduction(archive ft.Archive, uuid string) string {
	reduced := archive.Guests[uuid].Reduced
	if reduced == archive.Acknowledged[uuid] {
		return ""
	}
	return reduced
}

// Acknowledge returns an archive's record with all current reductions and the copy of its passphrase acknowledged, and the number
// of newly acknowledged reductions.
func Acknowledge(archive ft.Archive) (_ ft.Archive, count int) {
	acknowledged := map[string]string{}
	maps.Copy(acknowledged, archive.Acknowledged)
	for uuid := range archive.Guests {
		if reduced := unacknowledgedReduction(archive, uuid); reduced != "" {
			acknowledged[uuid] = reduced
			count++
		}
	}
	archive.Acknowledged = acknowledged
	archive.SavedPassphraseID = cmp.Or(archive.PassphraseID, archive.SavedPassphraseID)
	return archive, count
}

// stillAcknowledged drops the acknowledgements of reductions that a report no longer has, so that a repetition is a warning again.
func stillAcknowledged(acknowledged map[string]string, r wire.ArchiveReport) map[string]string {
	acknowledged = maps.Clone(acknowledged)
	maps.DeleteFunc(acknowledged, func(uuid, reduced string) bool { return shortLine(r.Guests[uuid].Reduced) != reduced })
	return acknowledged
}

// ReductionEvents returns an event for the reductions that are new in an archive's record, or nil if there are none. One event
// covers all guests, so that an archive cannot push the cluster's other events out of the log.
func ReductionEvents(before, after ft.Archive, catalog []wire.CatalogGuest) []ft.Event {
	var event ft.Event
	var names []string
	for _, g := range catalog {
		reduced := unacknowledgedReduction(after, g.UUID)
		if reduced == "" || reduced == unacknowledgedReduction(before, g.UUID) {
			continue
		}
		event = ft.Event{Kind: ft.EventPair, Pair: g.Pair, Text: reasons.BackupsReduced.With(g.Name, after.Name, reduced).String()}
		names = append(names, g.Name)
	}
	switch len(names) {
	case 0:
		return nil
	case 1:
		return []ft.Event{event}
	}
	some := text.List(names[:min(len(names), NamesInEvent)])
	return []ft.Event{{Kind: ft.EventPair, Text: reasons.ManyBackupsReduced.With(len(names), after.Name, some).String()}}
}

// IsReportDue reports whether an archive's updated record should be written to the ledger. It is written once per backup
// interval, and sooner if a warning has changed. It is also written sooner if a guest has a new restore point, because a
// new leader would otherwise show the one before.
func IsReportDue(stored, reported ft.Archive) bool {
	passed := reported.Heard.Sub(stored.Heard).Abs()
	if passed.Seconds() >= float64(reported.EveryS) {
		return true
	}
	// Large records are written less often, which limits the growth of the Raft log.
	pause := archiveIntervalMin * time.Duration(1+len(reported.Guests)/guestsPerReportPause)
	if passed >= pause && hasNewRestorePoint(stored, reported) {
		return true
	}
	hasSameWarnings := hasSameReductions(stored, reported) && hasSameSuspicions(stored, reported) && stored.PassphraseID == reported.PassphraseID
	return passed >= archiveIntervalMin && !hasSameWarnings
}

// guestsPerReportPause is the number of guests for which the pause between two stored reports grows by archiveIntervalMin.
const guestsPerReportPause = 100

func hasNewRestorePoint(stored, reported ft.Archive) bool {
	// The conversion to the leader's clock makes the time of one restore point vary between reports.
	const jitter = 2 * time.Second
	for uuid, archived := range reported.Guests {
		if archived.Last.Sub(stored.Guests[uuid].Last) > jitter {
			return true
		}
	}
	return false
}

func hasSameReductions(stored, reported ft.Archive) bool {
	for uuid, archived := range reported.Guests {
		if archived.Reduced != stored.Guests[uuid].Reduced {
			return false
		}
	}
	return maps.Equal(stored.Acknowledged, reported.Acknowledged)
}
