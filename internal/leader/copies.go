package leader

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
)

// The ledger (the replicated cluster state) has an ownership record for each guest, which lists the copies of its disks and
// says which of them may run. This file keeps those records in step with the hosts' reports. A sighting is what one host
// reports about its copy. The ledger may have no such record for a guest, for example after a recovery. The leader then
// reconstructs one from the reports, and stores ("imports") it once it is reliable.

// copiesMax is the maximum number of guests in one ledger entry about copies. Each guest takes about 300 bytes.
const copiesMax = 800

// recordCopies updates the ledger's ownership records from the hosts' reports. Step calls it before all decisions that depend
// on those records.
func (d *decision) recordCopies() {
	if !d.view.Majority {
		return
	}
	e := ledger.Entry{Kind: ledger.EntryObserved}
	for _, record := range d.state.Ledger.Ownership {
		removed := d.removedCopies(record)
		if len(removed) == 0 && listsSameCopies(record, d.ownerships().guest(record.UUID, record.Pair)) {
			continue
		}
		sighted := append(sightings(d.ownerships().copies(record.UUID)), removed...)
		next, _ := record.Observe(sighted) // on an error, Observe returns the record unchanged
		if !listsSameCopies(record, next) {
			e.Sighted = append(e.Sighted, ledger.Sighted{UUID: record.UUID, Sightings: sighted})
		}
	}
	for i := range d.view.Protected {
		records := d.record(d.view.Protected[i].Pair)
		switch _, stored := d.state.Ledger.StoredGuest(records.UUID); {
		case stored:
		case records.UUID != records.ownership.UUID:
		case records.Host != records.ownership.PrimaryHost && isReporting(d.view.Host(records.Host)) && isReporting(d.view.Host(records.ownership.PrimaryHost)):
			d.propose(ledger.ExportPrimaryHost(records.ownership))
		case d.mayStore(records):
			e.Imported = append(e.Imported, ledger.Imported{Guest: records.ownership, RecordRevision: records.Revision})
		}
	}
	for chunk := range slices.Chunk(e.Sighted, copiesMax) {
		d.propose(ledger.Entry{Kind: e.Kind, Sighted: chunk})
	}
	if len(e.Imported) > 0 {
		d.propose(ledger.Entry{Kind: e.Kind, Imported: e.Imported[:min(len(e.Imported), copiesMax)]})
	}
}

// listsSameCopies reports whether two records of a guest agree in everything that a sighting can change.
func listsSameCopies(a, b ownership.Guest) bool {
	return a.HighestGeneration == b.HighestGeneration && slices.Equal(a.Copies, b.Copies)
}

// removedCopies returns an empty sighting, which means "no copy here", for each host that confirms that its stale copy of a
// guest is gone. The loss of the primary host's copy is included only if another host has a copy that the record does not list.
func (d *decision) removedCopies(record ownership.Guest) (gone []ownership.Sighting) {
	unlisted := func(s reportedInstance) bool { return !record.Lists(s.host.Host) }
	if slices.ContainsFunc(d.ownerships().copies(record.UUID), unlisted) && !d.mayHaveCopy(record.PrimaryHost, record.UUID) {
		gone = append(gone, ownership.Sighting{Host: record.PrimaryHost})
	}
	for _, h := range record.HostsWith(ownership.Stale, ownership.Behind) {
		hv := d.view.Host(h)
		// Keep the copy in the record if its host is not reporting, or if a new replica may be about to be created there.
		if !isReporting(hv) || d.inRun(record.Pair) || d.ownerships().currentPrimary(record).metadata().Next == h {
			continue
		}
		domain := hv.Guest(record.UUID)
		// An administrator may have turned the stale copy of an unprotected guest into the guest itself.
		runsAsOrdinary := domain != nil && domain.Pair == nil && domain.State == ft.GuestRunning
		becameGuest := runsAsOrdinary && !d.awaitsMark(record.UUID, h)
		if domain == nil || !record.Spec.Protected && becameGuest {
			gone = append(gone, ownership.Sighting{Host: h})
		}
	}
	return gone
}

// mayStore reports whether an ownership record that was reconstructed from reports is reliable enough to be stored. The guest
// must be on its primary host and nowhere else, every replica that it relies on must be accounted for, and no move or takeover
// may be in progress.
func (d *decision) mayStore(record *pairOwnership) bool {
	guestRecord := record.ownership
	switch {
	case d.view.Unsettled != "":
		return false
	case !guestRecord.Spec.Protected, record.LastKnown.ProtectionEnded(), guestRecord.Takeover != nil, guestRecord.PrimaryHost != record.Host, d.inRun(guestRecord.Pair), guestRecord.Check() != nil:
		return false
	}
	copies := d.ownerships().copies(guestRecord.UUID)
	copyOn := func(h ft.HostID) reportedInstance {
		return findInstance(copies, ft.Instance{Host: h, UUID: guestRecord.UUID})
	}
	primary := copyOn(guestRecord.PrimaryHost)
	if !isPrimary(primary.guest) || !isReporting(primary.host) {
		return false
	}
	isUnaccountedFor := func(r ft.Replica) bool { return !copyOn(r.Host).isReported() && !guestRecord.Spent.Has(r.Generation) }
	claimsToBePrimary := func(h ft.HostID) bool { return isPrimary(copyOn(h).guest) }
	return !slices.ContainsFunc(primary.metadata().Replicas().Current(), isUnaccountedFor) && !slices.ContainsFunc(guestRecord.HostsWith(ownership.MaybePrimary), claimsToBePrimary)
}

// CopiesStored reports whether the ledger already reflects what the hosts report about the copies of a pair's guest. An
// operator's request may arrive between a report and the next Step, and the ledger would refuse a takeover by a replica that it
// still lists as behind.
func CopiesStored(l *ledger.Ledger, v *ft.View, pair string) bool {
	stored, has := l.StoredGuest(l.FailoverRecord(pair).UUID)
	return !has || slices.Equal(stored.Copies, OwnershipOf(l, v, stored.UUID, pair).Copies)
}
