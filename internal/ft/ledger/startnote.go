package ledger

import "ftagent/internal/ft"

// A host stores a note (ft.StartNote) in the ledger before it lets virsh start a mirrored guest. The note usually arrives with a
// request to serve, so it is refused after a takeover, and it cancels a failover that was decided earlier. It never decides whether
// another entry is accepted.

// withStartNote returns the failover record with the note of an entry in which a host asks to serve. The notes of two hosts or
// guests cannot be compared, so it must be called before the record names the requesting host.
func withStartNote(record ft.FailoverRecord, e Entry) ft.FailoverRecord {
	if record.UUID != e.Instance.UUID || record.Host != e.Instance.Host {
		record.StartNote = ft.StartNote{}
	}
	note := e.Instance.StartNote
	note.At = e.At
	record.StartNote = record.StartNote.Merge(note)
	return record
}

// NoteStart returns the entry that stores the holder's note of a start, or its end, without granting a lease.
func NoteStart(holder ft.LeaseHolder) Entry { return Entry{Kind: EntryObserved, Instance: &holder} }

// recordStartNote applies an entry from NoteStart. It does nothing if the guest has left the host.
func (l *Ledger) recordStartNote(e Entry) {
	if e.Instance == nil {
		return
	}
	if record := l.FailoverRecord(e.Instance.Pair); record.UUID == e.Instance.UUID && record.Host == e.Instance.Host {
		l.setRecord(withStartNote(record, e))
	}
}
