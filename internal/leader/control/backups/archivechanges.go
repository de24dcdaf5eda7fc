package backups

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/archives"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
)

// This file handles an operator's changes to the list of archives, which are the backup servers that pull restore points from
// the cluster. An archive must be invited before it may do so. Two things that could mean lost backups stay in the status until
// an operator acknowledges them: the removal of an archive, and a reduction in the restore points that an archive keeps. Each
// change becomes one entry in the ledger, the replicated cluster state.

// archivesMax is the maximum number of archives in a cluster. Each archive costs a record of all its guests in the ledger, and
// a dirty bitmap at each replica.
const archivesMax = 4

// ChangeArchive records in the ledger that an archive is invited or removed, or that an operator acknowledges its removal or
// its reduced restore points. The response has the hosts' addresses, which an invitation needs.
func (a *Archives) ChangeArchive(ctx context.Context, r wire.ArchiveChange) (resp wire.ArchiveChangeResponse, err error) {
	if !a.core.Leading() {
		return resp, loop.ErrNotLeading
	}
	if err := ft.CheckName(r.Name); err != nil {
		return resp, lookup.BadInput("archive: %v", err)
	}
	if err := cmp.Or(lookup.CheckPatterns(r.Opened.Patterns), lookup.CheckPatterns(r.Opened.Except)); err != nil {
		return resp, err
	}
	if err := a.writing.Acquire(ctx, 1); err != nil {
		return resp, err
	}
	defer a.writing.Release(1)
	entry, err := a.entryFor(r, a.Voter.Ledger().ArchiveReports)
	if err != nil {
		return resp, err
	}
	entry.AuditInfo = ft.AuditInfo{By: r.By}
	if err := a.core.Write(ctx, entry); err != nil {
		return resp, loop.WriteFault(err, "the change of the archive was recorded")
	}
	return wire.ArchiveChangeResponse{Hosts: a.addresses()}, nil
}

// entryFor returns the ledger entry for an operator's change to an archive.
func (a *Archives) entryFor(change wire.ArchiveChange, reports ledger.ArchiveReports) (ledger.Entry, error) {
	switch {
	case change.Remove && change.Acknowledge:
		return ledger.Entry{}, lookup.BadInput("archive: remove it and acknowledge the removal in separate requests")
	case change.Remove:
		return removalEntry(change, reports)
	case change.Acknowledge:
		return a.acknowledgementEntry(change.Name, reports)
	}
	return invitationEntry(change, reports)
}

// invitationEntry returns the entry that adds an archive, or changes which guests an existing archive may back up.
func invitationEntry(change wire.ArchiveChange, reports ledger.ArchiveReports) (ledger.Entry, error) {
	record := ft.Archive{Name: change.Name}
	if old := reports.Archives[change.Name]; old != nil {
		record = *old
	} else if len(reports.Archives) >= archivesMax {
		return ledger.Entry{}, reasons.TooManyArchives.With(len(reports.Archives)).Fault(ft.FaultInput)
	}
	record.Opened = change.Opened
	record.Invited = time.Now()
	entry := archiveEntry(change.Name, &record)
	entry.Events = OperatorEvent("the archive %s is invited for %s", change.Name, describeOpened(change.Opened))
	return entry, nil
}

// describeOpened names the guests of an invitation.
func describeOpened(opened ft.OpenedGuests) string {
	if opened.All {
		return "all guests"
	}
	guests := slices.Clone(opened.Patterns)
	if len(opened.UUIDs) > 0 || len(guests) == 0 {
		guests = append(guests, phrase.Count(len(opened.UUIDs), "guest"))
	}
	if len(opened.Except) > 0 {
		return text.List(guests) + " except " + text.List(opened.Except)
	}
	return text.List(guests)
}

// removalEntry returns the entry that removes an archive. The removal stays listed until an operator acknowledges it, so that
// backups cannot stop unnoticed.
func removalEntry(change wire.ArchiveChange, reports ledger.ArchiveReports) (ledger.Entry, error) {
	old := reports.Archives[change.Name]
	if old == nil {
		return ledger.Entry{}, noSuchArchive(change.Name, reports)
	}
	entry := archiveEntry(change.Name, nil)
	entry.Events = OperatorEvent("the archive %s is removed, and gets no more restore points", change.Name)
	if hasReported := !old.Heard.IsZero(); hasReported { // An archive that has never reported has made no backups.
		entry.ArchiveReports.Removed = map[string]*ft.AuditInfo{change.Name: {At: time.Now(), By: change.By}}
	}
	return entry, nil
}

// acknowledgementEntry returns the entry by which an operator acknowledges an archive's reduced restore points, its removal, or
// both.
func (a *Archives) acknowledgementEntry(name string, reports ledger.ArchiveReports) (ledger.Entry, error) {
	stored := reports.Archives[name]
	isRemoved := reports.Removed[name] != nil
	if stored == nil && !isRemoved {
		return ledger.Entry{}, noSuchArchive(name, reports)
	}
	entry := ledger.Entry{Kind: ledger.EntryObserved}
	if stored != nil {
		newest := a.NewestRecord(*stored)
		record, count := archives.Acknowledge(newest)
		record, suspected := archives.AcknowledgeSuspicions(record)
		entry = archiveEntry(name, &record)
		if count > 0 {
			entry.Events = OperatorEvent("the reduction in restore points of %s at the archive %s is acknowledged", phrase.Count(count, "guest"), name)
		}
		if suspected > 0 {
			entry.Events = append(entry.Events, OperatorEvent("the suspicious backups of %s at the archive %s are acknowledged", phrase.Count(suspected, "guest"), name)...)
		}
		if newest.AwaitsPassphraseCopy() {
			entry.Events = append(entry.Events, OperatorEvent("a copy of the passphrase of the archive %s is confirmed", name)...)
		}
	}
	if isRemoved {
		entry.ArchiveReports.Removed = map[string]*ft.AuditInfo{name: nil}
		entry.Events = append(entry.Events, OperatorEvent("the removal of the archive %s is acknowledged", name)...)
	}
	return entry, nil
}

// archiveEntry returns the entry that replaces the record of an archive, or removes it if record is nil.
func archiveEntry(name string, record *ft.Archive) ledger.Entry {
	return ledger.Entry{Kind: ledger.EntryObserved, ArchiveReports: ledger.ArchiveReports{Archives: map[string]*ft.Archive{name: record}}}
}

// OperatorEvent returns a list with one event about an operator's command.
func OperatorEvent(format string, args ...any) []ft.Event {
	return []ft.Event{{Kind: ft.EventOperator, Text: fmt.Sprintf(format, args...)}}
}

func noSuchArchive(name string, reports ledger.ArchiveReports) error {
	return lookup.NoArchive(name, slices.Sorted(maps.Keys(reports.Archives)))
}

// reportEntry returns the entry that stores an archive's record after a report. If the archive was listed as removed, the entry
// clears that, because the archive is reporting again.
func reportEntry(reports ledger.ArchiveReports, record ft.Archive, catalog []wire.CatalogGuest) ledger.Entry {
	entry := archiveEntry(record.Name, &record)
	stored := *reports.Archives[record.Name]
	entry.Events = slices.Concat(archives.ReductionEvents(stored, record, catalog), archives.SuspicionEvents(stored, record, catalog))
	if reports.Removed[record.Name] != nil {
		entry.ArchiveReports.Removed = map[string]*ft.AuditInfo{record.Name: nil}
	}
	return entry
}
