package ledger

import (
	"errors"
	"fmt"

	"ftagent/internal/ft"
)

// During an upgrade, the voters run different releases but must all apply each entry in the same way. The ledger therefore has
// a version (ft.LedgerMinimum to ft.LedgerNewest), and the leader proposes only entries that this version supports. To raise
// the version, the leader writes an EntryLedger, which replaces every voter's ledger with its own copy.

// Needs returns the ledger version that every voter must support for all of them to apply the entry in the same way. Fields
// that only add information do not count, because a later EntryLedger makes all ledgers equal again.
func (e Entry) Needs() int {
	if !e.EndsAfter.IsZero() {
		return ft.LedgerServing
	}
	return ft.LedgerMinimum
}

// IsNew reports whether the ledger belongs to a new cluster that has not given it a version yet.
func (l *Ledger) IsNew() bool {
	empty := l.Term == 0 && l.Version == 0
	return empty || l.New
}

// replaceWith applies an EntryLedger: it replaces the ledger with the leader's copy, and sets its version.
func (l *Ledger) replaceWith(e Entry) error {
	switch {
	case e.Ledger == nil:
		return errors.New("ledger: empty")
	case e.Version > ft.LedgerNewest:
		return fmt.Errorf("ledger of version %d: this agent reads %d", e.Version, ft.LedgerNewest)
	}
	*l = e.Ledger.Clone()
	// An operator has finished the upgrade.
	if e.By != "" && e.Version > l.Version {
		l.addEvent(e, ft.Event{Kind: ft.EventOperator, Text: fmt.Sprintf("the upgrade is finished, and the ledger has version %d", e.Version)})
	}
	l.Version = e.Version
	l.New = false
	l.preferCurrentHosts()
	if l.Cluster == "" {
		l.Cluster = ft.ClusterID(e.Target)
	}
	return nil
}
