package ledger

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/ownership"
)

// This file builds the ledger entries for protecting and unprotecting a guest. The leader makes those decisions on the guest's
// ownership record (ownership.Guest), which lists its copies. The functions "export" each decision as entries about the pair's
// failover record (ft.FailoverRecord), which holds the primary's host and the outdated generations. A generation is the serial
// number of a replica, and an outdated one may never take over. Entry.Protect and Entry.Unprotect in the same entries change the
// ownership record.

// ExportProtect returns the entries that begin a guest's protection. g is the result of ownership.Guest.Protect. Earlier
// failover records with the same pair name or UUID are deleted first, so that the new pair inherits nothing from another guest
// of the same name.
func (l *Ledger) ExportProtect(g ownership.Guest) (entries []Entry) {
	var outdatings []ft.Outdating
	for _, record := range l.FailoverRecords {
		if record.UUID == g.UUID {
			outdatings = record.Outdatings
		}
		wasUsed := record.Revision > 0 // A primary has asked to serve under this record, or a failover has begun.
		if wasUsed && (record.Pair == g.Pair || record.UUID == g.UUID) {
			entries = append(entries, Entry{Kind: EntryForget, Target: record.Pair})
		}
	}
	// Outdating all earlier replicas also creates the new failover record.
	begin := OutdateAll(g)
	begin.Protect = &g.Spec.Settings
	entries = append(entries, begin)
	hadReplicasBefore := g.HighestGeneration > 0
	if hadReplicasBefore {
		// Record that this protection begins at the highest generation used so far. Otherwise the leader would take the
		// earlier replicas for lost ones and replace them automatically, ignoring the host that the operator is about to
		// request for the first replica.
		began := ft.LastKnownChange{Pair: g.Pair, UUID: g.UUID, LastKnown: ft.LastKnownGuest{BeganGeneration: g.HighestGeneration}}
		began.EarlierOutdatings = outdatings
		entries = append(entries, Entry{Kind: EntryObserved, LastKnown: []ft.LastKnownChange{began}})
	}
	return entries
}

// ExportUnprotect returns the entries that end a guest's protection. g is the result of ownership.Guest.Unprotect. lostHosts
// lists the hosts whose replicas no longer exist.
func (l *Ledger) ExportUnprotect(g ownership.Guest, lostHosts []ft.HostID) []Entry {
	record := l.FailoverRecord(g.Pair)
	const endIsFinal = true // The protection stays ended even while the guest's host still reports pair metadata.
	end := Entry{
		Kind: EntryObserved, Unprotect: &Unprotect{Pair: g.Pair, UUID: g.UUID, Lost: lostHosts},
		LastKnown: []ft.LastKnownChange{{Pair: g.Pair, UUID: g.UUID, LastKnown: record.LastKnown.WithProtectionEnded(g.HighestGeneration, endIsFinal)}},
	}
	// The end is recorded first, so that no replica is outdated if the ledger refuses it. But the end can only be stored in a
	// failover record of this guest. If there is none, OutdateAll must go first and create it.
	hasOwnRecord := record.UUID == g.UUID
	if !hasOwnRecord {
		return []Entry{OutdateAll(g), end}
	}
	return []Entry{end, OutdateAll(g)}
}

// ExportPrimaryHost returns the entry that writes g.PrimaryHost into the failover record, in the form of a permission to run
// the guest there. The leader uses it if it has inferred from the hosts' reports (see Import) that the record names the wrong
// host.
func ExportPrimaryHost(g ownership.Guest) Entry {
	return Entry{Kind: EntryServe, Instance: &ft.LeaseHolder{Pair: g.Pair, UUID: g.UUID, Host: g.PrimaryHost}}
}

// OutdateAll returns the entry that outdates every replica that the guest is known to have had. It has the form of a request by
// the guest's host to run standalone, that is, without all replicas up to the highest generation used.
func OutdateAll(g ownership.Guest) Entry {
	return Entry{Kind: EntryStandalone, Instance: &ft.LeaseHolder{Pair: g.Pair, UUID: g.UUID, Host: g.PrimaryHost, Generation: g.HighestGeneration}}
}

// Projection returns the failover record that the leader sends to hosts for the guest g. Normally that is the stored record. It
// builds one from g instead if the stored record belongs to another guest with the same pair name, or if g is unprotected and
// has no record.
func (l *Ledger) Projection(g ownership.Guest) ft.FailoverRecord {
	record := l.FailoverRecord(g.Pair)
	notCreatedYet := record.UUID == "" && g.Spec.Protected
	if record.UUID == g.UUID || notCreatedYet {
		return record
	}
	return ft.FailoverRecord{
		Pair: g.Pair, UUID: g.UUID, Host: g.PrimaryHost, OutdatedUpTo: g.HighestGeneration, FormerPrimaries: g.HostsWith(ownership.Stale), Unprotected: !g.Spec.Protected,
	}
}
