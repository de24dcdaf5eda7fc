package ledger

import (
	"maps"

	"ftagent/internal/ft"
)

// ArchiveReports is what the ledger stores about archives (backup servers) and scheduled test boots, so that a new leader
// continues to raise their alarms. In an Entry, the maps contain only the changes, and a nil value removes its key.
type ArchiveReports struct {
	Archives  map[string]*ft.Archive         `json:"archives,omitempty"`   // by name
	TestBoots map[string]*ft.TestBootOutcome `json:"test_boots,omitempty"` // by the guest's UUID
	// Removed holds, by name, the archives whose removal no operator has acknowledged yet.
	Removed map[string]*ft.AuditInfo `json:"removed,omitempty"`
}

// IsZero reports whether all three maps are empty.
func (p ArchiveReports) IsZero() bool { return len(p.Archives)+len(p.TestBoots)+len(p.Removed) == 0 }

func (l *Ledger) recordArchiveReports(e Entry) {
	l.ArchiveReports.Archives = withChanges(l.ArchiveReports.Archives, e.ArchiveReports.Archives)
	l.ArchiveReports.TestBoots = withChanges(l.ArchiveReports.TestBoots, e.ArchiveReports.TestBoots)
	l.ArchiveReports.Removed = withChanges(l.ArchiveReports.Removed, e.ArchiveReports.Removed)
}

// withChanges returns the old map with the changes applied. A nil value removes its key. The old map is not modified, because
// clones of the ledger share it.
func withChanges[T any](old, changes map[string]*T) map[string]*T {
	if len(changes) == 0 {
		return old
	}
	next := map[string]*T{}
	maps.Copy(next, old)
	maps.Copy(next, changes)
	maps.DeleteFunc(next, func(_ string, value *T) bool { return value == nil })
	return next
}
