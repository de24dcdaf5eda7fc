package ledger

import (
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// During an upgrade, the voters run different releases but must all apply each entry in the same way. The ledger therefore has
// a version (ft.LedgerReleased to ft.LedgerNewest), and the leader proposes only entries that this version supports. To raise
// the version, the leader writes an EntryLedger, which replaces every voter's ledger with its own copy.

// ErrLedgerVersion means that some voter could not apply an entry, so nothing was written. The voters' agents must be upgraded.
var ErrLedgerVersion = errors.New("not every voter can store this in the cluster state")

// Needs returns the ledger version that every voter must support for all of them to apply the entry in the same way. Fields
// that only add information do not count, because a later EntryLedger makes all ledgers equal again.
func (e Entry) Needs() int {
	if len(e.Settings)+len(e.Tasks) > 0 {
		return ft.LedgerSettings
	}
	if e.needsGuestHosts() || len(e.Failbacks)+len(e.HostFailures) > 0 {
		return ft.LedgerSettings
	}
	// This is the switchover of a guest that is shut off.
	if e.Failover != nil && e.Failover.Off {
		return ft.LedgerOwnership
	}
	if !e.ArchiveReports.IsZero() {
		return ft.LedgerOwnership
	}
	if e.needsSets() {
		return ft.LedgerSets
	}
	if e.needsMirrors() {
		return ft.LedgerMirrors
	}
	return ft.LedgerReleased
}

// needsMirrors reports whether the entry uses a feature that ft.LedgerMirrors introduced.
func (e Entry) needsMirrors() bool {
	newerKinds := []EntryKind{EntryFence, EntryFenceResult, EntryLedger, EntryMaintain, EntryNotified, EntryVoters}
	if slices.Contains(newerKinds, e.Kind) || len(e.Groups) > 0 {
		return true
	}
	if f := e.Failover; f != nil {
		if f.Replicated || f.Switch || f.Swapped {
			return true
		}
	}
	isMirrored := func(p ft.Pair) bool { return p.Mechanism == ft.MechanismMirror }
	isUnpaired := func(m ft.Move) bool { return m.Unpaired }
	if r := e.Run; r != nil {
		if slices.ContainsFunc(r.Pairs, isMirrored) || slices.ContainsFunc(r.Plan.Moves, isUnpaired) {
			return true
		}
	}
	return e.Plan != nil && slices.ContainsFunc(e.Plan.Pairs, isMirrored)
}

// needsSets reports whether the entry requires ft.LedgerSets, which supports several replicas for one guest. It ignores the
// replicas listed in a plan's pairs, which only add information. It also ignores LeaseHolder.Keep, because a primary's request
// to continue without a replica must never be refused.
func (e Entry) needsSets() bool {
	shrinks := func(p ft.Plan) bool {
		return slices.ContainsFunc(p.Moves, func(m ft.Move) bool { return m.Kind == ft.KindShrink })
	}
	if e.Run != nil && shrinks(e.Run.Plan) {
		return true
	}
	if e.Plan != nil && shrinks(e.Plan.Plan) {
		return true
	}
	// This is the failover of a guest with several replicas.
	if e.Failover != nil && e.Failover.ReplicaGeneration > 0 {
		return true
	}
	return slices.ContainsFunc(e.Specs, func(spec ft.ReplicaSpec) bool { return spec.Count > 1 })
}

// IsNew reports whether the ledger has no version yet and no entry from an older agent. Every released leader writes an entry
// as soon as its hosts have reported, so the ledger of an upgraded cluster is never new, even if that cluster was never used.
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
