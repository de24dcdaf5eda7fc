package records

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/leader/reported"
)

// The ledger (the replicated cluster state) has an ownership record for each guest, which lists the copies of its disks and
// says which of them may run. This file keeps those records in step with the hosts' reports. A sighting is what one host
// reports about its copy. The ledger may have no such record for a guest, for example after a recovery. The leader then
// reconstructs one from the reports, and stores ("imports") it once it is reliable.

// copiesMax is the maximum number of guests in one ledger entry about copies. Each guest takes about 300 bytes.
const copiesMax = 800

// RecordCopies updates the ledger's ownership records from the hosts' reports. Step calls it before all decisions that depend
// on those records.
func (u *Updater) RecordCopies() {
	if !u.View.Majority {
		return
	}
	e := ledger.Entry{Kind: ledger.EntryObserved}
	for _, record := range u.State.Ledger.Ownership {
		removed := u.removedCopies(record)
		if len(removed) == 0 && listsSameCopies(record, u.Index().Guest(record.UUID, record.Pair)) {
			continue
		}
		sighted := append(reported.Sightings(u.Index().Copies(record.UUID)), removed...)
		next, _ := record.Observe(sighted) // on an error, Observe returns the record unchanged
		if !listsSameCopies(record, next) {
			e.Sighted = append(e.Sighted, ledger.Sighted{UUID: record.UUID, Sightings: sighted})
		}
	}
	for i := range u.View.Protected {
		records := u.Record(u.View.Protected[i].Pair)
		switch _, stored := u.State.Ledger.StoredGuest(records.UUID); {
		case stored:
		case records.UUID != records.Ownership.UUID:
		case records.Host != records.Ownership.PrimaryHost && reported.IsReporting(u.View.Host(records.Host)) && reported.IsReporting(u.View.Host(records.Ownership.PrimaryHost)):
			u.Propose(ledger.ExportPrimaryHost(records.Ownership))
		case u.mayStore(records):
			e.Imported = append(e.Imported, ledger.Imported{Guest: records.Ownership, RecordRevision: records.Revision})
		}
	}
	for chunk := range slices.Chunk(e.Sighted, copiesMax) {
		u.Propose(ledger.Entry{Kind: e.Kind, Sighted: chunk})
	}
	if len(e.Imported) > 0 {
		u.Propose(ledger.Entry{Kind: e.Kind, Imported: e.Imported[:min(len(e.Imported), copiesMax)]})
	}
}

// listsSameCopies reports whether two records of a guest agree in everything that a sighting can change.
func listsSameCopies(a, b ownership.Guest) bool {
	return a.HighestGeneration == b.HighestGeneration && slices.Equal(a.Copies, b.Copies)
}

// removedCopies returns an empty sighting, which means "no copy here", for each host that confirms that its stale copy of a
// guest is gone. The loss of the primary host's copy is included only if another host has a copy that the record does not list.
func (u *Updater) removedCopies(record ownership.Guest) (gone []ownership.Sighting) {
	unlisted := func(s reported.Instance) bool { return !record.Lists(s.Host.Host) }
	if slices.ContainsFunc(u.Index().Copies(record.UUID), unlisted) && !mayHaveCopy(u.Cluster, record.PrimaryHost, record.UUID) {
		gone = append(gone, ownership.Sighting{Host: record.PrimaryHost})
	}
	for _, h := range record.HostsWith(ownership.Stale, ownership.Behind) {
		hv := u.View.Host(h)
		// Keep the copy in the record if its host is not reporting, or if a new replica may be about to be created there.
		if !reported.IsReporting(hv) || u.InRun(record.Pair) || u.Index().CurrentPrimary(record).Metadata().Next == h {
			continue
		}
		domain := hv.Guest(record.UUID)
		// An administrator may have turned the stale copy of an unprotected guest into the guest itself.
		runsAsOrdinary := domain != nil && domain.Pair == nil && domain.State == ft.GuestRunning
		becameGuest := runsAsOrdinary && !u.awaitsMark(record.UUID, h)
		if domain == nil || !record.Spec.Protected && becameGuest {
			gone = append(gone, ownership.Sighting{Host: h})
		}
	}
	return gone
}

// mayStore reports whether an ownership record that was reconstructed from reports is reliable enough to be stored. The guest
// must be on its primary host and nowhere else, every replica that it relies on must be accounted for, and no move or takeover
// may be in progress.
func (u *Updater) mayStore(record *reported.Record) bool {
	guestRecord := record.Ownership
	switch {
	case !u.View.Unsettled.IsZero():
		return false
	case !guestRecord.Spec.Protected, record.LastKnown.ProtectionEnded(), guestRecord.Takeover != nil, guestRecord.PrimaryHost != record.Host, u.InRun(guestRecord.Pair), guestRecord.Check() != nil:
		return false
	}
	copies := u.Index().Copies(guestRecord.UUID)
	copyOn := func(h ft.HostID) reported.Instance {
		return reported.Find(copies, ft.Instance{Host: h, UUID: guestRecord.UUID})
	}
	primary := copyOn(guestRecord.PrimaryHost)
	if !reported.IsPrimary(primary.Guest) || !reported.IsReporting(primary.Host) {
		return false
	}
	isUnaccountedFor := func(r ft.Replica) bool { return !copyOn(r.Host).IsReported() && !guestRecord.Spent.Has(r.Generation) }
	claimsToBePrimary := func(h ft.HostID) bool { return reported.IsPrimary(copyOn(h).Guest) }
	return !slices.ContainsFunc(primary.Metadata().Replicas().Current(), isUnaccountedFor) && !slices.ContainsFunc(guestRecord.HostsWith(ownership.MaybePrimary), claimsToBePrimary)
}

// CopiesStored reports whether the ledger already reflects what the hosts report about the copies of a pair's guest. An
// operator's request may arrive between a report and the next Step, and the ledger would refuse a takeover by a replica that it
// still lists as behind.
func CopiesStored(l *ledger.Ledger, v *ft.View, pair string) bool {
	stored, has := l.StoredGuest(l.FailoverRecord(pair).UUID)
	return !has || slices.Equal(stored.Copies, reported.OwnershipOf(l, v, stored.UUID, pair).Copies)
}
